"""The processes of tests/bench/bareloop. The first node leads, and the others are its followers."""

import json
from pathlib import Path
from typing import Self

from tests.bench import programs
from tests.bench.model import LOOP
from tests.lib import CASTOR
from tests.lib.ports import free_ports, listens
from tests.lib.processes import Process, output

COMMAND_SECONDS = 180


class BareLoop:
    """Nodes on free ports of loopback, which run while it is entered."""

    impl = LOOP

    def __init__(self, directory: str, nodes: int) -> None:
        self.directory = Path(directory)
        self.ports = free_ports(nodes)
        self.processes: list[Process] = []

    def __enter__(self) -> Self:
        try:
            for port in self.ports[1:]:
                self._start(port, "-follow")
            self._start(self.ports[0], "-followers=" + ",".join(map(_address, self.ports[1:])))
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for process in reversed(self.processes):
            process.close()

    def bench(self, load: str, *arguments: str) -> dict:
        """Runs `castor bench`, as for Castor."""
        pids = ",".join(str(node.process.pid) for node in self.processes)
        return dict(json.loads(output(CASTOR, "bench", load, *arguments, "-b", _address(self.ports[0]), "--bare",
                                      "--pid", pids, "--json", seconds=COMMAND_SECONDS)))

    def _start(self, port: int, role: str) -> None:
        node = Process(self.directory / f"node{port}", programs.bare_loop(), "-listen", _address(port),
                       "-file", "log", role)
        self.processes.append(node.launch())
        node.wait("the port", lambda: listens(port))


def _address(port: int) -> str:
    return f"127.0.0.1:{port}"
