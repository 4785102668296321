#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../../.." && pwd)" exec python3 "$0" "$@"'
"""Follows docs/migrate/move.md under load: move.py [TRIP...]. The logs of a trip that fails are kept."""

import argparse
import json
import os
import shutil
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

from tests.clients.migration.apache import Apache
from tests.clients.migration.load import ORDERED, PENDING_SECONDS, Application, longest_gap
from tests.lib import BIN, CASTOR, frames, manual
from tests.lib.checks import check, expect, until, wait
from tests.lib.clusters import ANY_DISK, CLUSTER_NAME, SMALL_SEGMENTS
from tests.lib.hosts import Host
from tests.lib.ports import free_ports
from tests.lib.processes import Process, execute, output
from tests.lib.recommended import HOSTS
from tests.lib.servers import Server, start_all
from tests.lib.suites import Suite, exit_on_sigterm


class Origin(NamedTuple):
    release: str
    brokers: list[frames.Fields]
    dledger: bool = False
    proxy: bool = False
    quick: bool = False  # The clients have short periods, and the trip ends when the topics are back.


PAGE = "migrate/move.md"
PAIR: list[frames.Fields] = [{"brokerRole": "ASYNC_MASTER"}, {"brokerRole": "SLAVE", "brokerId": 1}]
APACHE_DEFAULTS: frames.Fields = {
    "messageDelayLevel": "1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h", "traceTopicEnable": "false",
    "transactionTimeOut": 6000, "transactionCheckInterval": 30_000, "transactionCheckMax": 15,
}
TRIPS = {
    "example": Origin("5.5.1", [APACHE_DEFAULTS]),
    "short": Origin("5.5.1", [{}], quick=True),
    "fixed5": Origin("5.5.1", [*PAIR, {"brokerName": "broker-b"}], proxy=True),
    "fixed4": Origin("4.9.7", [*PAIR, {"brokerName": "broker-b"}]),
    "dledger5": Origin("5.5.1", [{}] * 3, dledger=True),
    "dledger4": Origin("4.9.7", [{}] * 3, dledger=True),
}
MOVE_FLOOR, MOVE_AIM, PAUSE_FLOOR, PAUSE_AIM = 150, 65, 75, 5  # Seconds, with default clients.
QUICK_CLIENT = "-Dperiod=1000", "-Drocketmq.client.rebalance.waitInterval=1000"


