"""Measures how soon the console is usable: console.py PATH_OF_SLUICE [RUNS]. Needs the tools of `sluice_quick_tools`."""

import os
import statistics
import sys
import tempfile
from pathlib import Path

os.environ["SLUICE_BINARY"] = str(Path(sys.argv[1]).resolve())
sys.path.insert(0, str(Path(__file__).parents[1] / "aws/support"))

from browser_support import run_in_browser
from harness import start_cluster

RUNS = int(sys.argv[2]) if len(sys.argv) > 2 else 5
KEYS = 100_000

with tempfile.TemporaryDirectory() as directory, start_cluster(Path(directory, "dev.log")) as cluster:
    api = cluster.cli("api", "import", Path(__file__).parents[1] / "data/github.json.zst", "--backend", cluster.gateway)
    keys = Path(directory, "keys.csv")
    keys.write_text("name,key\n" + "".join(f"customer-{number:06},value-0123456789-{number:06}\n" for number in range(KEYS)))
    cluster.cli("key", "import", keys)
    figures = run_in_browser("../../bench/console.cjs", url=cluster.ready["console"][0], apiId=api["id"], runs=RUNS)
    for name, values in figures.items():
        print(f"{name:<62} {statistics.median(values):>7.0f} ({min(values):.0f} to {max(values):.0f}, {len(values)} runs)")
