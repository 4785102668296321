"""Drives the program in load/, which remembers what the brokers have answered."""

import select
import subprocess
from collections.abc import Sequence
from typing import Self

from tests.lib import REPOSITORY, builds
from tests.lib.checks import Failed, check
from tests.lib.clusters import SMALL_SEGMENTS, TOLERANT
from tests.lib.frames import Fields
from tests.lib.servers import Server

ANSWER_SECONDS = 240  # longer than the load waits for missing messages
# The load needs these of its brokers. None of them changes what is stored, or when it is synced.
NEEDED: Fields = {
    "recallMessageEnable": "true", "transactionTimeOut": 500, "transactionCheckInterval": 500,
    "transactionCheckMax": 1000, **TOLERANT,
}
# Files small enough for several of each kind.
SMALL_FILES: Fields = {
    "mappedFileSizeConsumeQueue": 60000, "maxHashSlotNum": 20000, "maxIndexNum": 60000, **SMALL_SEGMENTS}


class Load:
    """It starts at the master, and lives through all crashes of the replicas. load/doc.go has its commands."""

    def __init__(self, master: Server, replicas: Sequence[Server], seed: int) -> None:
        addresses = ",".join(server.address for server in sorted(replicas, key=lambda server: server is not master))
        command = [str(builds.go(REPOSITORY / "tests/cluster/crash/load")), "-b", addresses,
                   "-name", str(master.keys["brokerName"]), "-seed", str(seed)]
        self.process = subprocess.Popen(command, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        stderr=subprocess.STDOUT)

    def tell(self, command: str) -> str:
        """Returns the answer to a command, which must succeed."""
        assert self.process.stdin and self.process.stdout
        if self.process.poll() is None:
            print(command, file=self.process.stdin, flush=True)
        check(select.select([self.process.stdout], [], [], ANSWER_SECONDS)[0], f"the load does not answer {command}")
        answer = self.process.stdout.readline()
        if not answer.startswith("ok "):
            raise Failed(f"{command}: {answer}{self.process.stdout.read()}")
        return answer.removeprefix("ok ").strip()

    def close(self) -> None:
        self.process.kill()
        self.process.wait()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