class Trip(Apache):
    def __init__(self, directory: Path, origin: Origin) -> None:
        self.origin, self.pending = origin, 8 if origin.quick else PENDING_SECONDS
        keys = {"messageDelayLevel": " ".join([f"{self.pending}s"] * 18), "traceTopicEnable": "true",
                "enableDLegerCommitLog": str(origin.dledger).lower(), "mappedFileSizeCommitLog": 16 << 20}
        super().__init__(directory, origin.release, keys, 3 * origin.dledger)
        self.variables |= {"PATH": f"{BIN}:{os.environ['PATH']}", "HOSTS": " ".join(HOSTS),
                           "APACHE": self.namesrv.address}
        self.applications: list[Application] = []
        self.missed: list[str] = []
        self.proxies: list[Server] = []
        self.hosts = {ip: self.enter_context(Host(directory / "cluster" / ip)) for ip in HOSTS}

    def castor(self, *words: object) -> str:
        return output(CASTOR, *words, env=self.variables, seconds=300)

    def sh(self, script: str) -> str:
        return output("sh", "-euc", script, env=self.variables, cwd=self.directory, seconds=600)

    def route(self, topic: str) -> dict[str, int]:
        """Returns the permission of each broker group."""
        queues = self.namesrv.call(frames.ROUTE, topic=topic).json().get("queueDatas", [])
        return {q["brokerName"]: q["perm"] for q in queues}

    def masters(self, cluster: str) -> dict[str, str]:
        groups = self.namesrv.call(frames.ROUTE, topic=cluster).json().get("brokerDatas", [])
        return {g["brokerName"]: g["brokerAddrs"]["0"] for g in groups if "0" in g["brokerAddrs"]}

    def begin(self) -> None:
        self.namesrv.start()
        start_all(*(self.add_broker(keys=keys) for keys in self.origin.brokers))
        self.names = sorted({str(broker.keys["brokerName"]) for broker in self.brokers})
        wait("Apache's masters", lambda: sorted(self.masters(CLUSTER_NAME)) == self.names, 300)
        self.create_user("Pub,Sub,Get", "Topic:RMQ_SYS_TRANS_HALF_TOPIC")  # Apache needs it for the answer to a check.
        self.driver = self.shop("shop", self.pending, *QUICK_CLIENT * self.origin.quick)
        pending = ["delay", "commit", "rollback", *["timer"] * (not self.v4)]
        self.add_application(Application(self.driver, "ShopPlain", ["send"], "push"))
        self.add_application(Application(self.driver, "ShopOrders", ["keyed"], "orderly"))
        self.add_application(Application(self.driver, "ShopPending", pending, "push", self.pending))
        if self.origin.proxy:
            self.proxies = [self.start_proxy()]
            grpc = self.grpc("grpc", self.proxies[0].address)
            self.add_application(Application(grpc, "ShopGrpc", ["send"], "push"), "NORMAL")
            self.add_application(Application(grpc, "ShopFifo", ["fifo"], "push"), "FIFO")
        # One group is offline throughout, and another keeps its own offsets. Both start at the last offset.
        self.admin("updateSubGroup", "-c", CLUSTER_NAME, "-g", "ShopOffline")
        for broker in self.brokers:
            broker.user = self.variables["ROCKETMQ_ACCESS_KEY"], self.variables["ROCKETMQ_SECRET_KEY"]
            for queue in range(2 * (broker.address in self.masters(CLUSTER_NAME).values())):
                broker.must(frames.COMMIT_OFFSET, consumerGroup="ShopOffline", topic="ShopPlain", queueId=queue,
                            commitOffset=0)
        self.driver("broadcast", "ShopPlain", "ShopBroadcast")
        until("the broadcast's queues", lambda: self.driver("send", "ShopPlain", "send-0") is not None
              and len(self.driver.bodies["ShopBroadcast"]) > 8, pause=0.2)
        for application in self.applications:
            application.start()

    def add_application(self, application: Application, kind: str = "") -> None:
        topic, typed = application.topic, ["-a", f"+message.type={kind}"] * bool(kind)
        until(topic, lambda: self.admin("updateTopic", "-c", CLUSTER_NAME, "-t", topic, "-r", 2, "-w", 2, *typed))
        self.admin("updateSubGroup", "-c", CLUSTER_NAME, "-g", topic, "-o", str(kind == "FIFO").lower())
        wait(f"the route of {topic}", lambda: sorted(self.route(topic)) == self.names)
        self.applications.append(application)

    def install(self) -> str:
        """Starts the hosts, and returns what castor init has said."""
        _, names, port, _, self.grpc_port, controller, metrics = free_ports(7)
        keys = {"dataDir": "data", "console.listen": "off", "namesrv.listenPort": names, "broker.listenPort": port,
                "grpcServerPort": self.grpc_port, "controllerPort": controller, "metricsPromExporterPort": metrics,
                "controllerHeartBeatTimeoutMills": 3000, **ANY_DISK, **SMALL_SEGMENTS}
        init = manual.blocks(PAGE, "Join the cluster")[0].strip()
        said = self.sh(init + "".join(f" -set {key}={value}" for key, value in keys.items()) + " 2>&1")
        check("Clients may use plain text" in said, said)
        del self.variables["NAMESRV_ADDR"]
        self.variables |= {"CASTOR_PROFILE": str(self.directory / "cluster/profile"),
                           "OWN": ";".join(f"{ip}:{names}" for ip in HOSTS)}
        for host in self.hosts.values():
            host.launch()
        self.castor("status", "-wait", "2m")
        return said

    def join(self) -> None:
        self.install()
        self.admin("updateTopic", "-c", CLUSTER_NAME, "-t", "ShopScripted")
        for topic in "TBW102", "RMQ_SYS_TRACE_TOPIC", "ShopScripted":
            expect(sorted(self.route(topic)), self.names, f"the route of {topic}")
        for application in self.applications:
            application.await_progress()
        expect(json.loads(self.castor("topic", "list", "-json")), [], "Castor's topics")
        for host in self.hosts.values():
            check("broker-a" not in host.log(), f"{host.name} has called Apache's brokers")
        check("covers only the cluster Castor" in execute(CASTOR, "consumer", "list", env=self.variables).stderr,
              "a command hides Apache's cluster")
        for verb in "create", "delete":
            said = execute(CASTOR, "topic", verb, "ShopPlain", env=self.variables).stderr
            check("has queues in the cluster" in said, said)
        if len(self.names) > 1:
            self.admin("updateNamesrvConfig", "-k", "orderMessageEnable", "-v", "true")

    def commands(self, heading: str) -> list[str]:
        """Returns the lines of the page, for all topics."""
        block = "".join(manual.blocks(PAGE, heading))
        topics = " ".join(a.topic for a in self.applications) + " -route-wait 4s" * self.origin.quick
        return block.replace("Orders", topics).replace("broker-a", ",".join(self.names)).splitlines()

    def settle(self, began: float, writers: list[str], measured: bool) -> None:
        took = time.monotonic() - began
        print(f"#   until the writes had moved: {took:.0f} s (floor {MOVE_FLOOR} s, aim {MOVE_AIM} s)")
        for application in self.applications:
            wanted = {name: 6 if name in writers else 4 for name in [*self.names, "castor-a"]}
            expect(self.route(application.topic), wanted, f"the route of {application.topic}")
            application.await_progress()
        for application in self.applications:
            print(f"#   {application.outage(began)}", flush=True)
            if application.verbs[0] in ORDERED:
                pause = longest_gap(began, [send.ended for send in application.acknowledged()])
                print(f"#   its pause: {pause:.0f} s (floor {PAUSE_FLOOR} s, aim {PAUSE_AIM} s)", flush=True)
                self.missed += [f"a pause of {pause:.0f} s"] * (measured and pause > PAUSE_FLOOR)
            else:
                expect([s for s in application.sends if s.error and s.began >= began], [], "the failed sends")
        self.missed += [f"a move of {took:.0f} s"] * (measured and took > MOVE_FLOOR)

    def move(self) -> None:
        dry_run, command = self.commands("Move a topic")
        plan = self.sh(dry_run)
        (self.directory / "plan").write_text(plan)
        for words in "ShopWriters", "broadcasting", "the orderly consumer group", 'user "shop-user"', "1 of JAVA":
            check(words in plan, f"the plan lacks {words}: {plan}")
        began = time.monotonic()
        self.sh(command)
        self.settle(began, ["castor-a"], not self.origin.quick)
        shown = self.sh(manual.blocks(PAGE, "Check the move")[0].replace("Orders", "ShopPlain"))
        (self.directory / "shown").write_text(shown)
        check("Left on broker-a" in shown and " of ShopOffline" in shown and "Unknown" in shown, shown)

    def go_back_through_faults(self) -> None:
        """Kills the command during its hold, and Castor's master during that of the next."""
        began = time.monotonic()
        for name in "killed", "repeated":
            command = self.enter_context(Process(
                self.directory / name, "sh", "-c", "exec " + self.commands("Go back")[0], env=self.variables)).launch()
            command.wait("the hold", lambda: "Sends are held" in command.log(), 200)
            if name == "killed":
                command.end()
        master = self.hosts[self.masters("Castor")["castor-a"].split(":")[0]]
        master.end()
        check(command.process.wait(400) == 0, command.log())
        master.launch()
        self.settle(began, self.names, False)

    def audit(self) -> None:
        for application in self.applications:
            application.stop()
        self.driver("latest", "ShopPlain", "ShopOffline")
        for application in self.applications:
            for group in application.topic, *["ShopOffline", "ShopBroadcast"] * (application.topic == "ShopPlain"):
                print(f"#   {application.audit(group)}", flush=True)

    def remove_apache(self) -> None:
        self.sh(self.commands("Move a topic")[1])
        for address in self.masters(CLUSTER_NAME).values():
            self.variables["OLD"] = address
            self.sh(manual.blocks(PAGE, "Close the old queues")[0].replace("Orders", "ShopPlain"))
        expect(self.route("ShopPlain"), dict.fromkeys(self.names, 0) | {"castor-a": 6}, "the route")
        grpc = self.grpc("last-grpc", f"{HOSTS[0]}:{self.grpc_port}")
        grpc("push", "ShopPlain", "ShopMoved")
        until("gRPC at Castor's proxy", lambda: grpc("send", "ShopPlain", "proxy") is not None
              and "proxy" in grpc.bodies["ShopMoved"], pause=1)
        for server in *self.proxies, *self.brokers:
            server.end()
        both, own = manual.blocks(PAGE, "Remove Apache's servers")
        self.reinstall(both)
        until("a send", lambda: self.driver("send", "ShopPlain", "without brokers"))
        self.driver.received("ShopPlain", "without brokers", seconds=120)
        self.driver.close()
        self.namesrv.end()
        self.reinstall(own)
        shop = self.shop("last", self.pending, namesrv=self.variables["OWN"])
        shop("push", "ShopPlain", "ShopPlain")
        shop("send", "ShopPlain", "remoting")
        shop("send", "ShopAutomatic", "created")
        until("a send by gRPC", lambda: grpc("send", "ShopPlain", "gRPC"))
        shop.received("ShopPlain", "remoting", "gRPC")

    def reinstall(self, block: str) -> None:
        self.sh(block)
        for host in self.hosts.values():
            starts = host.log().count("is ready")
            host.terminate()
            host.launch().wait("the readiness", lambda: host.log().count("is ready") > starts)

    def take(self, suite: Suite) -> None:
        steps = [self.begin, self.join, self.move, self.go_back_through_faults, self.audit]
        suite.story(steps + [self.remove_apache] * (len(self.origin.brokers) > 1 and not self.origin.dledger))
        suite.case("floors", expect, self.missed, [], "the missed floors")


