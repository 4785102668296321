"""Stands in for the kubelets and the container engine, as far as the chart needs them.

A container is process 1 of its own namespaces, with the pod's user, variables, volumes, probes, preStop hook and grace
period. It has this machine's files in place of an image, and no limits on its resources.
"""

import base64
import contextlib
import http.client
import os
import shlex
import shutil
import signal
import tempfile
import threading
import time
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.deploy.kube.controlplane import CORE, ControlPlane
from tests.deploy.kube.network import Sandbox, shell
from tests.lib.checks import check, eventually
from tests.lib.processes import Process, execute

RESTART_SECONDS = 10
ROCKETMQ_HOME = "rocketmq/rocketmq-5.5.0"  # Of the image, below /home.


class Kubelet:
    """Runs each pod that has been scheduled. A pod's folder has its output, and the script `exec` that enters it."""

    def __init__(self, api: ControlPlane, directory: Path, volumes: Path, programs: Path) -> None:
        self.api, self.directory, self.volumes, self.programs = api, directory, volumes, programs
        self.history: list[Pod] = []  # All pods, in the order of their start.
        self.errors: list[str] = []  # Failures of the stand-in itself.
        directory.mkdir()
        for watch in self._watch, self._watch_secrets:
            threading.Thread(target=self._run, args=[watch], daemon=True).start()

    def pods(self) -> dict[str, "Pod"]:
        """Returns the pods that have not been deleted, by name."""
        return {pod.name: pod for pod in self.history if not pod.deleted.is_set()}

    def log(self, text: str) -> None:
        with (self.directory / "events").open("a") as events:
            print(time.strftime("%H:%M:%S"), text, file=events)

    def _watch(self) -> None:
        known: dict[str, Pod] = {}
        with contextlib.suppress(OSError, http.client.HTTPException):  # The API server has been stopped.
            for item in self.api.watch(f"{CORE}/pods"):
                uid = item["metadata"]["uid"]
                if uid not in known and item["spec"].get("nodeName"):
                    known[uid] = Pod(self, item)
                    self.history.append(known[uid])
                    threading.Thread(target=self._run, args=[known[uid].run], daemon=True).start()
                if uid in known and "deletionTimestamp" in item["metadata"]:
                    known[uid].deleted.set()

    def _watch_secrets(self) -> None:
        with contextlib.suppress(OSError, http.client.HTTPException):
            for item in self.api.watch(f"{CORE}/secrets"):
                for pod in self.pods().values():
                    pod.refresh(item["metadata"]["name"])

    def _run(self, work: Callable[[], None]) -> None:
        try:
            work()
        except Exception:
            self.errors.append(traceback.format_exc())
            self.log(self.errors[-1])


class Probe:
    """An HTTP probe of a container."""

    def __init__(self, container: Any, kind: str, address: str) -> None:
        self._spec, self._address = container[kind], address
        (self._port,) = (p["containerPort"] for p in container["ports"] if p["name"] == self._spec["httpGet"]["port"])
        self._due, self._misses = time.monotonic() + self._spec["periodSeconds"], 0

    def poll(self, verdict: bool) -> bool:
        """Probes if that is due, and returns the verdict that follows the given one."""
        if time.monotonic() < self._due:
            return verdict
        self._due = time.monotonic() + self._spec["periodSeconds"]
        self._misses = 0 if self._passes() else self._misses + 1
        return self._misses == 0 or verdict and self._misses < self._spec["failureThreshold"]

    def _passes(self) -> bool:
        return 0 < self.get(self._spec["httpGet"]["path"])[0] < 400

    def get(self, path: str) -> tuple[int, str]:
        """Returns the status and the text of an answer. Without an answer, the status is 0."""
        connection = http.client.HTTPConnection(self._address, self._port, timeout=self._spec["timeoutSeconds"])
        with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(connection):
            connection.request("GET", path)
            response = connection.getresponse()
            return response.status, response.read().decode()
        return 0, ""


