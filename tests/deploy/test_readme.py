"""Runs the blocks of the README in order, in a copy of the checkout."""

import os
import re
import signal
import subprocess
import tempfile
import textwrap
import time
import unittest
from pathlib import Path

from tests.deploy.machine import run
from tests.lib import REPOSITORY, manual
from tests.lib.checks import until

COMPLAINT = r"(?i)error|warning|fail(ed|ure)|cannot|unknown|traceback|\*\*\*"


def kinds_of_lines(text: str) -> set[str]:
    """Returns the lines without their numbers and spacing. A slow machine repeats some, or prints them later."""
    return {" ".join(re.sub(r"\d[\d.]*(m?s)?", "0", line).split()) for line in text.splitlines()}


class ReadmeTest(unittest.TestCase):
    def setUp(self) -> None:
        self.home = Path(tempfile.mkdtemp())
        self.checkout = Path(tempfile.mkdtemp())
        names = "git ls-files -z --cached --others --exclude-standard"
        run("sh", "-c", f"{names} | tar -c --null -T - --ignore-failed-read | tar -xC {self.checkout}", cwd=REPOSITORY)
        go = {name: run("go", "env", name).strip() for name in ("GOCACHE", "GOMODCACHE", "GOROOT")}
        self.env = go | {
            "HOME": str(self.home), "TMPDIR": str(self.home), "PATH": f"{go['GOROOT']}/bin:/usr/bin:/bin",
            # There is no network here, so ./run has fetched the Python client.
            "PIP_NO_INDEX": "1", "PIP_FIND_LINKS": os.environ["WHEELS"], "PIP_NO_COMPILE": "0",
        }

    def shell(self, script: str) -> str:
        """Returns all that a script shows on the screen."""
        return run("bash", "-eo", "pipefail", "-c", script, cwd=self.checkout, env=self.env, timeout=120)

    def test_every_block_runs_without_a_complaint(self) -> None:
        text = (self.checkout / "README.md").read_text()
        blocks = re.findall(r"^ *```\w*\n(.*?)^ *```", text, re.DOTALL | re.MULTILINE)
        dev, test, demonstration, application, greeting, package, cluster = map(textwrap.dedent, blocks)
        self.assertEqual((dev, test), ("make dev\n", "make test\n"))
        # The cluster needs further hosts. test_hosts.py runs the section from which its commands come.
        self.assertIn("scripts/release", self.shell(f"{package.splitlines()[0]} --dry-run"))
        folder, commands = cluster.split("\n", 1)
        three_hosts = "".join(manual.blocks("deploy/hosts.md", "Three hosts"))
        self.assertEqual(commands, re.sub(r" -address \S+", "", three_hosts))
        required = re.findall(r"^go (\d+\.\d+)", (self.checkout / "go.mod").read_text(), re.MULTILINE)
        self.assertEqual(re.findall(r"\bGo (\d+\.\d+)", text), required)

        screen = self.home / "screen"
        with screen.open("w") as out:
            make = subprocess.Popen(
                ["env", "--default-signal=INT", *dev.split()],
                cwd=self.checkout, env=self.env, stdout=out, stderr=out, start_new_session=True,
            )
        self.addCleanup(make.kill)
        until("make dev", lambda: self.assertRegex(screen.read_text(), "(?s)(?=.*:8081)(?=.*:8082)"), 600, 0.1)
        shown = screen.read_text().replace(str(self.home), "/tmp")
        self.assertEqual(kinds_of_lines(shown[shown.index("name server"):]), kinds_of_lines(demonstration))
        self.assertIn("go test", self.shell(f"{test.strip()} --dry-run"))  # It is a stage of its own.

        printed = self.shell(application)
        self.assertEqual(printed, greeting)
        init = f"PATH=$PWD/bin:$PATH; {folder}; {commands.splitlines()[0]}"
        self.assertIn("ssh mq2 sudo mq2/install", self.shell(init))
        self.assertIn("all 3 replicas", self.shell("bin/castor status -n 127.0.0.1:9876"))
        self.assertIn("broker-a", self.shell("curl -fsS 127.0.0.1:8082"))
        self.check_what_an_operator_gains()

        os.killpg(make.pid, signal.SIGINT)
        make.wait(60)
        self.assertNotRegex(screen.read_text() + printed, COMPLAINT)
        self.assertEqual(list(self.home.glob("castor-dev-*")), [])
        self.assertRegex(self.shell(manual.blocks("deploy/install.md", "Build")[0]), r"(?m)^castor devel \(")

    def check_what_an_operator_gains(self) -> None:
        """tests/cluster/tenants checks that teams are kept apart, because this cluster has no users."""
        def castor(line: str, succeeds: bool = True) -> str:
            negation = "" if succeeds else "!"
            return self.shell(f"{negation} NAMESRV_ADDR=127.0.0.1:9876 bin/castor {line} 2>&1 < <(seq 40)")

        def read(count: int) -> list[str]:
            return castor(f"consume Orders -group billing -count {count}").split()

        for line in "topic create Orders -queues 1", "consumer create billing", "produce Orders":
            castor(line)
        self.assertEqual(read(1), ["1"])
        castor("consumer update billing -enabled=false")
        self.assertIn("no permission", castor("consume Orders -group billing -count 1", succeeds=False))
        castor("consumer update billing -enabled")
        self.assertEqual(read(1), ["2"])

        for line in "topic delete Orders -yes", "topic restore Orders", "consumer delete billing -yes":
            castor(line)
        castor("consumer restore billing")
        self.assertEqual(read(1), ["3"])

        castor("quota set Group:billing messagesOut=10")
        began = time.monotonic()
        self.assertEqual(read(37), [str(number) for number in range(4, 41)])
        self.assertGreater(time.monotonic() - began, 1.5, "the quota has not slowed the consumer down")
