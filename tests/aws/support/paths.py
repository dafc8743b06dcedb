"""Directories that tests read."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
SUPPORT = ROOT / "tests/aws/support"
BROWSER_SCRIPTS = ROOT / "tests/aws/browser"
