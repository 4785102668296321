"""The chart's release `mq`, as its operator sees it."""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from tests.deploy.kube.kubelet import Kubelet, Pod
from tests.lib import REPOSITORY, manual
from tests.lib.checks import check, expect, until
from tests.lib.processes import execute, output

PATIENCE = 300  # Seconds, for any condition.
VALUES = Path(__file__).with_name("values.yaml")

# The API server would pass `kubectl exec POD -- COMMAND` to a kubelet.
PRELUDE = """
kubectl() {
  if [ "$1" = exec ]; then "$PODS/$2/exec" "${@:4}"; else command kubectl "$@"; fi
}
"""


class Release:
    def __init__(self, kubelet: Kubelet, directory: Path) -> None:
        self.kubelet, self.directory = kubelet, directory

    def sh(self, script: str) -> None:
        """Runs commands in the repository. They and their output are added to the file `commands`."""
        log = self.directory / "commands"
        done = execute("bash", "-eo", "pipefail", "-c", f"exec >>{log} 2>&1\n{PRELUDE}\nset -v\n{script}",
                       cwd=REPOSITORY, env={"PODS": str(self.kubelet.directory)}, seconds=6 * PATIENCE)
        check(done.returncode == 0, f"the commands ended with {done.returncode}: {log.read_text()[-1500:]}")

    def follow(self, heading: str, block: int = 0, replace: Mapping[str, str] = {}) -> None:
        """Runs a block of the manual, with some of its words replaced."""
        script = manual.blocks("deploy/containers.md", heading)[block]
        for old, new in replace.items():
            check(old in script, f"the commands under {heading} lack {old!r}")
            script = script.replace(old, new)
        self.sh(script)

    def groups(self) -> list[str]:
        """Returns the broker groups that have pods."""
        return sorted({pod.name.removeprefix("mq-").rpartition("-")[0] for pod in self.pods("mq-broker")})

    def pods(self, prefix: str = "mq-") -> list[Pod]:
        return [pod for name, pod in sorted(self.kubelet.pods().items()) if name.startswith(prefix)]

    def _admin(self, *words: object) -> list[object]:
        """Returns an mqadmin command that runs in the pod of a proxy, and asks all name servers."""
        addresses = ";".join(f"{pod.sandbox.address}:9876" for pod in self.pods("mq-namesrv"))
        return [self.pods("mq-proxy")[0].directory / "exec", "mqadmin", *words, "-n", addresses]

    def admin(self, *words: object) -> str:
        return output(*self._admin(*words))

    def status(self) -> Any:
        done = execute(*self._admin("status", "--json"))
        check(done.stdout, f"mqadmin status: {done.stderr}")
        return json.loads(done.stdout)

    def master(self) -> tuple[Pod, int]:
        """Returns the master of the first group, and its id."""
        masters = [replica for replica in self.status()["groups"][0]["replicas"] if replica["master"]]
        pods = [pod for pod in self.pods() for m in masters if m["addr"] == f"{pod.sandbox.address}:10911"]
        expect(len(pods), 1, "the number of masters")
        return pods[0], masters[0]["id"]

    def settle(self, *groups: str) -> None:
        """Waits until all pods are ready, and the cluster consists of these groups with three replicas in sync."""
        def whole() -> None:
            expect([pod.name for pod in self.pods() if not pod.ready], [], "the pods that are not ready")
            status = self.status()
            expect(status["problems"], [], "the problems")
            expect({g["name"]: [r["inSync"] for r in g["replicas"]] for g in status["groups"]},
                   {name: [True] * 3 for name in groups}, "the replicas in sync")
            expect([[m.get("error") for m in q["members"]] for q in status["quorums"]], [[None] * 3], "the controllers")

        until("a whole cluster", whole, PATIENCE, 2)
        expect(self.kubelet.errors, [], "the kubelet's errors")
