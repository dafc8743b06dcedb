"""Runs a cluster under traffic and configuration changes while its nodes are killed, and exits with 1 if a check fails.

Needs Linux, openssl, boto3 and websockets. All nodes listen on loopback.
"""

import argparse
import os
import random
import signal
import sys
from pathlib import Path


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("sluice", type=Path, help="the `sluice` program, with sluice-control and sluice-data beside it")
    parser.add_argument("--seconds", type=float, default=1800, help="duration (default: %(default)s)")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="seed of the kills and requests (default: random)")
    parser.add_argument("--kill-interval", type=float, default=30, help="seconds between kills (default: %(default)s)")
    parser.add_argument("--data-nodes", type=int, default=3, help="number of data nodes (default: %(default)s)")
    parser.add_argument("--rate", type=float, default=20, help="HTTP requests per second on each data node (default: %(default)s)")
    memory_help = "the control nodes' setting, or `default` to omit it; small caches fill during the warm-up (default: %(default)s)"
    parser.add_argument("--storage-memory", default="8MiB", metavar="BYTES", help=memory_help)
    parser.add_argument("--rotate", action="store_true", help="also rotate the credential key and the CA continuously")
    parser.add_argument("--keep", action="store_true", help="preserve the logs and data directories of a successful run too")
    options = parser.parse_args()
    for name in ("sluice", "sluice-control", "sluice-data"):
        if not os.access(options.sluice.resolve().with_name(name), os.X_OK):
            parser.error(f"{options.sluice.resolve().with_name(name)} is not an executable file")
    if options.data_nodes < 3 or options.rate <= 0 or options.kill_interval < 5:
        parser.error("--data-nodes must be at least 3, --rate positive and --kill-interval at least 5")
    if options.seconds < 5 * options.kill_interval:
        parser.error("--seconds must be at least five times --kill-interval, so that each kind of node is killed")
    return options


def main():
    options = parse_arguments()
    # The modules in tests/aws/support read this variable when they are imported.
    os.environ["SLUICE_BINARY"] = str(options.sluice.resolve())
    # Functions use this interpreter too. A version manager's wrapper can take seconds to start on a busy machine.
    os.environ["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    sys.path.append(str(Path(__file__).resolve().parents[1] / "aws/support"))
    from scenario import run

    # Unwinding stops the nodes.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    return 0 if run(options) else 1


if __name__ == "__main__":
    sys.exit(main())