class Example(Trip):
    """The worked example of the page: one plain topic, with one producer and the consumer group billing."""

    def begin(self) -> None:
        self.namesrv.start()
        self.add_broker(keys=self.origin.brokers[0]).start()
        self.names = ["broker-a"]
        wait("Apache's master", lambda: self.masters(CLUSTER_NAME), 300)
        self.create_user("Pub,Sub", "Topic:Orders", "Group:billing")
        until("the topic", lambda: self.admin("updateTopic", "-c", CLUSTER_NAME, "-t", "Orders"))
        self.admin("updateSubGroup", "-c", CLUSTER_NAME, "-g", "billing")
        wait("the route", lambda: self.route("Orders"))
        self.driver = self.shop("shop", self.pending)
        self.applications = [Application(self.driver, "Orders", ["send"], "push")]
        self.applications[0].start("billing")
        self.applications[0].await_progress()

    def follow(self) -> None:
        manual.compare(PAGE, "Join the cluster", [self.install(), ""])  # Its second block needs hosts with systemd.
        plan, moved = self.outputs("Move a topic")
        manual.compare(PAGE, "Move a topic", [plan, moved.removeprefix(plan.removesuffix("This was a dry run.\n"))])
        until("the last commit", lambda: manual.compare(PAGE, "Check the move", self.outputs("Check the move")), 20, 2)

    def outputs(self, heading: str) -> list[str]:
        return [self.sh("exec 2>&1\n" + block) for block in manual.blocks(PAGE, heading)]

    def audit(self) -> None:
        (application,) = self.applications
        application.stop()
        expect([send for send in application.sends if send.error], [], "the failed sends")
        print(f"#   {application.audit('billing')}", flush=True)

    def take(self, suite: Suite) -> None:
        suite.story([self.begin, self.follow, self.audit])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("trips", nargs="*", default=list(TRIPS), help=f"of {', '.join(TRIPS)}")
    names = parser.parse_args().trips
    if unknown := set(names) - set(TRIPS):
        parser.error(f"there is no trip {' or '.join(unknown)}")
    exit_on_sigterm()
    failed = []
    for name in names:
        print(f"{name}: from Apache RocketMQ {TRIPS[name].release}", flush=True)
        suite = Suite(Path(tempfile.mkdtemp(prefix=f"move-{name}-")), "castor", "")
        with (Example if name == "example" else Trip)(suite.directory, TRIPS[name]) as trip:
            trip.take(suite)
        if all(suite.results):
            shutil.rmtree(suite.directory)
        else:
            failed.append(name)
            print(f"The logs are in {suite.directory}")
    print(f"failed: {' '.join(failed) or 'none'}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
