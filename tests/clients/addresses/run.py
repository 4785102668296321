#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../../.." && pwd)" exec python3 "$0" "$@"'
"""Official clients on both sides of NAT use one group of three replicas, through two failovers.

Needs bin/castor, Go, Java 17, Maven, HAProxy, iproute2, nftables and user namespaces.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.clients.addresses.networks import CLIENT_IP, PUBLIC_IP, Published
from tests.clients.failover import hosts
from tests.lib import BIN, CASTOR, REPOSITORY, builds, frames
from tests.lib.checks import check, expect, until, wait
from tests.lib.drivers import Driver
from tests.lib.processes import Process, execute, output
from tests.lib.servers import Server
from tests.lib.suites import Suite, exit_on_sigterm

TOPIC = "Orders"
HERE = Path(__file__).resolve().parent


def programs(directory: Path) -> dict[str, list[str]]:
    """Builds the clients. The first call may need the network, so one precedes unshare."""
    java, *arguments = builds.java(directory, "Client", HERE / "Client.java")
    builds.jars(builds.SERVER)
    return {"java": [java, "-XX:-UsePerfData", *arguments], "go": [str(builds.go(builds.GO_CLIENT / "addresses"))],
            "python": builds.python()}


class World(Published):
    """The cluster and its clients. Each remoting client has a consumer group of its own name."""

    def start_clients(self) -> None:
        self.programs = programs(self.directory)
        self.inside = self.client("inside", *self.programs["java"], self.inside_list)
        self.java = self.client("java", *self.outside, *self.programs["java"], self.outside_list)
        self.go = self.client("go", *self.outside, *self.programs["go"], self.outside_list)
        self.clients = [self.inside, self.java, self.go]
        for client in self.clients:
            until("a consumer", lambda: client("push", TOPIC, client.name))

    def client(self, name: str, *command: object) -> Driver:
        return self.enter_context(Driver(self.directory / name, *command))

    def exchange(self, label: str) -> None:
        """Every client sends, and receives what all have sent."""
        bodies = [f"{label}-{client.name}-{i}" for client in self.clients for i in range(8)]
        for i, body in enumerate(bodies):
            until(f"the send of {body}", lambda: self.clients[i // 8]("send", TOPIC, body))
        for client in self.clients:
            self.await_bodies(client, *bodies)

    def await_bodies(self, client: Driver, *bodies: str) -> None:
        client.wait(str(bodies), lambda: set(bodies) <= {body for body, _ in client.deliveries(client.name)}, 120)

    def admin(self, *words: object, outside: bool = True) -> subprocess.CompletedProcess[str]:
        prefix, name_servers = (self.outside, self.outside_list) if outside else ([], self.inside_list)
        return execute(*prefix, BIN / "mqadmin", *words, "-n", name_servers)

    def outside_route(self) -> dict[str, str]:
        route = frames.relaxed_json(self.admin("topicRoute", "-t", TOPIC).stdout or "{}")
        return dict(route["brokerDatas"][0]["brokerAddrs"]) if route else {}

    def update(self, broker: Server, key: str, value: str) -> None:
        broker.must(frames.UPDATE_CONFIG, f"{key}={value}".encode())


def only_published_ports_are_reachable(w: World) -> None:
    for server in *w.name_servers, *w.brokers:
        connect = f"import socket; socket.create_connection(('{server.ip}', {server.port}), 5)"
        check("unreachable" in execute(*w.outside, sys.executable, "-c", connect).stderr, f"{server.name} is reachable")
    expect(set(w.outside_route().values()), set(map(w.outside_address, w.brokers)), "the route outside")
    expect(set(w.routed().values()), {broker.address for broker in w.brokers}, "the addresses inside")


def clients_of_both_networks_exchange_messages(w: World) -> None:
    w.start_clients()
    w.exchange("first")
    for key in "abcd":
        expect(w.java("keyed", TOPIC, key), w.inside("keyed", TOPIC, key), "the queue of a key")


def retries_checks_and_the_vip_channel_work_outside(w: World) -> None:
    w.java("send", TOPIC, "again")
    w.java("transaction", TOPIC, "checked")
    until("a send to the fast port", lambda: w.java("vip", TOPIC, "vip"))
    w.await_bodies(w.java, "again", "checked", "vip")


def messages_are_found_by_id(w: World) -> None:
    unique_id, offset_id = w.java("send", TOPIC, "wanted").split()
    until("the unique id", lambda: expect(w.java("view", TOPIC, unique_id), "wanted", "the body"))
    expect(w.inside("view", TOPIC, offset_id), "wanted", "the body")
    check(not w.java.attempt("view", TOPIC, offset_id)[0], "the manual says that an offset id fails outside")
    found = w.admin("queryMsgById", "-t", TOPIC, "-i", offset_id)
    check(found.returncode == 0 and unique_id in found.stdout, found)


def tools_work_outside_or_say_why_not(w: World) -> None:
    apache = output(*w.outside, *builds.java(w.directory, builds.MQADMIN), "clusterList", "-n", w.outside_list)
    for listing in apache, w.admin("clusterList").stdout:
        expect(set(re.findall(r"[\d.]+:\d+", listing)), set(map(w.outside_address, w.brokers)), listing)
    blind = w.admin("status")
    check(blind.returncode == 1 and "gives no addresses of controllers" in blind.stderr, blind)
    controllers = ";".join(w.publish(9900 + i, controller.address) for i, controller in enumerate(w.controllers))
    status = w.admin("status", "-a", controllers)
    check(status.returncode == 0 and "absent" not in status.stdout and "10.77." not in status.stdout, status)
    refused = execute(*w.outside, CASTOR, "group", "add", "broker-b", "-n", w.outside_list)
    check(refused.returncode != 0 and "named listener" in refused.stderr, refused)


def grpc_works_through_a_proxy_on_either_side(w: World) -> None:
    inner = w.add_proxy({}, name="inner").start()
    outer = w.add("outer", "proxy", {"namesrvAddr": w.outside_list}, ip=CLIENT_IP)
    outer.program = [*w.outside, *outer.program]
    for proxy, endpoint in (inner, w.publish(8081, inner.address)), (outer.start(), outer.address):
        with proxy, w.client(f"grpc-{proxy.name}", *w.outside, *w.programs["python"], endpoint, 10) as client:
            until("a send", lambda: client("send", TOPIC, f"through-{proxy.name}"))
            client("simple", TOPIC, proxy.name)
            client("send", TOPIC, f"for-{proxy.name}")
            client.received(proxy.name, f"for-{proxy.name}")


def a_missing_name_is_reported_and_moves_no_key(w: World) -> None:
    master, queue = w.master(), w.java("keyed", TOPIC, "a")
    queues = w.java("queues", TOPIC, "")
    w.update(master, "namedAddresses", "")
    until("the error", lambda: w.java.refused("RemotingConnectException", "fresh", TOPIC, "a"))
    logs = list(w.directory.glob("logs/rocketmqlogs/*.log"))
    wait("the name in the client's log", lambda: any("no-outside-address.invalid" in f.read_text() for f in logs), 10)
    expect(w.java("queues", TOPIC, ""), queues, "the queues")
    for report in w.admin("status", outside=False), execute(CASTOR, "doctor", "-b", master.address):
        check(report.returncode == 1 and "namedAddresses lacks" in report.stdout + report.stderr, report)
    check("add their names to namedAddresses" in master.log(), "the broker has not warned")
    w.update(master, "namedAddresses", f"outside={w.outside_address(master)}")
    until("a send", lambda: expect(w.java("fresh", TOPIC, "a"), queue, "the queue of a key"))


def clients_ride_through_a_killed_master(w: World) -> None:
    queue = w.java("keyed", TOPIC, "a")
    master = w.kill_master()
    w.exchange("killed")  # The clients still have the old route, so the port keeper relays them.
    wait("the new master outside", lambda: w.outside_route().get("0") == w.outside_address(master))
    until("a send", lambda: expect(w.java("fresh", TOPIC, "a"), queue, "the queue of a key"))
    w.heal()


def a_named_group_address_survives_a_lost_host(w: World) -> None:
    address, master = f"{PUBLIC_IP}:10941", w.master()
    env = {f"REPLICA_{i}": broker.address for i, broker in enumerate([master, *w.followers()], 1)}
    w.enter_context(Process(w.directory / "haproxy", "haproxy", "-db", "-f", REPOSITORY / "conf/ha/haproxy.cfg",
                            env={**os.environ, **env, "GROUP_ADDRESS": address})).launch()
    for broker in w.brokers:
        w.update(broker, "namedGroupAddresses", f"outside={address}")
    wait("the group address", lambda: w.outside_route().get("0") == address)
    with w.client("balanced", *w.outside, *w.programs["java"], w.outside_list) as client:
        until("a send", lambda: client("send", TOPIC, "before"))
        w.hosts[master].drop_packets()
        w.successor(master)
        until("a send", lambda: client("send", TOPIC, "after"))
    expect(w.outside_route().get("0"), address, "id 0 outside")
    w.await_bodies(w.java, "before", "after")


def apaches_name_server_ignores_the_names(w: World) -> None:
    apache, master = w.add("apache", "namesrv", {}, "java").start(), w.master()
    w.update(master, "namesrvAddr", f"{w.inside_list};{apache.address}")
    master.wait("a warning", lambda: "ignores named addresses" in master.log())
    route = apache.must(frames.ROUTE, topic=TOPIC).json()
    expect(route["brokerDatas"][0]["brokerAddrs"], {"0": master.address}, json.dumps(route))


CASES = [
    only_published_ports_are_reachable, clients_of_both_networks_exchange_messages,
    retries_checks_and_the_vip_channel_work_outside, messages_are_found_by_id, tools_work_outside_or_say_why_not,
    grpc_works_through_a_proxy_on_either_side, a_missing_name_is_reported_and_moves_no_key,
    clients_ride_through_a_killed_master, a_named_group_address_survives_a_lost_host,
    apaches_name_server_ignores_the_names,
]


def main() -> int:
    """Builds the clients, and runs itself again in namespaces, with a directory as its argument."""
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    if len(sys.argv) == 1:
        if reason := hosts.unavailable() or ("" if shutil.which("nft") else "nft is not installed"):
            sys.exit(reason)
        directory = Path(tempfile.mkdtemp(prefix="castor-addresses-"))
        programs(directory)
        os.execvp("unshare", [*hosts.UNSHARE, sys.executable, sys.argv[0], str(directory)])
    check(os.getpid() == 1, "this test takes no arguments")  # It must not change the machine's own network.
    exit_on_sigterm()
    hosts.create_bridge()
    with Suite(Path(sys.argv[1]), "castor", "") as suite, World(suite.directory).start() as world:
        world.create_topic(TOPIC, 4, "+message.type=NORMAL")
        suite.story(CASES, world)
    if not all(suite.results):
        print(f"the logs are in {suite.directory}")
        return 1
    shutil.rmtree(suite.directory)
    return 0


if __name__ == "__main__":
    sys.exit(main())
