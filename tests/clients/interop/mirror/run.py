"""The mirror suite: castor mirror between Apache RocketMQ and Castor, checked with the official Java client.

The contract with the caller is in ../run. The suite has a single broker, an Apache cluster and a group of three Castor
replicas. All three are called DefaultCluster and broker-a. LONG=1 adds kill -9 of the Apache broker.
"""

import re
import signal
from collections.abc import Callable
from pathlib import Path

from tests.lib import CASTOR, builds, clusters
from tests.lib.checks import wait
from tests.lib.clusters import Cluster
from tests.lib.drivers import Driver
from tests.lib.processes import Process, castor, castor_fails, execute
from tests.lib.suites import LONG, Suite, main

BACKLOG = 4000
APACHE_KEYS = {**clusters.SHORT_SPIN, **clusters.UNSAVED_TIMERS}


def stored(namesrv: str, topic: str) -> int:
    """Returns the number of messages in a topic, which need not exist."""
    table = execute(CASTOR, "admin", "topicStatus", "-n", namesrv, "-t", topic).stdout
    return sum(map(int, re.findall(r"^broker-a +\d+ +\d+ +(\d+)", table, re.M)))


class Mirror(Process):
    """A castor mirror process."""

    def __init__(self, sites: "Sites", source: str, target: str, topic: str) -> None:
        self.sites, self.source, self.target, self.topic = sites, source, target, topic
        self.flags = ["-from", source, "-to", target, "-topics", topic]
        super().__init__(sites.directory / f"{topic}{len(sites.mirrors)}", CASTOR, "mirror", *self.flags)
        sites.mirrors.append(self.launch())

    def catch_up(self) -> None:
        """Waits for a lag of 0."""
        castor("mirror", "status", *self.flags, "-wait", "1m")

    def pause_midway(self) -> None:
        """Suspends the process when it has copied a part of the backlog."""
        def copied() -> int:
            self.send_signal(signal.SIGSTOP)
            if not (count := stored(self.target, self.topic)):
                self.send_signal(signal.SIGCONT)
            return count

        assert wait("a first copy", copied, 60, 0.005) < BACKLOG, "the copy ended before the fault"

    def verify(self, count: int) -> None:
        """Checks that both sides have the same messages, in the same queues and order."""
        wait(f"{count} messages at the target", lambda: stored(self.target, self.topic) >= count)
        self.catch_up()
        want, got = (self.sites.java("dump", side, self.topic) for side in (self.source, self.target))
        assert len(want) == len(got) == count, f"{len(want)} originals and {len(got)} copies, want {count}"
        assert want == got, f"first difference: {next(p for p in zip(want, got, strict=True) if p[0] != p[1])}"


class Sites:
    """The processes that the cases share. The client ends with the single cluster."""

    def __init__(self, single: Cluster, apache: Cluster) -> None:
        self.directory, self.impl, self.single = single.directory, single.impl, single.namesrv.address
        self.apache, self.old = apache, apache.namesrv.address
        self.mirrors: list[Mirror] = []
        command = builds.java(self.directory / "client", "MirrorClient", Path(__file__).with_name("MirrorClient.java"))
        self.client = single.enter_context(Driver(self.directory / "client", *command, seconds=300))

    def java(self, *words: object) -> list[str]:
        """Runs a command of MirrorClient.java."""
        return self.client(*words).split()

    def play(self, case: Callable[["Sites"], None]) -> None:
        """Runs a case, whose mirrors must then stop cleanly."""
        try:
            case(self)
            for mirror in self.mirrors:
                mirror.terminate()
        finally:
            while self.mirrors:
                self.mirrors.pop().close()

    def fill(self, namesrv: str, topic: str, count: int, queues: int = 3, attributes: str = "") -> None:
        """Creates a topic with the messages first0, first1 and so on."""
        shape = ["-r", queues, "-w", queues, "-a", "+message.type=FIFO" + attributes]
        castor("admin", "updateTopic", "-n", namesrv, "-c", "DefaultCluster", "-t", topic, *shape)
        route = [CASTOR, "admin", "topicRoute", "-n", namesrv, "-t", topic]
        wait("the route", lambda: execute(*route).returncode == 0)
        self.java("send", namesrv, topic, "first", count)

    def consume(self, namesrv: str, names: list[str]) -> None:
        """Starts the group billing, which must receive exactly the 30 messages of each name."""
        want = sorted(f"{name}{i}" for name in names for i in range(30))
        self.java("consume", namesrv, "Orders")
        wait(f"the messages {names}", lambda: set(want) <= set(self.java("received", namesrv, "Orders")))
        got = sorted(self.java("stop", namesrv, "Orders"))
        assert got == want, f"received {got}"


