"""Runs the pods of Helm releases, in place of a scheduler, a kubelet and a container runtime. Needs root, `ip` and `bwrap`.

Each pod has a network namespace on a private bridge. Its containers have the user, command, environment and volumes that the pod
specifies, and a read-only root with this machine's /usr. Network policies and resource limits are not enforced.
"""

import base64
import contextlib
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import time
from http.client import HTTPConnection, HTTPSConnection

import pytest
from harness import eventually
from namespaces import Namespace

PROGRAMS = ("sluice", "sluice-control", "sluice-data")
RESTART_DELAY = 1


class Kubelet:
    def __init__(self, stack, directory, images):
        """`images` maps each image name to the directory of its programs."""
        if os.geteuid() != 0 or not shutil.which("ip") or not shutil.which("bwrap"):
            pytest.skip("running pods needs root, ip and bwrap")
        self.stack, self.directory, self.images = stack, directory, images
        self.releases, self.pods, self._networks = [], {}, {}
        self.name, self.hosts = directory.name.replace("_", "-").lower(), directory / "hosts"
        self.hosts.write_text("127.0.0.1 localhost\n")
        self.network = Namespace(stack, "10.78.0.1")
        self.network.ip("link add name pods type bridge")
        self.network.assign_address("pods")

    def add(self, release):
        if not self.releases:
            release.kubernetes.call("POST", "/api/v1/nodes", {"metadata": {"name": self.name}})
        self.releases.append(release)

    def pod_network(self, host):
        """Returns the network namespace of the pod with this DNS name. A replacement pod gets the same one."""
        if host not in self._networks:
            number = len(self._networks) + 2
            network = self._networks[host] = Namespace(self.stack, f"10.78.0.{number}")
            self.network.ip(f"link add name pod{number} type veth peer name eth0 netns {network.name}", f"link set pod{number} master pods up")
            network.assign_address("eth0")
            with self.hosts.open("a") as hosts:
                print(network.address, host, file=hosts)
        return self._networks[host]

    def pod(self, release, name):
        return self.pods[release.namespace, name]

    def wait_until(self, check):
        """Starts, probes and stops pods until the assertions of `check` hold."""

        def step():
            time.sleep(0.25)
            for release in self.releases:
                for name, manifest in release.list("pods").items():
                    key = release.namespace, name
                    if key not in self.pods or self.pods[key].uid != manifest["metadata"]["uid"]:
                        self.pods[key] = Pod(self, release, manifest)
                    self.pods[key].reconcile(manifest)
            return check()

        return eventually(step, timeout=240)


