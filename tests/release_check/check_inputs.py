"""Decides which files and tools a unit of the release check depends on.

A unit is the part of a step that is recorded on its own: a file of tests, a crate, or the whole step. Every file is an input unless a
rule here excludes it, so a new kind of file causes a needless run rather than a false pass.
"""

import hashlib
import os
import posixpath
import re
import shutil
import subprocess
from collections.abc import Iterable
from dataclasses import dataclass
from functools import cache
from pathlib import Path

PAGE = re.compile(r"README\.md|deploy/CHANGELOG[\w-]*\.md|deploy/docs/.+|deploy/examples/[^/]+/README\.md")
CLIENT_TEST = re.compile(r"tests/aws/[^/]+/test_\w+\.py")
CLIENT_FILE = re.compile(r"tests/(aws|soak)/.+")
# Rust files in a crate's `tests` directory, and the crates that no other crate depends on.
RUST_TEST = re.compile(r"[^/]+/[^/]+/tests/.+\.rs|tests/(bench|fuzz|open-loop|parity|sim|tidy)/.+")
NOT_IN_PACKAGES = re.compile(r"tests/.+|[^/]+/[^/]+/tests/.+")
# The code that all files of tests/e2e/tests share.
CLUSTER_SUPPORT = re.compile(r"tests/e2e/(src/.+|tests/main\.rs)")
# These check rules about all files.
READERS_OF_ALL_FILES = ("tests/tidy", "tests/aws/packages/test_release_check_inputs.py")
PACKAGE_CHECKS = "tests/package"

COMMENT = re.compile(r"^\s*(//|# ).*", re.MULTILINE)
# A test names each page that it reads, or the manual's directory or script if it reads them all.
WHOLE_MANUAL = re.compile(r"deploy/docs(?!/[\w/-]+\.md)|deploy/manual\.sh")
PAGE_NAME = re.compile(r"[\w-]+\.md\b")
IMPORT = re.compile(r"\b(?:crate|super)::(\{[^;]*|\w+)|\b(?:from|import) +([\w.]*test_\w+)")
RELATIVE_PATH = re.compile(r'"(\.\./[^"\n]+\.rs)"')

# Programs that come from the machine. The versions of those from pip, npm and conda-forge are in tests/tools.sh, which is an input.
BUILD_PROGRAMS = ("g++", "node")
TEST_PROGRAMS = (
    *("bwrap", "cargo-nextest", "certutil", "chromium", "curl", "h2load", "helm", "java", "javac"),
    *("jq", "openssl", "pebble", "promtool", "python3", "ruby", "zstd"),
)
# Variables that change what is built, or what a test checks.
BUILD_VARIABLES = re.compile(r"CARGO_PROFILE_\w+|RUSTC_\w*WRAPPER|SLUICE_SKIP_WEB_BUILD")
TEST_VARIABLES = re.compile(r"(FUZZ|PROPTEST|SLUICE_SIM|UPDATE)_\w+|CONSOLE_DIST|NEXTEST_RETRIES|PACKAGE_ARM_\w+|RUSTFLAGS|SEED")


@dataclass(frozen=True)
class Unit:
    """`path` is a file of tests, a crate's directory, or empty if the step has only this unit."""

    step: str
    path: str = ""


