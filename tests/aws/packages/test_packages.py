"""The packaging and release scripts."""

import hashlib
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from harness import SLUICE
from paths import ROOT

PROGRAMS = Path(SLUICE).parent
VERSION = subprocess.check_output(["bash", "-c", ". deploy/package/common.sh && workspace_version"], cwd=ROOT, text=True).strip()


def run(*command, **options):
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False, **options)


def succeed(*command, **options):
    result = run(*command, **options)
    assert result.returncode == 0, result.stdout


def require(*programs):
    for program in programs:
        if not shutil.which(program):
            pytest.skip(f"{program} is not installed")


@pytest.mark.parametrize(
    ("text", "flags", "error"),
    [
        ("sluice 0.0.1", [], f'is "sluice 0.0.1", but Cargo.toml has version {VERSION}'),
        ("<h1>The web console is not included</h1>", [], "has a placeholder page"),
        ("<h1>The developer portal is not included</h1>", [], "has a placeholder page"),
        ("This development build does not embed the manual", [], "reads the manual from a directory of this machine"),
        ("", ["-L.", "-Wl,--no-as-needed", "-lrocksdb"], "links the shared RocksDB"),
        ("", ["-Wl,-rpath,/build/lib"], "searches for libraries in [/build/lib]"),
        (f"sluice {VERSION}", [], "sluice-control does not exist"),
    ],
)
def test_unfit_programs_are_not_packaged(tmp_path, text, flags, error):
    (tmp_path / "main.c").write_text(f'#include <stdio.h>\nint main(void) {{ puts("{text}"); }}')
    succeed("cc", "-shared", "-x", "c", "/dev/null", "-o", "librocksdb.so", cwd=tmp_path)
    succeed("cc", "main.c", "-o", "sluice", *flags, cwd=tmp_path)
    result = run(ROOT / "deploy/package.sh", "--programs", tmp_path, "--output", tmp_path / "packages")
    assert result.returncode == 1 and error in result.stdout, result.stdout
    assert not (tmp_path / "packages").exists()


class Release:
    """A small repository with the tag v1.2.3, its packages, and stand-ins for gh and skopeo that record their arguments."""

    def __init__(self, directory):
        self.directory, self.repository = directory, directory / "repository"
        for file in (".ci/release", "deploy/toolchain.sh", "deploy/package/common.sh"):
            self.write(f"repository/{file}", (ROOT / file).read_text())
        self.write("repository/Cargo.toml", '[workspace.package]\nversion = "1.2.3"\n')
        self.write("repository/deploy/helm/sluice/Chart.yaml", 'version: 1.2.3\nappVersion: "1.2.3"\n')
        self.write("repository/deploy/CHANGELOG.md", "# Changelog\n\n## 1.2.3\n\n- New.\n\n## 1.2.2\n\n- Old.\n")
        files = ["sluice_1.2.3_amd64.deb", "sluice-1.2.3-linux-amd64.oci.tar", "sluice-1.2.3-functions-linux-amd64.oci.tar"]
        for file in files:
            self.write(f"target/packages/{file}", file)
        self.write("target/packages/SHA256SUMS", "".join(f"{hashlib.sha256(file.encode()).hexdigest()}  {file}\n" for file in files))
        self.write("releases", "Sluice 1.2.2\tLatest\tv1.2.2\t2026-01-01\n")
        self.write("bin/skopeo", f'#!/bin/sh\necho "skopeo $*" >>{directory}/calls\n')
        self.write(
            "bin/gh",
            f'#!/bin/sh\n[ "$2" != list ] || exec cat {directory}/releases\necho "gh $*" >>{directory}/calls\ncp "$9" {directory}/notes\n',
        )
        self.environment = {
            "PATH": f"{directory}/bin:{os.environ['PATH']}",
            "HOME": str(directory),
            "CARGO_TARGET_DIR": str(directory / "target"),
            "RELEASE_REPOSITORY": "example/sluice",
            "RELEASE_IMAGE": f"oci:{directory}/registry",
        }
        identity = ["-c", "user.name=test", "-c", "user.email=test@example.com"]
        for command in (["init"], ["add", "."], [*identity, "commit", "-m", "Release"], ["tag", "v1.2.3"]):
            succeed("git", *command, cwd=self.repository, env=self.environment)

    def write(self, name, text):
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(0o755)

    def publish(self):
        return run(self.repository / ".ci/release", "v1.2.3", "publish", env=self.environment)


