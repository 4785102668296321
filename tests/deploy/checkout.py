"""Machines that run the programs of this checkout, without a release."""

import shutil
import tempfile
import unittest
from pathlib import Path

from tests.deploy import visitor
from tests.deploy.machine import Machine, run
from tests.lib import REPOSITORY, builds
from tests.lib.checks import Failed, until

SMALL = {"ROCKETMQ_MAPPED_FILE_SIZE_COMMIT_LOG": "16m", "ROCKETMQ_MAX_HASH_SLOT_NUM": "100",
         "ROCKETMQ_MAX_INDEX_NUM": "400"}


class CheckoutTest(unittest.TestCase):
    """Has machines with the programs of this checkout."""

    programs: Path
    maxDiff = None

    @classmethod
    def setUpClass(cls) -> None:
        cls.programs = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        shutil.copy(builds.go(REPOSITORY / "cmd/castor"), cls.programs / "castor")
        run(cls.programs / "castor", "scripts")

    def setUp(self) -> None:
        self.machines: list[Machine] = []

    def machine(self) -> Machine:
        machine = Machine()
        self.machines.append(machine)
        self.addCleanup(shutil.rmtree, machine.folder)
        self.addCleanup(machine.close)
        machine.env |= SMALL | {"PATH": f"{self.programs}:{machine.env['PATH']}"}
        return machine

    def until(self, machine: Machine, script: str) -> None:
        try:
            until(script, lambda: machine.sh(script), 90, 0.3)
        except Failed as error:
            self.fail("\n".join([str(error), *(f"--- {m.address}\n{m.log()[-2500:]}" for m in self.machines)]))

    def fill(self, machine: Machine) -> None:
        """Waits until the cluster has taken a message."""
        self.until(machine, f"castor topic create {visitor.TOPIC} || castor topic show {visitor.TOPIC}")
        self.until(machine, f"echo kept | castor produce {visitor.TOPIC}")

    def assert_no_password_in(self, machine: Machine, password: str, *paths: str) -> None:
        self.assertIn("sealed", machine.sh(f"grep -rahom1 sealed {' '.join(paths)}"))
        self.assertEqual(machine.sh(f"grep -rlF {password} {' '.join(paths)} || [ $? = 1 ]"), "")

    def init(self, castor: str = "castor") -> list[Machine]:
        """Returns three hosts with the files of castor init. The first also has the cluster's folder."""
        hosts = [self.machine() for _ in range(3)]
        hosts[0].sh(f"{castor} init {' '.join(host.address for host in hosts)}")
        for host in hosts:
            host.copy(hosts[0].folder / "home/cluster" / host.address, "/etc/castor")
        hosts[0].env["CASTOR_PROFILE"] = "/home/cluster/profile"
        return hosts

    def serve(self, *hosts: Machine, castor: str = "castor") -> None:
        for host in hosts:
            host.start(["env", "-u", "CASTOR_PROFILE", castor, "server", "-c", "/etc/castor/castor.conf"])
