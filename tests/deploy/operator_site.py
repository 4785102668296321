"""Hosts with systemd behind the manual's firewall, and an operator who runs the manual's commands. See ./site."""

import json
import os
import re
import shlex
import tempfile
import unittest
from pathlib import Path

from tests.deploy.machine import run
from tests.deploy.support import recipe
from tests.lib import manual
from tests.lib.checks import Failed, until

HERE = Path(__file__).resolve().parent / "hosts"
SITE = str(HERE.parent / "site")
ADDRESS = "10.0.0.10"
SMALL = ("mappedFileSizeCommitLog=16m", "maxHashSlotNum=1000", "maxIndexNum=40000")


def with_small_files(script: str) -> str:
    """Adds SMALL to the command that creates a cluster."""
    return re.sub(r"castor init .*(-address|-promise) \S+", r"\g<0> -set " + " -set ".join(SMALL), script)


class SiteTest(unittest.TestCase):
    """Ends its hosts after each test."""

    def setUp(self) -> None:
        if reason := os.environ.get("WITHOUT_HOSTS"):
            self.skipTest(f"this machine cannot boot hosts with systemd: {reason}")
        os.environ["SITE"] = tempfile.mkdtemp()
        self.home = Path(os.environ["SITE"]) / "desk"
        self.hosts: list[str] = []
        self.addCleanup(run, SITE, "down")

    def open_site(self, *names: str) -> None:
        """Boots new hosts, and prepares them as the manual says."""
        run(SITE, "up", *names)
        self.hosts += names
        for name in names:
            self.operate(f"ssh {name} {shlex.quote('set -e; ' + recipe('deploy/hosts.md', 'Preparing the hosts'))}")

    def lose(self, *names: str) -> None:
        """Cuts the power of hosts, and discards their disks."""
        run(SITE, "wipe", *names)
        self.hosts = [name for name in self.hosts if name not in names]

    def operate(self, script: str, seconds: int = 400) -> str:
        """Runs a script as the operator, and shows the hosts' logs if it fails."""
        if (self.home / "cluster").exists():
            script = f"export CASTOR_PROFILE=$PWD/cluster/profile\n{script}"
        try:
            return run(SITE, "desk", "bash", "-eo", "pipefail", "-c", script, timeout=seconds)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.logs()}") from None

    def on(self, name: str, script: str) -> str:
        """Runs a script as root on a host."""
        return self.operate(f"ssh {name} {shlex.quote('sudo bash -eo pipefail -c ' + shlex.quote(script))}")

    def logs(self) -> str:
        """Returns the end of each host's journal."""
        script = "for h; do echo --- $h; ssh $h sudo journalctl -t castor -n 12 -o cat | cut -c -300; done; true"
        return run(SITE, "desk", "bash", "-c", script, "logs", *self.hosts)

    def follow(self, heading: str, page: str = "deploy/hosts.md") -> str:
        """Runs the commands of a section of the manual."""
        return self.operate(with_small_files(recipe(page, heading)))

    def follow_blocks(self, heading: str, page: str = "deploy/hosts.md") -> list[str]:
        """Runs the blocks of a section of the manual, and returns the output of each."""
        return [self.operate(with_small_files(block)) for block in manual.blocks(page, heading)]

    def compare(self, heading: str, page: str = "deploy/hosts.md") -> None:
        """Follows a section of the manual, and compares its samples with the output."""
        manual.compare(page, heading, self.follow_blocks(heading, page))

    def expect(self, script: str, pattern: str) -> None:
        """Repeats a script of the operator until it succeeds and prints a match."""
        try:
            until(script, lambda: self.assertRegex(self.operate(script), pattern), 90, 0.5)
        except Failed as error:
            self.fail(f"{error}\n{self.logs()}")

    def status(self) -> dict:
        """Returns the report of castor status."""
        return dict(json.loads(self.operate("castor status -json -no-probes 2>/dev/null || true")))

    def master(self) -> str:
        """Returns the host of the master, or nothing."""
        (group,) = self.status()["groups"]
        return str(next((r["addr"] for r in group["replicas"] if r["master"]), "").split(":")[0])

    def holders(self) -> list[str]:
        """Returns the hosts to which keepalived has given the floating IP."""
        return [name for name in self.hosts if f" {ADDRESS}/" in self.operate(f"ssh {name} ip address show dev eth0")]
