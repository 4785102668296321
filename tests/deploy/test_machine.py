"""Tests the machines on which the other tests run."""

import shutil

from tests.deploy.machine import run
from tests.deploy.support import DeploymentTest


class MachineTest(DeploymentTest):
    def test_ends_after_a_command_has_timed_out(self) -> None:
        machine = self.machine()
        with self.assertRaisesRegex(AssertionError, "timed out"):
            run(*machine.enter, "sleep", "100", timeout=1)
        machine.close()

    def test_disk_is_not_that_of_the_host(self) -> None:
        machine = self.machine()
        self.assertNotEqual(machine.folder.stat().st_dev, machine.folder.parents[1].stat().st_dev)
        self.assertGreater(shutil.disk_usage(machine.folder).free, 32 << 30)
