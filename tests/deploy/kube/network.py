"""The pod network. The test's own namespace is the router, and has no route out."""

import contextlib
import itertools
from collections.abc import Iterator
from pathlib import Path

from tests.lib.processes import output

ROUTER, PODS, SERVICES = "10.244.0.1", "10.244.0.0/16", "10.96.0.0/24"
NAMESPACE = "prod"  # Of Kubernetes.

_numbers = itertools.count(2)


def shell(script: str) -> None:
    output("sh", "-ec", script)


def prepare(directory: Path) -> None:
    """Sets up a process that has new network and mount namespaces. Its clients reach pods and Services."""
    resolver = directory / "resolv.conf"
    resolver.write_text(f"nameserver {ROUTER}\noptions ndots:5\n"
                        f"search {NAMESPACE}.svc.cluster.local svc.cluster.local cluster.local\n")
    # A Service's address needs a route, although kube-proxy's rules replace it in every packet.
    shell(f"""
        mount --bind {resolver} /etc/resolv.conf
        mkdir -p /run/netns
        mount -t tmpfs tmpfs /run/netns
        echo 1 >/proc/sys/net/ipv4/ip_forward
        ip link set lo up
        ip link add eth0 up type veth peer name unused
        ip link set unused up
        ip address add {ROUTER}/32 dev eth0
        ip route add {SERVICES} dev eth0
        ip route add blackhole {PODS}
    """)


class Sandbox:
    """The network namespace of a pod. No address is used twice, and packets to an old one are dropped."""

    def __init__(self) -> None:
        number = next(_numbers)
        self.name, self.address = f"pod{number}", f"10.244.1.{number}"
        shell(f"""
            ip netns add {self.name}
            ip link add {self.name} up type veth peer name eth0 netns {self.name}
            ip address add {ROUTER}/32 dev {self.name}
            ip route add {self.address} dev {self.name}
            ip -n {self.name} link set lo up
            ip -n {self.name} link set eth0 up
            ip -n {self.name} address add {self.address}/32 dev eth0
            ip -n {self.name} route add default via {ROUTER} dev eth0 onlink
        """)

    @contextlib.contextmanager
    def cut_off(self) -> Iterator[None]:
        """Drops the packets between this pod and the others. Probes and clients still reach it."""
        output("nft", f"""table ip {self.name} {{
            chain cut {{
                type filter hook forward priority 0
                ip saddr {self.address} drop
                ip daddr {self.address} drop
            }}
        }}""")
        try:
            yield
        finally:
            output("nft", "delete", "table", "ip", self.name)

    def close(self) -> None:
        shell(f"ip link delete {self.name}; ip netns delete {self.name}")
