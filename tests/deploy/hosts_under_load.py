"""Takes a cluster of hosts through mishaps and planned work under official clients, and prints their gaps."""

import itertools
import re
import time
from collections.abc import Iterator
from contextlib import contextmanager

from tests.deploy.operator_site import ADDRESS, HERE, SITE, SiteTest
from tests.deploy.support import recipe
from tests.lib import REPOSITORY, builds, manual
from tests.lib.checks import eventually, wait
from tests.lib.drivers import Driver

CALM_SECONDS = 8  # Of steady traffic after each step. It exceeds the floors.
# The longest gaps of the remoting client when the master's host is lost, in seconds: floor and aim.
TARGETS = {"acked": (4, 1.5), "received": (6, 2.5)}
# It prints the ids of all processes of the first hosts.
STARTS = "for host in mq0 mq1 mq2; do ssh $host pgrep -u castor; done"


class HostsUnderLoadTest(SiteTest):
    def test_no_message_is_missed(self) -> None:
        self.open_cluster("mq3")
        self.start_clients()
        with self.step("drains and restarts", may_fail=False):
            self.assertEqual(self.follow("Restarting a host").count("is in service again"), 3)
        with self.step("restarts without a drain", may_fail=False):
            for name in ("mq0", "mq1", "mq2"):
                self.operate(f"ssh {name} sudo systemctl restart castor")
                self.expect("castor status", "all 3 replicas")
        self.gather_on("mq1")
        with self.step("a partition of the master's host"), self.partitioned("mq1"):
            wait("the address on another host alone", lambda: self.holders() in (["mq0"], ["mq2"]))
            self.expect("echo probe | castor produce orders -n mq0:9876", "^")
        self.gather_on("mq0")
        with self.step("the loss of the master's host", has_targets=True):
            self.lose("mq0")
        with self.step("its replacement"):
            self.follow("Replacing a host")
        self.expect("castor status", "(?s)mq3:9876.*all 3 replicas")
        self.assertNotIn("mq0", self.operate("castor status"))
        self.check_deliveries()
        self.assertEqual(self.missed_floors, [])

    def test_the_cluster_rotates_and_grows(self) -> None:
        page = "deploy/rotation.md"
        self.open_cluster("mq4", "mq5", "mq6")
        begin, finish = manual.blocks(page, "The authority")
        begun = self.operate(begin)
        self.start_clients()  # They read ca.pem only now.
        started = self.operate(STARTS)
        with self.step("a new authority", may_fail=False):
            manual.compare(page, "The authority", [begun, self.operate(finish)])
        with self.step("a new secret, inner password and key"):
            self.compare("The secret, the inner password and the key", page)
        with self.step("a second password", may_fail=False):
            self.operate("echo new-secret | castor user update shop -password-file - -keep-old")
            self.expect("castor user show shop", "last used")
        self.assertEqual(self.operate(STARTS), started)
        with self.step("a further broker group", may_fail=False):
            self.operate(recipe("deploy/hosts.md", "Adding a broker group").rstrip() + " -yes")
        with self.step("the rotations on six hosts"):
            self.assertEqual(self.follow("The secret, the inner password and the key", page).count("All 6 hosts"), 6)
        self.expect("castor status", "all is well")
        self.check_deliveries()
        self.assertEqual(self.missed_floors, [])

    def open_cluster(self, *spare_hosts: str) -> None:
        self.open_site("mq0", "mq1", "mq2", *spare_hosts)
        self.follow("Three hosts")
        self.follow("Connecting an application")
        self.operate("mqadmin updateSubGroup -c DefaultCluster -g shop-grpc")
        self.missed_floors: list[object] = []

    def start_clients(self) -> None:
        page = (REPOSITORY / "docs/develop/connecting.md").read_text()
        options = re.findall(r"-Dtls\.\S+", page.replace("=ca.pem", f"={self.home}/cluster/ca.pem"))
        self.clients: dict[str, Driver] = {}
        for name, artifacts, port in (("Remoting", builds.CLIENT, 9876), ("Grpc", "client-java:5.2.0", 8081)):
            java, *rest = builds.java(self.home / name, name, HERE / f"{name}.java", HERE / "Load.java",
                                      artifacts=artifacts)
            self.clients[name] = Driver(self.home / name, SITE, "desk", java, *options, *rest, f"{ADDRESS}:{port}")
            self.addCleanup(self.clients[name].close)
        for client in self.clients.values():
            client("start")
        # A new gRPC consumer begins at the end of each queue.
        wait("the first messages", lambda: all(len(c.bodies["received"]) > 100 for c in self.clients.values()))
        self.ignored = set(self.acked())

    def acked(self) -> list[str]:
        return [body for client in self.clients.values() for body in client.bodies["acked"]]

    def gather_on(self, name: str) -> None:
        """Puts the master and the floating address on one host, which is the worst to lose."""
        self.expect("castor status", "all 3 replicas")
        while name not in self.holders():
            (holder,) = wait("one holder of the address", self.holders)
            others = [other for other in ("mq0", "mq1", "mq2") if other != name]
            self.operate(f"ssh {next(o for o in others if o != holder)} sudo systemctl stop keepalived; "
                         f"ssh {holder} sudo systemctl stop keepalived")
            wait(f"the address on {name}", lambda: name in self.holders())
            self.operate("".join(f"ssh {other} sudo systemctl restart keepalived;" for other in others))
        # The master would follow by itself, but after a pause that the earlier steps have made long.
        self.expect(f"mqadmin electMaster -bn broker-a -b $(castor status | awk '$3 ~ /^{name}:10911/ {{ print $2 }}')"
                    f" || true; castor status", f"master +\\d+ +{name}:")
        time.sleep(CALM_SECONDS)

    @contextmanager
    def partitioned(self, name: str) -> Iterator[None]:
        """Cuts a host off from the others, also for keepalived. The clients still reach all."""
        others = ", ".join(f"10.0.0.2{other[2:]}" for other in self.hosts if other != name)
        self.on(name, f"""nft -f - <<<'table inet cut {{
            chain in {{ type filter hook input priority -1; ip saddr {{ {others} }} drop; }}
            chain out {{ type filter hook output priority -1; ip daddr {{ {others}, 224.0.0.18 }} drop; }}
        }}'""")
        yield
        time.sleep(CALM_SECONDS)
        self.on(name, "nft delete table inet cut")
        self.expect("castor status", "all 3 replicas")
        wait("one holder of the address", lambda: len(self.holders()) == 1)

    @contextmanager
    def step(self, title: str, may_fail: bool = True, has_targets: bool = False) -> Iterator[None]:
        """Prints the failed sends and the longest gaps of each client during a step and until all work again."""
        began = time.monotonic()
        yield
        time.sleep(CALM_SECONDS)
        calm = time.monotonic()
        wait(f"traffic after {title}",
             lambda: all(c.times[e][-1] > calm for c in self.clients.values() for e in TARGETS))
        for name, client in self.clients.items():
            failed = [b for b, at in zip(client.bodies["refused"], client.times["refused"], strict=False) if at > began]
            line = f"{title}, {name}: {len(failed)} failed sends" + ("" if may_fail else " (floor 0)")
            if failed and not may_fail:
                self.missed_floors.append((title, failed[:3]))
            for event in TARGETS:
                times = [began, *(at for at in client.times[event] if at > began)]
                gap = max(later - earlier for earlier, later in itertools.pairwise(times))
                line += f"; {event}: gap {gap:.1f} s"
                if has_targets and name == "Remoting":
                    line += " (floor {} s, aim {} s)".format(*TARGETS[event])
                    if gap > TARGETS[event][0]:
                        self.missed_floors.append((title, event, gap))
            print(line, flush=True)

    def check_deliveries(self) -> None:
        for client in self.clients.values():
            client("stop")
        acked = set(self.acked()) - self.ignored

        def missed() -> dict[str, set[str]]:
            return {name: rest for name, c in self.clients.items() if (rest := acked - set(c.bodies["received"]))}

        eventually(lambda: not missed(), 150, 1)  # A gRPC delivery that was lost returns after its invisible time.
        self.assertEqual(missed(), {}, self.operate("mqadmin consumerProgress -g shop-grpc; castor status || true"))
        print(f"both consumers have received all {len(acked)} acknowledged messages")
