"""Cuts the link between a master and a follower, and prints what a producer sees as JSON.

    python3 -m tests.bench.cutlink DIRECTORY KEYS_AS_JSON SECONDS

It must run under hosts.UNSHARE, where each broker gets a network namespace of its own.
"""

import json
import sys
from pathlib import Path

from tests.bench import followers
from tests.failover import hosts
from tests.lib.clusters import Cluster
from tests.lib.servers import Server


def main() -> None:
    directory, keys, seconds = Path(sys.argv[1]), json.loads(sys.argv[2]), float(sys.argv[3])
    hosts.create_bridge()
    places = [hosts.Host() for _ in range(3)]
    with Cluster(directory, keys=keys, brokers=0, controllers=len(places), ip=hosts.BRIDGE_IP) as group:
        for member, host in zip(group.controllers, places, strict=True):  # Each broker is a member of the quorum.
            member.ip, member.address = host.ip, f"{host.ip}:{member.port}"
        group.peers = ";".join(f"n{number}-{member.address}" for number, member in enumerate(group.controllers))
        host_of = {group.add_broker(ip=host.ip): host for host in places}
        for broker, host in host_of.items():
            broker.program = [*host.prefix, *broker.program]

        def cut(master: Server, follower: Server) -> None:
            host_of[master].drop_packets_to(host_of[follower])
            host_of[follower].drop_packets_to(host_of[master])

        print(json.dumps(followers.lost(group.start(), cut, seconds)))


if __name__ == "__main__":
    main()
