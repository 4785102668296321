#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../../.." && pwd)" exec python3 "$0" "$@"'
"""Walks docs/migrate/migration.md under load, from clusters of Apache RocketMQ with access control: run.py [WALK...].

The commands and keys come from the page. What it says in words, such as "stop the master", is done here.
"""

import argparse
import json
import re
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

from tests.clients.migration.apache import BROKER_KEYS, USERS, Apache
from tests.clients.migration.load import PENDING_SECONDS, Application
from tests.clients.migration.page import Page
from tests.lib import CASTOR, frames
from tests.lib.checks import check, expect, until, wait
from tests.lib.processes import execute
from tests.lib.servers import Server, start_all
from tests.lib.suites import Suite, exit_on_sigterm


class Origin(NamedTuple):
    release: str
    role: str  # The master's brokerRole, which is empty in controller mode.


WALKS = {
    "controller": Origin("5.5.1", ""),
    "sync": Origin("4.9.7", "SYNC_MASTER"),
    "async": Origin("5.5.1", "ASYNC_MASTER"),
}
# A busy machine must not cause an election.
PATIENT = {"controllerHeartBeatTimeoutMills": 20_000}
NO_PERMISSION, GET_KV = 16, 101
KV = {"namespace": "Shop", "key": "region"}


class Walk(Apache):
    """One cluster on its way. Each method with a number is that step of the page."""

    def __init__(self, directory: Path, origin: Origin, page: Page) -> None:
        self.origin, self.page, self.fixed = origin, page, bool(origin.role)
        super().__init__(directory, origin.release, {} if self.fixed else PATIENT, 0 if self.fixed else 1)
        self.applications: list[Application] = []
        self.replicas: list[Server] = []  # Castor's.
        self.proxy: Server | None = None
        self.switched = 0.0

    def sh(self, marker: str) -> str:
        """Runs a block of the page, which must succeed."""
        done = self.page.run(marker, self.variables)
        check(done.returncode == 0, f"{done.args[-1]}: {done.stdout}{done.stderr}")
        return done.stdout

    def await_status(self, text: str, count: int = 1) -> None:
        """Waits for words that the page says to wait for."""
        def shown() -> None:
            done = self.page.run("castor status", self.variables)
            check(done.stdout.count(text) >= count, done.stdout + done.stderr)

        until(f"{count} of {text!r}", shown, 120, 1)

    def group_status(self) -> dict[str, Any]:
        groups = json.loads(execute(CASTOR, "admin", "status", "--json", env=self.variables).stdout)["groups"]
        return dict(groups[0]) if groups else {}

    def await_whole_group(self) -> None:
        def whole() -> None:
            group = self.group_status()
            in_sync = {r["addr"] for r in group.get("replicas", []) if r["inSync"] and not r.get("error")}
            check(in_sync == {r.address for r in self.replicas} and group["acceptsSends"], group)

        if self.controllers:
            until("all replicas in sync", whole, 120, 1)
        else:
            until("the slave", lambda: "#InSyncSlaveNum\t1" in self.sh("haStatus"), 120, 1)

    def begin(self) -> None:
        """Starts Apache RocketMQ and the applications."""
        start_all(self.namesrv, *self.controllers)
        roles: list[frames.Fields] = [{"brokerRole": self.origin.role}, {"brokerRole": "SLAVE", "brokerId": 1}]
        start_all(*(self.add_broker(keys=role if self.fixed else {"brokerId": -1}) for role in roles))
        wait("both brokers", lambda: len(route := self.routed()) == 2 and "0" in route, 300)
        self.old = next(broker for broker in self.brokers if broker.address == self.routed()["0"])
        self.variables["JAVA_MASTER"] = self.old.address
        self.admin("updateKvConfig", "-s", KV["namespace"], "-k", KV["key"], "-v", "north")
        self.create_user("Pub,Sub")
        shop = self.shop("remoting", PENDING_SECONDS)
        self.create("ShopOrders")
        self.create("ShopPending")
        pending = ["delay", "commit", "rollback", *([] if self.v4 else ["timer"])]
        self.applications = [Application(shop, "ShopOrders", ["keyed"], "orderly"),
                             Application(shop, "ShopPending", pending, "push")]
        if not self.fixed:
            self.begin_grpc()
        for application in self.applications:
            application.start()

    def begin_grpc(self) -> None:
        self.create("ShopGrpc", "-a", "+message.type=FIFO")
        self.proxy = self.start_proxy()
        self.applications.append(Application(self.grpc("grpc", self.proxy.address), "ShopGrpc", ["fifo"], "push"))

    def create(self, topic: str, *options: str) -> None:
        """Creates a topic, its consumer group and one for the last audit."""
        until(topic, lambda: self.admin("updateTopic", "-b", self.old.address, "-t", topic, "-r", 2, "-w", 2, *options))
        for group in topic, f"{topic}Audit":
            self.admin("updateSubGroup", "-b", self.old.address, "-g", group, "-o", str(bool(options)).lower())
        self.await_route(topic)

    def replace(self, server: Server, how: int = signal.SIGTERM) -> Server:
        """Stops a Java server, and returns Castor's with the same address and keys, which is not started."""
        new = self.add(f"castor-{server.name}", server.kind, {}, "castor")
        new.port, new.address, new.keys = server.port, server.address, dict(server.keys)
        server.end(how)
        return new

    def add_replica(self, number: int, at: Server | None = None) -> Server:
        """Starts a Castor broker with an empty store, at a new address or at that of a stopped broker."""
        role = {"brokerRole": "SLAVE", "brokerId": number} if self.fixed else {}
        keys = self.page.keys("enableJavaReplication") | role | {"watchdogTimeoutMillis": 0}
        if not self.v4:
            keys |= self.page.keys("authLogOnly")
        replica = self.add_broker("castor", keys)
        if at:
            replica.port, replica.address = at.port, at.address
            replica.keys |= {"listenPort": at.port, "haListenPort": at.port + 1}
        self.replicas.append(replica)
        return replica.start()

    def step1_name_servers(self) -> None:
        old = self.namesrv
        self.namesrv = self.replace(old)
        self.variables |= {"OLD_HOME": str(old.directory), "NEW_HOME": str(self.namesrv.directory)}
        self.sh("kvConfig.json")
        self.namesrv.start(**self.page.keys("needWaitForService"))

        def routed() -> bool:
            reply = self.namesrv.call(frames.ROUTE, topic="ShopOrders")
            check(reply.ok or "not ready" in reply.remark, f"a lookup was answered with {reply}")
            return reply.ok

        wait("the first route", routed, 120)
        expect(len(self.routed()), 2, "the number of brokers at the first route")
        expect(self.namesrv.must(GET_KV, **KV).fields["value"], "north", "a value of kvConfig.json")

    def step2_save_users(self) -> None:
        self.spare = self.add("spare", "broker", {**BROKER_KEYS, **USERS, "brokerIP1": self.ip}, "castor")
        self.variables["SPARE"] = self.spare.start(storePathRootDir=self.spare.store).address
        self.sh('-t "$SPARE"')

    def step3_add_replicas(self) -> None:
        for _ in range(1 if self.fixed else 2):
            self.add_replica(2)
        self.await_status("copy of the Java master complete", len(self.replicas))
        if not self.fixed:
            self.await_in_sync(self.brokers)
        for broker in self.brokers:
            if broker.impl == "java" and broker is not self.old:
                broker.end(signal.SIGTERM)

    def step4_make_master_wait(self) -> None:
        if self.fixed:
            self.sh("-k brokerRole")
        else:
            self.variables["CONTROLLER"] = self.controllers[0].address
            self.sh("allAckInSyncStateSet")
            wanted = {broker.address for broker in (self.old, *self.replicas)}
            listed = re.compile(r"^InSyncReplica.*?([\d.]+:\d+)", re.MULTILINE)
            until("the SyncStateSet", lambda: expect(set(listed.findall(self.sh("getSyncStateSet"))), wanted, "it"))

    def master_waits_for_castor(self) -> None:
        """This is no step: a replica is paused, because a quick one would hide that the master does not wait."""
        self.replicas[0].send_signal(signal.SIGSTOP)
        paused = time.monotonic() + 0.2  # The signal takes effect a moment later.
        time.sleep(2)
        acknowledged = [send for application in self.applications for send in application.acknowledged(paused)]
        self.replicas[0].send_signal(signal.SIGCONT)
        expect(acknowledged, [], "the sends that were acknowledged without the replica")

    def step4_switch_master(self) -> None:
        self.switched = time.monotonic()
        self.old.end()
        if self.fixed:
            self.replicas[0].terminate()
            self.replicas[0].start(**self.page.keys("brokerId=0"))
        wait("the new master", lambda: self.routed().get("0", self.old.address) != self.old.address)
        self.variables["MASTER"] = self.routed()["0"]
        if not self.v4:
            self.sh('-f "$SPARE"')
        self.add_replica(1, at=self.old)
        self.await_whole_group()
        if self.fixed:
            self.sh('"$MASTER" -k inSyncReplicas')
            self.await_status("1 of 1 slaves")

    def step5_enforce_rules(self) -> None:
        self.restart_without("authLogOnly")
        self.spare.terminate()

    def step6_controllers(self) -> None:
        if self.fixed:
            self.controllers = [self.add(f"controller{i}", "controller", {}, "castor") for i in range(3)]
            peers = ";".join(f"n{i}-{c.address}" for i, c in enumerate(self.controllers))
            for i, controller in enumerate(self.controllers):
                controller.configure(controllerDLegerGroup="group1", controllerDLegerPeers=peers,
                                     controllerDLegerSelfId=f"n{i}")
            start_all(*self.controllers)
            keys = self.page.keys("enableControllerMode", controllerAddr=self.controller_addresses()) | PATIENT
            for replica in self.replicas:  # The master is the first.
                replica.terminate()
                replica.start(**keys)
                wait("a master", lambda: self.group_status().get("acceptsSends"), pause=0.5)
        else:
            self.controllers = [self.replace(controller) for controller in self.controllers]
            for controller in self.controllers:
                controller.start(**self.page.keys("controllerStorePath", controllerStorePath=controller.store))
        self.await_whole_group()
        wait("elections by reports", lambda: not self.group_status().get("heartbeatElection"), pause=0.5)

    def step7_proxies(self) -> None:
        assert self.proxy
        self.proxy = self.replace(self.proxy, signal.SIGKILL).start(bindAddress=self.ip)

    def step8_finish(self) -> None:
        self.restart_without("enableJavaReplication")
        self.sh("castor status")  # It fails unless the group can take sends and fail over.
        for replica in self.replicas:
            expect(replica.pull("ShopOrders", 0, 1).code, NO_PERMISSION, "the answer to an unsigned pull")

    def restart_without(self, key: str) -> None:
        for replica in self.replicas:
            replica.terminate()
            replica.conf.write_text(re.sub(rf"^{key}=.*\n", "", replica.conf.read_text(), flags=re.MULTILINE))
            replica.start()
            self.await_whole_group()
            self.await_progress()

    def await_progress(self) -> None:
        for application in self.applications:
            application.await_progress()

    def take(self, step: Callable[[], None]) -> None:
        """Takes a step, waits until the applications work again, and prints their outage."""
        began, running = time.monotonic(), list(self.applications)
        try:
            step()
            self.await_progress()
        finally:
            for application in running:
                print(f"#   {application.outage(began)}", flush=True)

    def audit(self) -> None:
        """The running consumers, and new ones that read each topic from its start, get every message."""
        for application in self.applications:
            application.stop()
            application.driver(application.consume, application.topic, f"{application.topic}Audit")
        for application in self.applications:
            if pending := application.pending_at(self.switched):
                print(f"#   pending at the switch: {pending}")
                check(all(pending.values()), "a kind of message was not pending at the switch")
            for group in application.topic, f"{application.topic}Audit":
                print(f"#   {application.audit(group)}", flush=True)
        servers = [self.namesrv, *self.controllers, *self.replicas, *filter(None, [self.proxy])]
        errors = [f"{s.name}: {line}" for s in servers for line in s.log().splitlines() if "\terror\t" in line]
        announced = "the group has no master|sends are refused: start the other"  # See the page's step 6.
        expect([line for line in errors if not re.search(announced, line)], [], "the errors in Castor's logs")

    def walk(self, suite: Suite) -> bool:
        steps = [self.begin, self.step1_name_servers, self.step2_save_users, self.step3_add_replicas,
                 self.step4_make_master_wait, self.master_waits_for_castor, self.step4_switch_master,
                 self.step5_enforce_rules, self.step6_controllers, self.step7_proxies, self.step8_finish]
        skipped = [self.step2_save_users, self.step5_enforce_rules] * self.v4 + [self.step7_proxies] * self.fixed
        return (all(suite.case(step.__name__, self.take, step) for step in steps if step not in skipped)
                and suite.case("audit", self.audit))


def main() -> int:
    """The logs of a walk that fails are kept."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("walks", nargs="*", default=["controller", "sync"], help=f"of {', '.join(WALKS)}")
    names = parser.parse_args().walks
    if unknown := set(names) - set(WALKS):
        parser.error(f"there is no walk {' or '.join(unknown)}")
    exit_on_sigterm()
    page, failed = Page(), []
    for name in names:
        print(f"{name}: from Apache RocketMQ {WALKS[name].release}", flush=True)
        directory = Path(tempfile.mkdtemp(prefix=f"migration-{name}-"))
        with Walk(directory, WALKS[name], page) as walk:
            passed = walk.walk(Suite(directory, "castor", ""))
        if passed:
            shutil.rmtree(directory)
        else:
            failed.append(name)
            print(f"The logs are in {directory}")
    if not failed and {"controller", "sync"} <= set(names):
        check(not page.unused, f"no walk has used these blocks of the page: {page.unused}")
    print(f"failed: {' '.join(failed) or 'none'}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
