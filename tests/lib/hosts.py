"""One process of `castor server`, and the servers that it runs."""

import contextlib
import os
import signal
from collections.abc import Sequence
from pathlib import Path

from tests.lib import CASTOR
from tests.lib.processes import Process
from tests.lib.servers import Server

# Each process gets this ulimit -d. Castor derives its budgets from it as from a cgroup's limit, which would need root.
MEMORY_KIB = 512 << 10


class Host(Process):
    """Its directory is a host's folder from `castor init`, which is named after the host's address."""

    subcommand = "server"

    def arguments(self) -> Sequence[object]:
        return ["sh", "-c", f'ulimit -d {MEMORY_KIB} && exec "$@"', "sh",
                CASTOR, self.subcommand, "-c", self.directory / "castor.conf"]

    def family(self) -> list[int]:
        """Returns the ids of the server's process and of all its descendants."""
        return _family(self.process.pid)

    def signal_all(self, how: int) -> None:
        """Signals the server and all its descendants, which have process groups of their own."""
        for pid in self.family():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, how)

    def close(self) -> None:
        if self.running and self.process.poll() is None:
            self.signal_all(signal.SIGKILL)
            self.end()


class Part(Server):
    """The address of a server that a host runs. It takes requests, but only its host can start it."""

    def arguments(self) -> Sequence[object]:
        raise TypeError(f"{self.name} starts with its host")


def _family(pid: int) -> list[int]:
    parents = {}
    for name in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):  # The process has ended.
            parents[int(name)] = int(Path(f"/proc/{name}/stat").read_bytes().rpartition(b")")[2].split()[1])
    family = [pid]
    for member in family:
        family.extend(child for child, parent in parents.items() if parent == member)
    return family
