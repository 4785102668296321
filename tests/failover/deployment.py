"""The servers of one row: a group with default settings, perhaps on hosts of their own and behind HAProxy."""

import contextlib
import os
import socket
from collections.abc import Mapping
from pathlib import Path

from tests.failover.hosts import BRIDGE_IP, Host
from tests.lib import REPOSITORY
from tests.lib.checks import wait
from tests.lib.clusters import SMALL_SEGMENTS, Cluster
from tests.lib.processes import Process
from tests.lib.servers import LOOPBACK, Server

QUEUES = 8


class Deployment(Cluster):
    """With own_hosts, each broker has a network namespace."""

    def __init__(self, directory: Path, replicas: int, own_hosts: bool, proxy: bool, keys: Mapping[str, str]) -> None:
        super().__init__(directory, "castor", {**SMALL_SEGMENTS, **keys}, 0, 3, ip=BRIDGE_IP if own_hosts else LOOPBACK)
        self.hosts: dict[Server, Host] = {}
        self.proxy = self.add("haproxy", "broker", {}) if proxy else None  # It stands for the group's address.
        if self.proxy:
            self.keys = {"groupAddress": self.proxy.address, **self.keys}
        for _ in range(replicas):
            host = self.enter_context(contextlib.closing(Host())) if own_hosts else None
            broker = self.add_broker(ip=host.ip if host else "")
            if host:
                self.hosts[broker], broker.program = host, [*host.prefix, *broker.program]

    def start_proxy(self, first: Server) -> None:
        """Starts HAProxy with the shipped configuration. Clients reach first while it is ready."""
        assert self.proxy
        wait(f"{first.address} to be ready", lambda: _ready(first))
        ordered = sorted(self.brokers, key=lambda broker: broker is not first)
        env = {**os.environ, "GROUP_ADDRESS": self.proxy.address}
        env |= {f"REPLICA_{i}": broker.address for i, broker in enumerate(ordered, 1)}
        command = "haproxy", "-db", "-f", REPOSITORY / "conf/ha/haproxy.cfg"
        self.enter_context(Process(self.proxy.directory, *command, env=env)).launch()


def _ready(broker: Server) -> bool:
    """Reports whether a broker passes the health check on its client port."""
    with contextlib.suppress(OSError), socket.create_connection((broker.ip, broker.port), 5) as conn:
        conn.sendall(b"GET /readyz HTTP/1.0\r\n\r\n")
        return b" 200 " in conn.recv(64)
    return False