class Pod:
    def __init__(self, kubelet, release, manifest):
        self.kubelet, self.release, self.spec = kubelet, release, manifest["spec"]
        self.name, self.uid = manifest["metadata"]["name"], manifest["metadata"]["uid"]
        self.host = f"{self.name}.{self.spec['subdomain']}.{release.namespace}.svc"
        self.network, self.log = kubelet.pod_network(self.host), kubelet.directory / f"{self.host}.log"
        [self.container] = self.spec["containers"]
        self.is_ready, self.failures = False, 0
        self._pending = [*self.spec.get("initContainers", []), self.container]
        self._process, self._pid, self._start_at, self._kill_at = None, None, 0, None
        release.create(f"pods/{self.name}/binding", self.name, target={"name": kubelet.name})

    def reconcile(self, manifest):
        if "deletionTimestamp" in manifest["metadata"]:
            return self._stop()
        if self._process and self._process.poll() is not None:
            if self._process.returncode == 0 and len(self._pending) > 1:
                self._pending.pop(0)
            else:
                self.failures += 1
                self._start_at = time.monotonic() + RESTART_DELAY
            self._process = None
        if not self._process and time.monotonic() >= self._start_at:
            self._start(self._pending[0])
        is_ready = all(self._probe(self.container[f"{kind}Probe"]) for kind in ("startup", "liveness", "readiness"))
        if is_ready != self.is_ready:
            self.is_ready, address = is_ready, self.network.address
            conditions = [{"type": "Ready", "status": str(is_ready)}]
            status = {"phase": "Running", "podIP": address, "podIPs": [{"ip": address}], "conditions": conditions}
            self.release.kubernetes.call("PATCH", self.release.path(f"pods/{self.name}/status"), {"status": status})

    def volume(self, name):
        """Returns the directory of a volume, with the current contents of its ConfigMap or Secret."""
        [volume] = [one for one in self.spec["volumes"] if one["name"] == name]
        claim = volume.get("persistentVolumeClaim", {}).get("claimName")
        directory = self.kubelet.directory / self.release.namespace / (claim or f"{self.uid}-{name}")
        directory.mkdir(parents=True, exist_ok=True)
        if source := volume.get("configMap"):
            files = {file: text.encode() for file, text in self.release.list("configmaps")[source["name"]]["data"].items()}
        elif source := volume.get("secret"):
            secret = self.release.list("secrets").get(source["secretName"], {"data": {}} if source.get("optional") else None)
            files = {file: base64.b64decode(text) for file, text in secret["data"].items()}
        else:
            return directory
        for file, content in files.items():
            (directory / file).write_bytes(content)
            (directory / file).chmod(source["defaultMode"])
        return directory

    def listening_ports(self):
        """Returns the TCP ports on which the pod accepts connections from other hosts."""
        with self.network.entered():
            sockets = subprocess.run(["ss", "-Hltn", "not", "src", "127.0.0.0/8"], capture_output=True, text=True, check=True).stdout
        return {int(line.split()[3].rpartition(":")[2]) for line in sockets.splitlines()}

    def _environment(self, container):
        fields, variables = {"metadata.name": self.name, "status.podIP": self.network.address}, {"PATH": "/image:/usr/bin:/bin"}
        for variable in container["env"]:
            if "valueFrom" in variable:
                variables[variable["name"]] = fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
            else:
                variables[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda match: variables[match[1]], variable.get("value", ""))
        return variables

    def _mounts(self, container):
        programs = self.kubelet.images[container["image"]]
        libraries = subprocess.run(["ldd", programs / "sluice-control"], capture_output=True, text=True, check=True).stdout
        shared = {"/usr", "/bin", "/lib", "/lib64", "/etc/ssl", "/proc", "/sys"}
        # A development build links RocksDB from the cache.
        shared |= {os.path.dirname(path) for path in re.findall(r"=> (\S*/librocksdb\S*)", libraries)}
        mounts = [("--ro-bind-try", path, path) for path in sorted(shared)] + [("--ro-bind", self.kubelet.hosts, "/etc/hosts")]
        mounts += [("--ro-bind", programs / program, f"/image/{program}") for program in PROGRAMS]
        for mount in container["volumeMounts"]:
            mounts.append(("--ro-bind" if mount.get("readOnly") else "--bind", self.volume(mount["name"]), mount["mountPath"]))
        return [word for mount in mounts for word in mount]

    def _start(self, container):
        user, (reader, writer) = self.spec["securityContext"], os.pipe()
        command = [shutil.which("bwrap"), "--unshare-user", "--uid", str(user["runAsUser"]), "--gid", str(user["runAsGroup"])]
        command += ["--cap-drop", "ALL", "--die-with-parent", "--info-fd", str(writer), "--dev", "/dev", *self._mounts(container)]
        command += ["--remount-ro", "/", *container["command"]]
        with self.log.open("a") as log, self.network.entered():
            process = subprocess.Popen(command, env=self._environment(container), stdout=log, stderr=log, pass_fds=[writer])
        self._process = self.kubelet.stack.enter_context(process)
        self.kubelet.stack.callback(process.kill)
        os.close(writer)
        with open(reader) as info:
            self._pid = json.load(info)["child-pid"]

    def _probe(self, probe):
        request = probe["httpGet"]
        [port] = [one["containerPort"] for one in self.container["ports"] if one["name"] == request["port"]]
        if request["scheme"] == "HTTPS":
            # A kubelet does not verify certificates.
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            connection = HTTPSConnection(self.network.address, port, timeout=probe["timeoutSeconds"], context=context)
        else:
            connection = HTTPConnection(self.network.address, port, timeout=probe["timeoutSeconds"])
        with self.kubelet.network.entered(), contextlib.closing(connection):
            try:
                connection.request("GET", request["path"])
                return connection.getresponse().status == 200
            except OSError:
                return False

    def _stop(self):
        if not self._process or self._process.poll() is not None:
            if self.is_ready and self._process.returncode != 0:
                pytest.fail(f"{self.name} stopped with status {self._process.returncode}; see {self.log}")
            self.release.kubernetes.call("DELETE", self.release.path(f"pods/{self.name}"), {"gracePeriodSeconds": 0})
        elif not self._kill_at:
            self._kill_at = time.monotonic() + self.spec["terminationGracePeriodSeconds"]
            os.kill(self._pid, signal.SIGTERM)
        elif time.monotonic() > self._kill_at:
            pytest.fail(f"{self.name} did not stop within its grace period; see {self.log}")
