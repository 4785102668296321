"""The processes of tests/bench/bareloop. The first node leads, and the others are its followers."""

import json

from tests.bench import programs
from tests.bench.model import LOOP
from tests.bench.peers import Peer
from tests.lib import CASTOR


class BareLoop(Peer):
    impl = LOOP
    combines_writes = False

    def bench(self, load: str, *arguments: str) -> dict:
        """Runs `castor bench`, as for Castor."""
        pids = ",".join(str(process.process.pid) for process in self.processes.values())
        output = self._output(CASTOR, "bench", load, *arguments, "-b", self._address(0), "--bare", "--pid", pids,
                              "--json")
        return json.loads(output)

    def _start(self) -> None:
        followers = ",".join(map(self._address, self.nodes[1:]))
        for node in reversed(self.nodes):
            name, role = f"node{node}", "-follow" if node else f"-followers={followers}"
            self._spawn(name, programs.bare_loop(), "-listen", self._address(node), "-file", "log", role)
            self._await_port(name, self.client_ports[node])

    def _address(self, node: int) -> str:
        return f"127.0.0.1:{self.client_ports[node]}"