def list_files(root: Path) -> dict[str, list[int]]:
    """Returns the mode, size and modification time of each file that git does not ignore."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    names = subprocess.run(command, cwd=root, capture_output=True, text=True, check=True).stdout.split("\0")
    files = {}
    for name in names:
        if (root / name).is_file():
            status = (root / name).stat()
            files[name] = [status.st_mode, status.st_size, status.st_mtime_ns]
    return files


def file_digest(path: Path) -> str:
    is_executable = bool(path.stat().st_mode & 0o100)
    return f"{hashlib.sha256(path.read_bytes()).hexdigest()} {is_executable}"


def describe_tools() -> dict[str, list[str]]:
    """Identifies the programs and variables that affect the `build`, and those that affect only the `tests`."""
    compiler = subprocess.run(["rustc", "-vV"], capture_output=True, text=True, check=True).stdout
    return {
        "build": [compiler, *map(describe_program, BUILD_PROGRAMS), *variables(BUILD_VARIABLES)],
        "tests": [*map(describe_program, TEST_PROGRAMS), *variables(TEST_VARIABLES)],
    }


def describe_program(name: str) -> str:
    found = shutil.which(name)
    if found is None:
        return f"{name} is missing"
    path = Path(found).resolve()
    return f"{path} {path.stat().st_size} {path.stat().st_mtime_ns}"


def variables(names: re.Pattern[str]) -> list[str]:
    return sorted(f"{name}={value}" for name, value in os.environ.items() if names.fullmatch(name))


class Inputs:
    """Selects the inputs of units among the files `paths` of the repository at `root`."""

    def __init__(self, root: Path, paths: Iterable[str]) -> None:
        self.root = root
        self.paths = frozenset(paths)
        self.pages = self._matching(PAGE)
        self._matching = cache(self._matching)
        self._code = cache(self._code)
        self._pages_read_by = cache(self._pages_read_by)

    def of(self, unit: Unit) -> frozenset[str]:
        if unit.path in READERS_OF_ALL_FILES:
            return self.paths
        shared = self.paths - self.pages - self._matching(CLIENT_TEST) - self._matching(RUST_TEST)
        if unit.step == "packages":
            return shared - self._matching(NOT_IN_PACKAGES)
        if unit.step == "interfaces":
            return self.paths - self.pages - self._matching(CLIENT_FILE)
        if unit.step == "soak" or CLIENT_TEST.fullmatch(unit.path):
            support = shared & self._matching(CLIENT_FILE)
        else:
            shared -= self._matching(CLIENT_FILE)
            support = self._matching(CLUSTER_SUPPORT) if unit.path.startswith("tests/e2e") else frozenset()
        code = support | self._with_imports(unit.path)
        if unit.step == "manual":
            return shared | code | self.pages
        return shared.union(code, *map(self._pages_read_by, code))

    def _matching(self, pattern: re.Pattern[str]) -> frozenset[str]:
        return frozenset(path for path in self.paths if pattern.fullmatch(path))

    def _code(self, path: str) -> str:
        """Returns a file's text without its comment lines."""
        file = self.root / path
        return COMMENT.sub("", file.read_text(errors="replace")) if file.is_file() else ""

    def _module(self, path: str) -> set[str]:
        """Returns the files of a directory, or a file with its Rust submodules."""
        directory = path.removesuffix("/mod.rs").removesuffix(".rs") + "/"
        return {other for other in self.paths if other == path or other.startswith(directory)}

    def _with_imports(self, path: str) -> set[str]:
        """Returns the files at `path`, and the files of other tests that they import, directly or not."""
        found = self._module(path) if path else set()
        unread = list(found)
        while unread:
            imported = self._imports(unread.pop()) - found
            found |= imported
            unread += imported
        return found

    def _imports(self, path: str) -> set[str]:
        code = self._code(path)
        targets = {posixpath.normpath(f"{posixpath.dirname(path)}/{relative}") for relative in RELATIVE_PATH.findall(code)}
        names = {name for groups in IMPORT.findall(code) for name in re.findall(r"\w+", " ".join(groups))}
        if path.startswith("tests/e2e/tests/"):
            targets |= {f"tests/e2e/tests/{name}.rs" for name in names}
        elif CLIENT_TEST.fullmatch(path):
            targets |= {other for other in self._matching(CLIENT_TEST) if Path(other).stem in names}
        targets &= self.paths
        if f"{PACKAGE_CHECKS}/" in code:
            targets.add(PACKAGE_CHECKS)
        return {file for target in targets for file in self._module(target)}

    def _pages_read_by(self, path: str) -> frozenset[str]:
        code = self._code(path)
        if WHOLE_MANUAL.search(code):
            return self.pages
        names = set(PAGE_NAME.findall(code))
        return frozenset(page for page in self.pages if posixpath.basename(page) in names)
