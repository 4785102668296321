"""HAProxy in front of three hosts, where a site has a load balancer or a Service."""

import csv
import os
import socket
from collections.abc import Sequence
from pathlib import Path

from tests.lib import REPOSITORY
from tests.lib.checks import expect
from tests.lib.ports import free_ports, listens
from tests.lib.processes import Process

SHIPPED = REPOSITORY / "conf/ha/haproxy.cfg"


class Balancer(Process):
    """Serves the brokers' port with the shipped file, and other ports by the same rule: the first ready host."""

    def __init__(self, directory: Path, ip: str, hosts: Sequence[str], port: int, others: Sequence[int]) -> None:
        env = {**os.environ, "PATH": f"{os.environ['PATH']}:/usr/sbin", "GROUP_ADDRESS": f"{ip}:{port}"}
        env |= {f"REPLICA_{i}": f"{host}:{port}" for i, host in enumerate(hosts, 1)}
        super().__init__(directory, "haproxy", "-db", "-f", SHIPPED, "-f", "more.cfg", env=env)
        self.ip, self._others, (self._control,) = ip, others, free_ports(1)
        self._hosts = {f"replica{i}": host for i, host in enumerate(hosts, 1)}
        self._pinned = ""

    def start(self) -> None:
        lines = ["global", "maxconn 2000", f"stats socket {self.ip}:{self._control} level admin"]
        for port in self._others:
            lines += [f"listen port{port}", f"bind {self.ip}:{port}", "balance first"]
            for name, host in self._hosts.items():
                lines += [f"use-server {name} if {{ srv_is_up(ready/{name}) }}", f"server {name} {host}:{port}"]
        self.directory.mkdir(parents=True, exist_ok=True)
        (self.directory / "more.cfg").write_text("\n".join(lines) + "\n")
        self.launch().wait("the port", lambda: listens(self._control, self.ip))

    def avoid(self, avoided: str) -> None:
        """Leads new connections to the other hosts. Open ones stay where they are."""
        for name, host in self._hosts.items():
            is_off = host != self._pinned if self._pinned else host == avoided
            for backend, off in ("ready", "maint"), ("castor", "drain"):
                command = f"set server {backend}/{name} state {off if is_off else 'ready'}"
                expect(self._ask(command).strip(), "", f"HAProxy's answer to {command}")

    def pin(self, host: str) -> None:
        """Leads all new connections to one host from now on, whatever avoid is told."""
        self._pinned = host
        self.avoid("")
        name = next(name for name, other in self._hosts.items() if other == host)
        self._ask(f"disable health ready/{name}")  # No other host could take its clients while it is unready.

    def cut(self) -> None:
        """Closes all connections to the brokers."""
        for name in self._hosts:
            expect(self._ask(f"shutdown sessions server castor/{name}").strip(), "", "HAProxy's answer")

    def connections(self, column: str = "scur", port: int = 0) -> dict[str, int]:
        """Counts the open connections to each host's broker or other port, or with `stot` all that there have been."""
        rows = csv.DictReader(self._ask(f"show stat {f'port{port}' if port else 'castor'} 4 -1").splitlines())
        return {self._hosts[row["svname"]]: int(row[column]) for row in rows}

    def _ask(self, command: str) -> str:
        with socket.create_connection((self.ip, self._control), 30) as connection, connection.makefile() as answer:
            connection.sendall(f"{command}\n".encode())
            return answer.read()
