#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../../.." && pwd)" exec python3 "$0" "$@"'
"""Follows "If Castor fails" and "End the trial" of docs/migrate/move.md under load: failures.py [FAILURE...]."""

import argparse
import contextlib
import shlex
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from tests.clients.migration.apache import ROOT
from tests.clients.migration.move import Origin, Trip
from tests.lib import CASTOR, frames, manual
from tests.lib.checks import check, expect, until, wait
from tests.lib.clusters import CLUSTER_NAME
from tests.lib.hosts import Host
from tests.lib.mqadmin import MQAdmin
from tests.lib.processes import Process, execute
from tests.lib.suites import Suite, exit_on_sigterm

PAGE = "migrate/move.md"
FLOOR, AIM = 15, 3  # Seconds from the command until only the healthy side has writable queues.
FAILURES = ("down", "hanging", "short_of_replicas", "full", "by_hand", "apache_hanging", "apache_down",
            "name_server_hanging", "closed_queues")


class Failures(Trip):
    def begin(self) -> None:
        """Adds a second name server, which only the brokers and the tools use."""
        self.second = self.add("namesrv1", "namesrv", {}).start()
        self.variables["APACHE"] += f";{self.second.address}"
        self.keys = {**self.keys, "namesrvAddr": self.variables["APACHE"]}
        super().begin()

    def writers(self) -> set[tuple[str, ...]]:
        """Returns the distinct lists of the topics' writable broker groups."""
        return {tuple(sorted(name for name, perm in self.route(a.topic).items() if perm & 2))
                for a in self.applications}

    def status(self) -> str:
        done = execute(CASTOR, "status", env=self.variables)
        return done.stdout + done.stderr

    def await_progress(self) -> None:
        for application in self.applications:
            application.await_progress()

    def leave(self, line: str, to: list[str]) -> None:
        began = time.monotonic()
        folder = Path(tempfile.mkdtemp(prefix="leave-", dir=self.directory))
        with Process(folder, "sh", "-c", f"exec {line.strip()} -yes -no-hold", env=self.variables).launch() as command:
            wait(command.log, lambda: self.writers() == {tuple(to)}, 60)
            took = time.monotonic() - began
            check(command.process.wait(60) == 0 and "until it recovers" in command.log(), command.log())
            print(f"#   {command.log().splitlines()[0]}")
        self.await_progress()
        print(f"#   the route after {took:.1f} s (floor {FLOOR} s, aim {AIM} s), "
              f"all applications after {time.monotonic() - began:.0f} s", flush=True)
        self.missed += [f"a way back of {took:.0f} s"] * (took > FLOOR)

    def go_back(self) -> None:
        self.leave(manual.blocks(PAGE, "If Castor fails")[0], self.names)

    def repeat(self) -> str:
        return self.sh(manual.blocks(PAGE, "If Castor fails")[0].strip() + " -yes")

    @contextlib.contextmanager
    def on_castor(self) -> Iterator[str]:
        """Yields what the move there has printed. Afterwards Castor must return without taking the sends."""
        said = self.sh(self.commands("Move a topic")[1])
        self.await_progress()
        yield said

        def has_finished() -> bool:
            expect(self.writers(), {tuple(self.names)}, "the writable groups")
            return not any(self.has_key("CASTOR_CLOSING", f"{a.topic}@castor-a") for a in self.applications)

        wait("the closing of Castor's queues", has_finished, 120, 0.02)
        self.castor("status", "-wait", "2m")
        has_finished()

    def has_key(self, namespace: str, key: str) -> bool:
        get_kv_config = 101
        return self.namesrv.call(get_kv_config, namespace=namespace, key=key).ok

    @contextlib.contextmanager
    def killed(self, *hosts: Host) -> Iterator[None]:
        for host in hosts:
            host.close()
        yield
        for host in hosts:
            host.launch()

    def down(self) -> None:
        with self.on_castor(), self.killed(*self.hosts.values()):
            wait(self.status, lambda: "no queue takes the sends of ShopOrders" in self.status())
            self.go_back()

    def hanging(self) -> None:
        with self.on_castor():
            for host in self.hosts.values():
                host.signal_all(signal.SIGSTOP)
            self.go_back()
            for host in self.hosts.values():
                host.signal_all(signal.SIGCONT)

    def name_server_hanging(self) -> None:
        with self.on_castor(), self.killed(*self.hosts.values()):
            self.second.send_signal(signal.SIGSTOP)
            self.go_back()
            self.second.send_signal(signal.SIGCONT)
            # A broker whose registration has timed out closes its connection, and registers again within 30 s.
            until("the repetition", self.repeat, 60, 2)

    def closed_queues(self) -> None:
        """A consumer group that only Castor knows starts at the end of the queues that the way back has opened."""
        def create_late_group(cluster: str) -> None:
            self.admin("updateSubGroup", "-c", cluster, "-g", "ShopLate")
            self.castor("consumer", "reset", "ShopLate", "-t", "ShopPlain", "-to", "latest", "-cluster", cluster,
                        "-force", "-yes")

        with self.on_castor():
            self.admin("updateTopic", "-c", CLUSTER_NAME, "-t", "ShopPlain", "-p", 0, "--keep")
            create_late_group("Castor")
            with self.killed(*self.hosts.values()):
                began = time.monotonic()
                self.go_back()
                skipped = [send.body for send in self.applications[0].acknowledged(began)]
                create_late_group(CLUSTER_NAME)
                self.driver("latest", "ShopPlain", "ShopLate")
                wait("the late consumer", lambda: self.driver.bodies["ShopLate"], 120)
                check(skipped[0] not in self.driver.bodies["ShopLate"], "the late consumer has skipped nothing")
            wait(self.status, lambda: "may skip messages" in self.status(), 120)
            until("the rewinding", lambda: "may have skipped" in self.repeat(), pause=2)
            self.driver.received("ShopLate", *skipped, seconds=120)

    def short_of_replicas(self) -> None:
        with self.on_castor():
            master = self.masters("Castor")["castor-a"].split(":")[0]
            with self.killed(*(host for ip, host in self.hosts.items() if ip != master)):
                self.go_back()

    def full(self) -> None:
        with self.on_castor():
            limit = "updateBrokerConfig", "-c", "Castor", "-a", "true", "-k", "diskSpaceWarningLevelRatio", "-v"
            self.admin(*limit, 1)
            wait("a refused send", lambda: self.applications[0].sends[-1].error)
            self.go_back()
            self.admin(*limit, 100)

    def run_with_apaches_tool(self, said: str) -> None:
        self.super_user = ROOT
        tool = MQAdmin(self)
        for line in said.splitlines():
            if line.startswith("  mqadmin "):
                tool(*shlex.split(line)[1:]).ok()
        tool.driver.close()

    def by_hand(self) -> None:
        with self.on_castor() as said, self.killed(*self.hosts.values()):
            self.run_with_apaches_tool(said)
            self.await_progress()

    @contextlib.contextmanager
    def without_apache(self) -> Iterator[None]:
        """Moves the topics to Castor, where they must have been before. The block brings Apache's brokers back."""
        there = self.commands("Move a topic")[1]
        self.leave(there, ["castor-a"])
        yield
        wait("Apache's hidden queues", lambda: all(
            self.route(a.topic) == dict.fromkeys(self.names, 4) | {"castor-a": 6} for a in self.applications))
        check("broker-a has not closed its queues" in self.status(), "status hides the open queues")
        self.sh(there)
        self.castor("status", "-wait", "2m")
        # After a hang, Apache's broker lists a member for each dead connection for 120 s. Their queues are not
        # consumed meanwhile, so the move refuses to pause the sends.
        until("the way back", lambda: self.sh(self.commands("Go back")[0]), 180, 2)

    def apache_hanging(self) -> None:
        for broker in self.brokers:
            broker.send_signal(signal.SIGSTOP)
        with self.without_apache():
            for broker in self.brokers:
                broker.send_signal(signal.SIGCONT)

    def apache_down(self) -> None:
        for broker in self.brokers:
            broker.end()
        with self.without_apache():
            for broker in self.brokers:
                broker.start()

    def end_trial(self) -> None:
        back, left, letters, settings = (block.replace("billing", "ShopOrders")
                                         for block in manual.blocks(PAGE, "End the trial"))
        self.admin("updateTopic", "-c", "Castor", "-t", "%DLQ%ShopOrders", "-r", 1, "-w", 1)
        until("a dead letter", lambda: self.admin("sendMessage", "-t", "%DLQ%ShopOrders", "-p", "given up"))
        self.sh(back)
        said = execute("sh", "-c", left, env=self.variables)
        check(said.returncode and "dead letters: 1" in said.stdout and "ShopOffline" in said.stdout, said)
        self.driver("latest", "ShopPlain", "ShopOffline")
        self.sh(letters)
        check("given up" in (self.directory / "ShopOrders.jsonl").read_text(), "the dead letter is not saved")
        until("an empty Castor", lambda: self.run_with_apaches_tool(self.sh(left)), 120, 2)
        for host in self.hosts.values():
            host.close()
        self.variables["OLD"] = self.brokers[0].address
        self.sh(settings)
        self.await_progress()
        for application in self.applications:
            application.stop()
            expect(self.route(application.topic), dict.fromkeys(self.names, 6), "the route")
            check(not self.has_key("CASTOR_MOVED_TOPICS", application.topic), "a record is left")
        for application in self.applications:
            for group in application.topic, *["ShopOffline"] * (application.topic == "ShopPlain"):
                print(f"#   {application.audit(group, in_order=False)}", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("failures", nargs="*", default=FAILURES, help=f"of {', '.join(FAILURES)}")
    parser.add_argument("--quick", action="store_true", help="give the clients short periods")
    parser.add_argument("--release", default="5.5.1", help="of Apache RocketMQ")
    parser.add_argument("--groups", type=int, choices=(1, 2), default=2, help="Apache's broker groups")
    options = parser.parse_args()
    if unknown := set(options.failures) - set(FAILURES):
        parser.error(f"there is no failure {' or '.join(unknown)}")
    exit_on_sigterm()
    suite = Suite(Path(tempfile.mkdtemp(prefix="move-failures-")), "castor", "")
    brokers: list[frames.Fields] = [{}, {"brokerName": "broker-b"}]
    with Failures(suite.directory, Origin(options.release, brokers[:options.groups], quick=options.quick)) as trip:
        suite.story([trip.begin, trip.join, *(getattr(trip, name) for name in options.failures), trip.end_trial])
        suite.case("floors", expect, trip.missed, [], "the missed floors")
    if not all(suite.results):
        print(f"The logs are in {suite.directory}")
        return 1
    shutil.rmtree(suite.directory)
    return 0


if __name__ == "__main__":
    sys.exit(main())
