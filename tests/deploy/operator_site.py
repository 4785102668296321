"""Hosts with the Debian package, and an operator who runs the commands of docs/deploy/hosts.md."""

import json
import os
import shlex
import shutil
import tempfile
from pathlib import Path

from tests.deploy.machine import Machine, run
from tests.deploy.support import DIST, VERSION, DeploymentTest, publish_names, recipe
from tests.lib.checks import Failed, until

HERE = Path(__file__).resolve().parent / "hosts"
ADDRESS = "10.77.0.250"
SMALL = ("mappedFileSizeCommitLog=16m", "maxHashSlotNum=1000", "maxIndexNum=40000")
SCP = 'tar -C "$(dirname "$2")" -c "$(basename "$2")" | ssh "${3%:}" tar -x'


class SiteTest(DeploymentTest):
    """The operator's machine is that of the test. Its ssh and scp enter the hosts' namespaces."""

    def open_site(self, *names: str) -> None:
        """Installs the package on new hosts."""
        self.home = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.home)
        self.hosts = {name: self.machine() for name in names}
        publish_names(self.hosts)
        (self.home / "hosts").write_text(self.hosts[names[0]].as_root("cat /etc/hosts"))
        run("mount", "--bind", self.home / "hosts", "/etc/hosts")
        self.addCleanup(run, "umount", "/etc/hosts")
        run("tar", "-xzf", DIST / f"castor_{VERSION}_linux_amd64.tar.gz", "--strip-components", "1", cwd=self.home)
        ways = "".join(f"{name}) shift; exec {shlex.join(machine.enter)} env -i -C /home HOME=/home "
                       'PATH=/usr/sbin:/usr/bin sh -c "${*#sudo}";;\n' for name, machine in self.hosts.items())
        for program, script in {"ssh": f"case $1 in\n{ways}esac; exit 255", "scp": SCP}.items():
            (self.home / "bin" / program).write_text(f"#!/bin/bash\n{script}\n")
            (self.home / "bin" / program).chmod(0o755)
        for machine in self.hosts.values():
            machine.as_root(f"dpkg -i {DIST}/castor_{VERSION}_linux_amd64.deb")
            machine.copy(HERE / "systemctl", "/usr/bin/systemctl")
            machine.write("/etc/journal", str(machine.folder / "log"))

    def operate(self, script: str, seconds: int = 180) -> str:
        """Runs a script as the operator, and shows the hosts' logs if it fails."""
        env = {"PATH": f"{self.home}/bin:{os.environ['PATH']}", "HOME": str(self.home)}
        if (self.home / "cluster").exists():
            env["CASTOR_PROFILE"] = f"{self.home}/cluster/profile"
        try:
            return run("bash", "-eo", "pipefail", "-c", script, cwd=self.home, env=env, timeout=seconds)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.logs()}") from None

    def logs(self) -> str:
        """Returns the end of each host's log."""
        return "\n".join(f"--- {name}\n{machine.log()[-2000:]}" for name, machine in self.hosts.items())

    def follow(self, heading: str) -> str:
        """Runs the commands of a section of the manual."""
        settings = " ".join(f"-set {setting}" for setting in SMALL)
        return self.operate(recipe("deploy/hosts.md", heading).replace("10.0.0.10", f"{ADDRESS} {settings}"))

    def expect(self, script: str, pattern: str) -> None:
        """Repeats a script of the operator until it succeeds and prints a match."""
        try:
            until(script, lambda: self.assertRegex(self.operate(script), pattern), 90, 0.5)
        except Failed as error:
            self.fail(f"{error}\n{self.logs()}")

    def master(self) -> str:
        """Returns the host of the master."""
        (group,) = json.loads(self.operate("castor status -json 2>/dev/null || true"))["groups"]
        return str(next(r["addr"] for r in group["replicas"] if r["master"]).split(":")[0])

    def holders(self) -> list[str]:
        """Returns the hosts that have the floating address."""
        return [name for name, machine in self.hosts.items() if holds_address(machine)]


def holds_address(machine: Machine) -> bool:
    """Whether keepalived has given a machine the floating address."""
    return f" {ADDRESS}/" in machine.as_root("ip address show dev eth0")