class Pod:
    """A pod with one container."""

    def __init__(self, kubelet: Kubelet, item: Any) -> None:
        self._kubelet, self._spec, self._uid = kubelet, item["spec"], item["metadata"]["uid"]
        self.name: str = item["metadata"]["name"]
        (self.container,) = self._spec["containers"]
        self.sandbox, self.directory = Sandbox(), kubelet.directory / self.name
        self.ready, self.restarts = False, 0
        self.deleted = threading.Event()
        self._volumes: dict[str, Path] = {}
        self._filling = threading.Lock()
        self._mountable = True
        self.process = Process(self.directory)

    def run(self) -> None:
        """Keeps the container running until the pod is deleted."""
        self.directory.mkdir(exist_ok=True)
        with self._filling:
            self._volumes = {volume["name"]: self._fill(volume) for volume in self._spec["volumes"]}
        while not self.deleted.is_set():
            if self._mountable:
                self._run_container()
            if not self.deleted.wait(RESTART_SECONDS):
                self.restarts += 1
        self.sandbox.close()
        self._report(False, "Succeeded")
        options = {"gracePeriodSeconds": 0, "preconditions": {"uid": self._uid}}
        self._kubelet.api.call("DELETE", f"{CORE}/pods/{self.name}", options)

    def health(self, path: str) -> tuple[int, str]:
        """Asks the port of the probes."""
        return Probe(self.container, "livenessProbe", self.sandbox.address).get(path)

    def refresh(self, secret: str) -> None:
        """Gives the volumes of a Secret its present content."""
        with self._filling:
            for volume in self._spec["volumes"]:
                if self._volumes and volume.get("secret", {}).get("secretName") == secret:
                    self._fill(volume)

    def lose_volume(self) -> None:
        """Kills the container and destroys its store. The pod cannot start again."""
        self._mountable = False
        os.kill(self._first_process(), signal.SIGKILL)
        self.process.process.wait()
        shutil.rmtree(self._volumes["store"])

    def _running(self) -> bool:
        return self.process.process.poll() is None

    def _first_process(self) -> int:
        pid = self.process.process.pid
        return int(Path(f"/proc/{pid}/task/{pid}/children").read_text().split()[0])

    def _run_container(self) -> None:
        with self._launch():
            self._report(False)
            readiness, liveness = (Probe(self.container, kind, self.sandbox.address)
                                   for kind in ("readinessProbe", "livenessProbe"))
            while self._running() and liveness.poll(True) and not self.deleted.wait(0.2):
                if (ready := readiness.poll(self.ready)) != self.ready:
                    self._report(ready)
            if self._running():
                self._stop()
        self._kubelet.log(f"{self.name} ended with {self.process.process.returncode}")
        self._report(False)

    def _stop(self) -> None:
        self._kubelet.log(f"{self.name} is being stopped")
        deadline = time.monotonic() + self._spec["terminationGracePeriodSeconds"]
        if hook := self.container.get("lifecycle", {}).get("preStop"):
            done = execute(self.directory / "exec", *hook["exec"]["command"])
            check(done.returncode == 0 or not self._running(), f"preStop of {self.name}: {done.stderr}")
        with contextlib.suppress(OSError, IndexError):  # It has ended meanwhile.
            os.kill(self._first_process(), signal.SIGTERM)
        eventually(lambda: not self._running(), deadline - time.monotonic())

    def _launch(self) -> Process:
        home, user = self.directory / "home", self._spec["securityContext"]
        shutil.rmtree(home, ignore_errors=True)
        (home / ROCKETMQ_HOME / "conf").mkdir(parents=True)
        shell(f"chown -R {user['runAsUser']}:{user['runAsGroup']} {home}/rocketmq")
        script = [f"hostname {self.name}", f"mount --bind {home} /home"]
        for mount in self.container["volumeMounts"]:
            (home / Path(mount["mountPath"]).relative_to("/home")).mkdir(parents=True)
            mode = "ro" if mount.get("readOnly") else "rw"
            script.append(f"mount --bind -o {mode} {self._volumes[mount['name']]} {mount['mountPath']}")
        fields = {"metadata.name": self.name, "status.podIP": self.sandbox.address}
        as_user = shlex.join([
            "setpriv", f"--reuid={user['runAsUser']}", f"--regid={user['runAsGroup']}", "--clear-groups",
            "--no-new-privs", "env", "-i", "-C", "/home/rocketmq", "HOME=/home/rocketmq",
            f"PATH={self._kubelet.programs}:/usr/bin:/bin", f"ROCKETMQ_HOME=/home/{ROCKETMQ_HOME}",
            *(f"{v['name']}={v.get('value') or fields[v['valueFrom']['fieldRef']['fieldPath']]}"
              for v in self.container["env"])])
        script.append(f"exec {as_user} {shlex.join(self.container['command'])}")
        self.process.command = ("nsenter", f"--net=/run/netns/{self.sandbox.name}", "unshare", "--mount", "--uts",
                                "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-ec", "\n".join(script))
        pid = self.process.launch().process.pid
        entry = self.directory / "exec"
        entry.write_text(f'#!/bin/sh\nexec nsenter --net --mount --uts --pid=/proc/{pid}/ns/pid_for_children '
                         f'--target={pid} {as_user} "$@"\n')
        entry.chmod(0o755)
        return self.process

    def _fill(self, volume: Any) -> Path:
        """Returns the folder of a claim, a ConfigMap or a Secret."""
        api, group = self._kubelet.api, self._spec["securityContext"]["fsGroup"]
        if claim := volume.get("persistentVolumeClaim"):
            name = api.call("GET", f"{CORE}/persistentvolumeclaims/{claim['claimName']}")["spec"]["volumeName"]
            folder = self._kubelet.volumes / name
            if not folder.exists():  # A new volume belongs to root and the fsGroup.
                shell(f"mkdir -p -m 700 {folder}/lost+found; chown 0:{group} {folder}; chmod 2775 {folder}")
            return folder
        if source := volume.get("secret"):
            data = api.call("GET", f"{CORE}/secrets/{source['secretName']}")["data"]
            files = {name: base64.b64decode(text) for name, text in data.items()}
        else:
            source = volume["configMap"]
            data = api.call("GET", f"{CORE}/configmaps/{source['name']}")["data"]
            files = {name: text.encode() for name, text in data.items()}
        folder = self.directory / volume["name"]
        _publish(folder, files, source["defaultMode"], group)
        return folder

    def _report(self, ready: bool, phase: str = "Running") -> None:
        address, now = self.sandbox.address, time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        self._kubelet.log(f"{self.name} {address} {phase} ready={ready} restarts={self.restarts}")
        status = {
            "phase": phase, "podIP": address, "podIPs": [{"ip": address}],
            "conditions": [{"type": kind, "status": str(ready), "lastTransitionTime": now}
                           for kind in ("Ready", "ContainersReady")],
            "containerStatuses": [{"name": self.container["name"], "image": self.container["image"], "imageID": "",
                                   "ready": ready, "restartCount": self.restarts, "state": {"running": {}}}],
        }
        self._kubelet.api.call("PATCH", f"{CORE}/pods/{self.name}/status",
                               {"metadata": {"uid": self._uid}, "status": status})
        self.ready = ready


def _publish(folder: Path, files: dict[str, bytes], mode: int, group: int) -> None:
    """Replaces the files of a volume at once, as a kubelet does: each is a link that leads through `..data`."""
    folder.mkdir(exist_ok=True)
    version = Path(tempfile.mkdtemp(prefix="..", dir=folder))
    version.chmod(0o755)
    for name, content in files.items():
        (version / name).write_bytes(content)
        (version / name).chmod(mode)
        os.chown(version / name, 0, group)
    (folder / "..data_tmp").symlink_to(version.name)
    (folder / "..data_tmp").rename(folder / "..data")
    for name in files:
        with contextlib.suppress(FileExistsError):
            (folder / name).symlink_to(f"..data/{name}")