def test_release_pushes_the_image_and_then_creates_the_release(tmp_path):
    result = Release(tmp_path).publish()
    assert result.returncode == 0, result.stdout
    push, push_functions, create = (tmp_path / "calls").read_text().replace(f"{tmp_path}/target/packages/", "").splitlines()
    assert push == f"skopeo copy oci-archive:sluice-1.2.3-linux-amd64.oci.tar oci:{tmp_path}/registry:1.2.3"
    assert push_functions == f"skopeo copy oci-archive:sluice-1.2.3-functions-linux-amd64.oci.tar oci:{tmp_path}/registry:1.2.3-functions"
    assert create.startswith("gh release create v1.2.3 --repo example/sluice ")
    assert create.endswith(" sluice_1.2.3_amd64.deb sluice-1.2.3-linux-amd64.oci.tar sluice-1.2.3-functions-linux-amd64.oci.tar SHA256SUMS")
    assert (tmp_path / "notes").read_text().strip() == "- New."


@pytest.mark.parametrize(
    ("file", "text", "error"),
    [
        ("repository/Cargo.toml", '[workspace.package]\nversion = "1.2.4"\n', "Cargo.toml has version 1.2.4"),
        ("repository/deploy/helm/sluice/Chart.yaml", "version: 1.2.3\nappVersion: 1.2.2\n", "has appVersion 1.2.2"),
        ("repository/deploy/CHANGELOG.md", "## Unreleased\n- New.\n## 1.2.3\n- Old.\n", 'is "Unreleased"'),
        ("repository/.git/refs/tags/v1.2.3", "", "is not checked out"),
        ("repository/extra", "", "uncommitted changes"),
        ("target/packages/sluice_1.2.3_amd64.deb", "changed", "missing or damaged"),
        ("releases", "Sluice 1.2.3\tLatest\tv1.2.3\t2026-01-01\n", "already exists"),
    ],
)
def test_inconsistent_release_publishes_nothing(tmp_path, file, text, error):
    release = Release(tmp_path)
    release.write(file, text)
    result = release.publish()
    assert result.returncode == 1 and error in result.stdout, result.stdout
    assert not (tmp_path / "calls").exists()


@pytest.mark.slow
def test_training_workloads_get_their_expected_responses():
    require("h2load", "node", "openssl")
    succeed(sys.executable, "-B", ROOT / "deploy/package/training/train.py", SLUICE, PROGRAMS / "sluice-data", "--scale", "0.01")


@pytest.fixture(scope="module")
def packages(tmp_path_factory):
    """A directory with the packages of the programs under test. Only one build can run at a time, because it uses a fixed path in the cache."""
    if run("unshare", "--mount", "true").returncode != 0:
        pytest.skip("mount namespaces need root")
    if not any(map(shutil.which, ["micromamba", "mamba", "conda"])):
        pytest.skip("the image's Node.js needs micromamba, mamba or conda")
    directory = tmp_path_factory.mktemp("packages")
    succeed(ROOT / "deploy/package.sh", "--programs", PROGRAMS, "--development", "--output", directory)
    return directory


@pytest.mark.slow
def test_installed_packages_serve_an_api_and_the_console(packages):
    succeed(ROOT / "tests/package/check.sh", packages, "checksums", "deb", "tarball", "image", "functions_image")


@pytest.mark.slow
@pytest.mark.skipif(os.geteuid() != 0 or os.uname().machine != "x86_64", reason="needs root on amd64")
def test_packaged_functions_are_confined_under_systemd_across_a_reboot(packages):
    succeed(ROOT / "tests/package/systemd.sh", *packages.glob("*.deb"))
