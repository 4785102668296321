"""The recipe of docs/deploy/network.md in network namespaces: containers on a bridge, and a client behind NAT."""

import contextlib
import json
import re
import subprocess
from pathlib import Path
from typing import Any, Self

from tests.clients.failover.hosts import BRIDGE_IP, Host
from tests.lib import REPOSITORY
from tests.lib.checks import expect
from tests.lib.clusters import FEATURES, TOLERANT, Cluster
from tests.lib.frames import Fields
from tests.lib.processes import output
from tests.lib.servers import Server, start_all

PUBLIC_IP, CLIENT_IP = "203.0.113.10", "203.0.113.20"  # They exist only in the namespaces of the run.
PORTS = {"namesrv": 9876, "broker": 10911}
KEYS: Fields = {**TOLERANT, **FEATURES, "transactionCheckInterval": 1000, "transactionTimeOut": 1000}


def recipe() -> dict[str, dict[str, Any]]:
    """Returns the services of the manual's Compose file, whose values are written as JSON."""
    page = (REPOSITORY / "docs/deploy/network.md").read_text()
    services = re.findall(r"^  (\w+):\n    environment: (.*)\n    ports: (.*)$", page, re.MULTILINE)
    expect(len(services), 6, "the services of the recipe")
    return {name: {"environment": json.loads(env), "ports": json.loads(ports)} for name, env, ports in services}


class Published(Cluster):
    """Name servers and brokers in namespaces of their own, and a namespace that reaches only PUBLIC_IP."""

    def __init__(self, directory: Path) -> None:
        self.services = recipe()
        self.hosts: dict[Server, Host] = {}
        Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        output("nft", "add table ip nat; add chain ip nat published { type nat hook prerouting priority -100; }")
        super().__init__(directory, "castor", KEYS, 0, 3, ip=BRIDGE_IP)
        self.name_servers = [self.namesrv, *(self.add(f"namesrv{i}", "namesrv", {}) for i in (1, 2))]
        self.inside_list = ";".join(server.address for server in self.name_servers)
        self.outside_list = ";".join(self.outside_address(server) for server in self.name_servers)
        for _ in range(3):
            self.add_broker(keys={"namesrvAddr": self.inside_list})
        self.outside = self._add_outside()

    def add(self, name: str, kind: str, keys: Fields, impl: str = "", ip: str = "") -> Server:
        """A service of the recipe gets a namespace, the default port, its variables and its published ports."""
        name = "namesrv0" if name == "namesrv" else name
        if name not in self.services:
            return super().add(name, kind, keys, impl, ip)
        host = self.enter_context(contextlib.closing(Host()))
        output(*host.prefix, "ip", "route", "add", "default", "via", BRIDGE_IP)
        server = super().add(name, kind, {**keys, "listenPort": PORTS[kind]}, impl, host.ip)
        server.port, server.address = PORTS[kind], f"{host.ip}:{PORTS[kind]}"
        server.program = [*host.prefix, *server.program]
        server.env |= self.services[name]["environment"]
        for mapping in self.services[name]["ports"]:
            public, own = mapping.split(":")
            self.publish(int(public), f"{host.ip}:{own}")
        self.hosts[server] = host
        return server

    def _add_outside(self) -> list[str]:
        """Returns the prefix of a command that runs outside. That namespace has no route to the bridge."""
        holder = self.enter_context(subprocess.Popen(
            ["unshare", "--net", "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert holder.stdout
        holder.stdout.readline()
        prefix = ["nsenter", "--net", "--target", str(holder.pid)]
        output("sh", "-ec", f"ip link add name public type veth peer name eth0 netns {holder.pid}; "
                            f"ip addr add {PUBLIC_IP}/24 dev public; ip link set public up")
        output(*prefix, "sh", "-ec", f"ip link set lo up; ip addr add {CLIENT_IP}/24 dev eth0; ip link set eth0 up")
        return prefix

    def publish(self, port: int, address: str) -> str:
        """Does what Docker does for a published port, and returns the public address."""
        output("nft", f"add rule ip nat published ip daddr {PUBLIC_IP} tcp dport {port} dnat to {address}")
        return f"{PUBLIC_IP}:{port}"

    def outside_address(self, server: Server) -> str:
        return f"{PUBLIC_IP}:{self.services[server.name]['ports'][0].split(':')[0]}"

    def start(self) -> Self:
        start_all(*self.name_servers)
        return super().start()
