"""Steps that the deployment tests share."""

import json
import re
import shutil
import signal
import unittest

from tests.deploy.machine import Machine, run
from tests.lib import REPOSITORY, manual
from tests.lib.checks import Failed, until

DIST = REPOSITORY / "dist"
VERSION = json.loads((DIST / "metadata.json").read_text())["version"]


def recipe(page: str, heading: str, count: int | None = None) -> str:
    """Returns the sh blocks of one section of the manual, or the first count of them."""
    return "".join(manual.blocks(page, heading)[:count])


def publish_names(names: dict[str, Machine]) -> None:
    """Lets the machines resolve each other's names."""
    hosts = "127.0.0.1 localhost\n" + "".join(f"{machine.address} {name}\n" for name, machine in names.items())
    for machine in names.values():
        machine.write("/etc/hosts", hosts)


class DeploymentTest(unittest.TestCase):
    """Closes its machines after each test."""

    def setUp(self) -> None:
        self._machines: list[Machine] = []

    def machine(self, image: Machine | None = None) -> Machine:
        """Returns a new machine."""
        self._machines.append(Machine(image))
        self.addCleanup(shutil.rmtree, self._machines[-1].folder)  # Each broker takes more than 1 GiB.
        self.addCleanup(self._machines[-1].close)
        return self._machines[-1]

    def until(self, machine: Machine, script: str, expected: str = "", seconds: float = 60) -> None:
        """Repeats a script until it succeeds and prints a match. A failure shows the daemons' logs."""
        try:
            until(script, lambda: self.assertRegex(machine.sh(script), expected or "^"), seconds, 0.3)
        except Failed as error:
            self.fail("\n".join([str(error), *(f"--- {m.address}\n{m.log()[-1500:]}" for m in self._machines)]))

    def check_notices(self, notices: str, program: bytes) -> None:
        """Compares third-party notices with the modules that the linker has recorded in a program."""
        linked = {b" ".join(module).decode() for module in re.findall(rb"\ndep\t(\S+)\t(\S+)", program)}
        licensed = set(re.findall(r"^(\S+ \S+): \S*(?:LICEN[CS]E|COPYING)\S*\n====", notices, re.M | re.I))
        self.assertEqual(licensed, linked | {f"Go {run('go', 'env', 'GOVERSION').strip()}"})
        self.assertIn("Copyright 2014 gRPC authors", notices)  # From a NOTICE file.

    def send_and_receive(self, client: Machine, body: str, admin: str = "mqadmin") -> None:
        """Passes a message through the topic Orders."""
        self.until(client, f"{admin} updateTopic -c DefaultCluster -t Orders")
        self.until(client, f"{admin} sendMessage -t Orders -p {body}", "SEND_OK")
        self.until(client, f"{admin} printMsg -t Orders", body)

    def run_single_broker(self, machine: Machine, castor: str) -> None:
        """Passes a message through a name server and a broker of the command castor."""
        machine.env["NAMESRV_ADDR"] = "127.0.0.1:9876"
        machine.sh(f"for role in namesrv broker; do {castor} $role >>{machine.folder}/log 2>&1 & done")
        self.send_and_receive(machine, "hello", admin=f"{castor} admin")

    def fail_over(self, client: Machine, brokers: list[Machine], command: list[str]) -> None:
        """Kills the master with its port keeper, checks the messages, and starts it again."""
        self.until(client, "mqadmin status", "all 3 replicas")
        self.send_and_receive(client, "before-failover")
        table = client.sh("mqadmin clusterList")
        (master,) = (m for m in brokers if re.search(rf"\s0\s+{m.address}:", table))
        master.stop(signal.SIGKILL)
        self.send_and_receive(client, "after-failover")
        self.until(client, "mqadmin printMsg -t Orders", "before-failover", seconds=0)  # The failover is over.
        self.until(client, "mqadmin status || true", "all 2 replicas")
        master.start(command)
        self.until(client, "mqadmin status", "all 3 replicas")
