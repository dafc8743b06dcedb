"""Machines for `sluice init` and `sluice join`. Each is a loopback address, a directory and a stand-in for systemd."""

import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import fake_systemd
from daemons import free_address
from harness import SLUICE
from paths import ROOT

UNITS = ROOT / "deploy/systemd"
LISTENERS = [f"control.listen.{name}" for name in ("admin", "peer", "http")]
LISTENERS += [f"data.listen.{name}" for name in ("http", "https", "operations", "peer")]


def free_ports():
    """Returns a port for each listener. All machines of a cluster use the same ports."""
    return {name: int(free_address().split(":")[1]) for name in LISTENERS}


def port_flags(ports):
    return " ".join(f"--set {name}={port}" for name, port in ports.items())


class Machine:
    """A machine on which Sluice is installed but not set up. `environment` has further variables for its daemons."""

    def __init__(self, root, address, environment=None):
        self.root, self.address, self.etc = root, address, root / "etc/sluice"
        self.services = {role: fake_systemd.Service(root, f"sluice-{role}") for role in ("control", "data")}
        shutil.copytree(UNITS, root / "etc/systemd/system")
        variables = {"AWS_EC2_METADATA_DISABLED": "true", "PATH": os.environ["PATH"], **(environment or {})}
        for service in self.services.values():
            drop_in = Path(f"{service.unit}.d/environment.conf")
            drop_in.parent.mkdir()
            drop_in.write_text("[Service]\n" + "".join(f"Environment={name}={value}\n" for name, value in variables.items()))
        (root / "run").mkdir()
        self.bin = root / "usr/local/bin"
        self.bin.mkdir(parents=True)
        self.install()
        for name in ("systemctl", "journalctl"):
            command = shlex.join([sys.executable, "-S", fake_systemd.__file__, str(root), name])
            (self.bin / name).write_text(f'#!/bin/sh\nexec {command} "$@"\n')
            (self.bin / name).chmod(0o755)

    def install(self, programs=None):
        """Installs the programs of the directory `programs`, or those under test. Running nodes are not restarted."""
        for name in ("sluice", "sluice-control", "sluice-data"):
            (self.bin / name).unlink(missing_ok=True)
            (self.bin / name).symlink_to((programs or Path(SLUICE).resolve().parent) / name)

    def run(self, line, status=0, stdin=""):
        """Runs a command line in a shell with a strict umask."""
        if line.split()[1] in ("init", "join"):
            line += f" --root {self.root}"
        environment = {"PATH": str(self.bin), "HOME": str(self.root)}
        done = subprocess.run(
            line, shell=True, cwd=self.root, env=environment, umask=0o077, input=stdin, capture_output=True, text=True, timeout=300, check=False
        )
        assert done.returncode == status, done.stdout + done.stderr
        return done.stderr if status else done.stdout

    def json(self, line, **options):
        return json.loads(self.run(f"{line} -o json", **options))

    def enabled(self):
        return [role for role, service in self.services.items() if service.enabled.exists()]

    def files(self):
        return {path.name: path.stat().st_mode & 0o777 for path in self.etc.glob("*")}

    def power_off(self):
        for service in self.services.values():
            service.stop(signal.SIGKILL)

    def reboot(self):
        self.power_off()
        for role in self.enabled():
            self.services[role].start()
