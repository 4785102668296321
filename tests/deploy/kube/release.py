"""The chart's release `mq` on the nodes, as its operator sees it."""

import json
import os
import re
import shlex
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from tests.lib import manual
from tests.lib.checks import check, expect, until
from tests.lib.processes import execute, output

PATIENCE = 300  # Seconds, for any condition.
PAGE = "deploy/kubernetes.md"
NODES = Path(__file__).resolve().with_name("nodes")
ROUTER = "node4"  # The test reaches the Services and the node ports through this node.
UPGRADE = "helm upgrade mq deploy/helm/castor --reuse-values"
UNSET = "helm upgrade mq deploy/helm/castor --reset-then-reuse-values"  # Only this lets null remove a value.
WAIT = "--wait --timeout 15m"


class Pod(NamedTuple):
    name: str
    uid: str
    node: str
    address: str
    image: str
    ports: dict[str, int]
    ready: bool
    restarts: int

    @classmethod
    def of(cls, item: Any) -> "Pod":
        metadata, container = item["metadata"], item["spec"]["containers"][0]
        (state,) = item["status"].get("containerStatuses", [{}])
        return cls(metadata["name"], metadata["uid"], item["spec"].get("nodeName", ""), item["status"].get("podIP", ""),
                   container["image"], {port["name"]: port["containerPort"] for port in container["ports"]},
                   state.get("ready", False) and "deletionTimestamp" not in metadata, state.get("restartCount", 0))


class Release:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.home = Path(os.environ["NODES"], "root/root")  # The working folder of the commands.

    def attempt(self, script: str) -> tuple[bool, str]:
        """Runs commands beside the cluster. They and their output are added to the file `commands`."""
        began = time.strftime("%T")
        done = execute(NODES, "sh", f"set -eo pipefail; exec 2>&1\n{script}", seconds=6 * PATIENCE)
        text = done.stdout.replace("\\n", "\n") + done.stderr  # Helm quotes the log of a hook.
        with (self.directory / "commands").open("a") as log:
            log.write(f"{began} $ {script}\n{text}\n")
        return done.returncode == 0, text

    def sh(self, script: str) -> str:
        succeeded, text = self.attempt(script)
        check(succeeded, f"{script} failed: {text[-1500:]}")
        return text

    def says(self, script: str, pattern: str) -> None:
        text = self.sh(script)
        check(re.search(pattern, text), f"{script} did not print {pattern!r}: {text[-1500:]}")

    def refuses(self, script: str, pattern: str) -> str:
        """Runs commands that must fail and change no workload. Returns the part of their output that matches."""
        before = self.generations()
        succeeded, text = self.attempt(script)
        found = re.findall(pattern, text)
        check(found and not succeeded, f"{script} was not refused with {pattern!r}: {text[-1500:]}")
        expect(self.generations(), before, f"the workloads after {script}")
        return str(found[0])

    def follow(self, heading: str, block: int = 0, replace: Mapping[str, str] = {}) -> str:
        """Runs a block of the manual, with some of its words replaced."""
        script = manual.blocks(PAGE, heading)[block]
        for old, new in replace.items():
            check(old in script, f"the commands under {heading} lack {old!r}")
            script = script.replace(old, new)
        return self.sh(script)

    def get(self, what: str) -> list[Any]:
        return list(json.loads(output(NODES, "sh", f"kubectl get {what} -o json"))["items"])

    def generations(self) -> dict[str, int]:
        return {item["metadata"]["name"]: item["metadata"]["generation"] for item in self.get("statefulset,deployment")}

    def revision(self) -> int:
        """Returns the revision that runs."""
        return max(int(item["metadata"]["labels"]["version"]) for item in self.get("secret -l status=deployed"))

    def pods(self, prefix: str = "mq-") -> list[Pod]:
        """Returns the pods that serve."""
        return [Pod.of(item) for item in self.get("pods")
                if item["spec"]["restartPolicy"] == "Always" and item["metadata"]["name"].startswith(prefix)]

    def groups(self) -> list[str]:
        """Returns the broker groups that have pods."""
        return sorted({pod.name.removeprefix("mq-").rpartition("-")[0] for pod in self.pods("mq-broker")})

    def tool(self) -> str:
        """Returns the beginning of a command that runs in a ready broker's pod."""
        ready = [pod.name for pod in self.pods("mq-broker") if pod.ready]
        check(ready, "no broker is ready")
        return f"kubectl exec -i {ready[-1]} --"

    def admin(self, *words: object) -> str:
        return self.sh(f"{self.tool()} mqadmin {shlex.join(map(str, words))}")

    def status(self) -> Any:
        done = execute(NODES, "sh", f"{self.tool()} mqadmin status --json")
        check(done.stdout, f"mqadmin status: {done.stderr}")
        return json.loads(done.stdout)

    def master(self) -> Pod:
        """Returns the master of the first group."""
        masters = [r["addr"] for group in self.status()["groups"][:1] for r in group["replicas"] if r["master"]]
        pods = [pod for pod in self.pods() if f"{pod.address}:10911" in masters]
        expect(len(pods), 1, "the number of masters")
        return pods[0]

    def elect(self, name: str) -> None:
        """Makes a pod of the first group its master."""
        self.settle(*self.groups())
        if self.master().name != name:
            (pod,), group = self.pods(name), self.status()["groups"][0]
            (number,) = (r["id"] for r in group["replicas"] if r["addr"] == f"{pod.address}:10911")
            self.admin("electMaster", "-bn", group["name"], "-b", number)
            until("the new master", lambda: self.master().name == name, PATIENCE, 1)

    def settle(self, *groups: str, replicas: int = 3, controllers: int = 3) -> None:
        """Waits until all pods are ready, and the cluster consists of these groups with all replicas in sync."""
        def whole() -> None:
            expect([pod.name for pod in self.pods() if not pod.ready], [], "the pods that are not ready")
            status = self.status()
            problems = [p for p in status["problems"] if replicas > 1 or "cannot fail over" not in str(p)]
            expect(problems, [], "the problems")
            expect({g["name"]: [r["inSync"] for r in g["replicas"]] for g in status["groups"]},
                   {name: [True] * replicas for name in groups}, "the replicas in sync")
            expect([[m.get("error") for m in q["members"]] for q in status["quorums"]], [[None] * controllers],
                   "the controllers")

        until("a whole cluster", whole, PATIENCE, 2)

    def await_replacement(self, old: list[Pod], staying: Sequence[Pod] = ()) -> None:
        """Checks that new pods have replaced the old ones but those that stay, and started at the first attempt."""
        self.settle(*self.groups())
        new = self.pods()
        expect([pod.name for pod in new if pod.uid in {pod.uid for pod in old}], [pod.name for pod in staying],
               "the pods that were not replaced")
        expect([pod.restarts for pod in new], [0] * len(old), "the restarts of the new pods")