def every_kind_in_each_direction(s: Sites) -> None:
    """Ordered, compressed, batched, delayed, timer and transactional messages."""
    for source, target, topic, attributes in (
        (s.old, s.single, "ToCastor", ""),
        (s.single, s.old, "ToApache", ",+dedup.window.seconds=60" if s.impl == "castor" else ""),
    ):
        s.fill(source, topic, 100, attributes=attributes)
        s.java("kinds", source, topic)
        Mirror(s, source, target, topic)
    for mirror in s.mirrors:
        mirror.verify(107)
        copies = castor("admin", "printMsg", "-n", mirror.target, "-t", mirror.topic, "-d", "false")
        assert copies.count("MIRROR_ORIGIN") == 107 and "REAL_TOPIC" not in copies, "a copy was held back"


def cut_over_and_back(s: Sites) -> None:
    """The recipe of docs/migrate/mirror.md, with mirrors in both directions."""
    old, new = s.old, s.single
    s.fill(old, "Orders", 30)
    there, back = Mirror(s, old, new, "Orders"), Mirror(s, new, old.replace("127.0.0.1", "localhost"), "Orders")
    s.consume(old, ["first"])
    s.java("send", old, "Orders", "second", 30)
    group = ["-groups", "billing", "-ignore", "delayed,timers,transactions"]
    castor("mirror", "status", *there.flags, *group, "-wait", "1m")
    castor("mirror", "offsets", *there.flags, *group)
    s.java("send", new, "Orders", "third", 30)
    s.consume(new, ["second", "third"])
    there.catch_up()
    s.java("send", new, "Orders", "fourth", 30)
    back.catch_up()
    castor("mirror", "offsets", *back.flags)
    s.consume(old, ["fourth"])
    s.java("consume", old, "Orders")
    assert "is online" in castor_fails("mirror", "offsets", *back.flags)
    s.java("stop", old, "Orders")
    for mirror in there, back:
        mirror.verify(120)


def mirror_killed(s: Sites) -> None:
    """In each direction, the mirror dies in the middle of a backlog and two instances replace it."""
    killed = []
    for source, target, topic in (s.old, s.single, "KilledA"), (s.single, s.old, "KilledC"):
        s.fill(source, topic, BACKLOG, queues=1)
        mirror = Mirror(s, source, target, topic)
        mirror.pause_midway()
        mirror.end(signal.SIGKILL)
        mirror.launch()
        Mirror(s, source, target, topic)
        killed.append(mirror)
    for mirror in killed:
        mirror.verify(BACKLOG)


def break_both_directions(s: Sites, namesrv: str, prefix: str, fault: Callable[[], object]) -> None:
    """Applies a fault to a cluster while it is the source of one backlog and the target of another."""
    directions = (namesrv, s.single, prefix + "Source"), (s.single, namesrv, prefix + "Target")
    for source, _, topic in directions:
        s.fill(source, topic, BACKLOG, queues=1)
    for direction in directions:
        Mirror(s, *direction).pause_midway()
    for mirror in s.mirrors:
        mirror.send_signal(signal.SIGCONT)
    fault()
    for mirror in s.mirrors:
        mirror.verify(BACKLOG)
        assert mirror.end(signal.SIGTERM) == 0


def master_killed(s: Sites) -> None:
    """The master of three replicas dies."""
    with clusters.default_group(s.directory / "group").start() as group:
        group.create_topic("Ready", 8)
        break_both_directions(s, group.namesrv.address, "Group", group.master().end)


def apache_killed(s: Sites) -> None:
    """The Apache broker dies, and forgets its locks and recent offsets."""
    break_both_directions(s, s.old, "Apache", s.apache.restart)


def run(suite: Suite) -> None:
    # The case with transactions comes last, because a thread of Apache's broker spins from then on.
    cases = [cut_over_and_back, mirror_killed, master_killed, *[apache_killed] * LONG, every_kind_in_each_direction]
    with (clusters.single(suite.directory / "single", suite.impl).start() as single,
          clusters.single(suite.directory / "apache", "java", APACHE_KEYS) as apache):
        shared = Sites(single, apache)
        for case in suite.select(cases):
            if case is not master_killed:
                apache.heal()
            suite.case(case.__name__, shared.play, case)


if __name__ == "__main__":
    main(run)
