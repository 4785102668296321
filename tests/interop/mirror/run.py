#!/usr/bin/env python3
"""The mirror suite: castor mirror between Apache RocketMQ and Castor, checked with the official Java client.

The contract with the caller is in ../run. The suite adds an Apache cluster and a group of three Castor replicas to the
caller's cluster. All three are called DefaultCluster and broker-a. LONG=1 adds kill -9 of the Apache broker.
"""

import argparse
import contextlib
import functools
import importlib
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import maven
from cluster import Cluster

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1] / "failover"))
deployment = importlib.import_module("deployment")
wait_for = deployment.wait_for
BACKLOG = 4000


def castor(*arguments: object, succeeds: bool = True) -> str:
    """Runs a command and returns its output."""
    done = subprocess.run([deployment.CASTOR, *map(str, arguments)], text=True, capture_output=True, timeout=120)
    assert (done.returncode == 0) == succeeds, f"{arguments}: {done.stdout}{done.stderr}"
    return done.stdout + done.stderr


def stored(namesrv: str, topic: str) -> int:
    """Returns the number of messages in a topic, which need not exist."""
    command = [deployment.CASTOR, "admin", "topicStatus", "-n", namesrv, "-t", topic]
    table = subprocess.run(command, text=True, capture_output=True).stdout
    return sum(map(int, re.findall(r"^broker-a +\d+ +\d+ +(\d+)", table, re.M)))


class Mirror:
    """A castor mirror process."""

    def __init__(self, suite: "Suite", source: str, target: str, topic: str) -> None:
        self.suite, self.source, self.target, self.topic = suite, source, target, topic
        self.arguments = ["-from", source, "-to", target, "-topics", topic]
        self.start()
        suite.mirrors.append(self)

    def start(self) -> None:
        """Starts the process."""
        with (self.suite.directory / f"{self.topic}.log").open("ab") as log:
            self.process = subprocess.Popen([deployment.CASTOR, "mirror", *self.arguments], stdout=log, stderr=log)

    def end(self, how: int) -> int:
        """Signals the process and returns its exit code."""
        self.process.send_signal(how)
        return self.process.wait(60)

    def catch_up(self) -> None:
        """Waits for a lag of 0."""
        castor("mirror", "status", *self.arguments, "-wait", "1m")

    def pause_midway(self) -> None:
        """Suspends the process when it has copied a part of the backlog."""
        deadline = time.monotonic() + 60
        while True:
            self.process.send_signal(signal.SIGSTOP)
            if count := stored(self.target, self.topic):
                assert count < BACKLOG, "the copy ended before the fault"
                return
            assert time.monotonic() < deadline, "nothing is copied"
            self.process.send_signal(signal.SIGCONT)
            time.sleep(0.005)

    def verify(self, count: int) -> None:
        """Checks that both sides have the same messages, in the same queues and order."""
        wait_for(f"{count} messages at the target", lambda: stored(self.target, self.topic) >= count)
        self.catch_up()
        want, got = (self.suite.java("dump", side, self.topic) for side in (self.source, self.target))
        assert len(want) == len(got) == count, f"{len(want)} originals and {len(got)} copies, want {count}"
        assert want == got, f"first difference: {next(p for p in zip(want, got, strict=True) if p[0] != p[1])}"


class Suite(contextlib.ExitStack):
    """Owns the processes that the cases share."""

    def __init__(self) -> None:
        super().__init__()
        self.directory = Path(os.environ["CLUSTER_DIR"]) / "mirror"
        self.directory.mkdir()
        self.single = os.environ["NAMESRV"]
        self.mirrors: list[Mirror] = []
        jars = f"{maven.dependencies(HERE.parent / 'java' / 'pom.xml')}/*"
        command = ["java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", f"-Duser.home={self.directory}"]
        command += ["-cp", jars, str(HERE / "MirrorClient.java")]
        self.client = self.enter_context(
            subprocess.Popen(command, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        )
        self.callback(self.client.kill)

    @functools.cached_property
    def apache(self) -> Any:
        """A name server and a broker of Apache RocketMQ."""
        return self.enter_context(Cluster("java", self.directory / "apache"))

    def java(self, *words: object) -> list[str]:
        """Runs a command of MirrorClient.java."""
        assert self.client.stdout
        print(*words, file=self.client.stdin, flush=True)
        answer = next((line for line in self.client.stdout if line.startswith(("ok ", "error "))), "no answer")
        assert answer.startswith("ok "), f"{words}: {answer}"
        return answer.split()[1:]

    def fill(self, namesrv: str, topic: str, count: int, queues: int = 3, attributes: str = "") -> None:
        """Creates a topic with the messages first0, first1 and so on."""
        shape = ["-r", queues, "-w", queues, "-a", "+message.type=FIFO" + attributes]
        castor("admin", "updateTopic", "-n", namesrv, "-c", "DefaultCluster", "-t", topic, *shape)
        route = [deployment.CASTOR, "admin", "topicRoute", "-n", namesrv, "-t", topic]
        wait_for("the route", lambda: subprocess.run(route, capture_output=True).returncode == 0)
        self.java("send", namesrv, topic, "first", count)

    def consume(self, namesrv: str, names: list[str]) -> None:
        """Starts the group billing, which must receive exactly the 30 messages of each name."""
        want = sorted(f"{name}{i}" for name in names for i in range(30))
        self.java("consume", namesrv, "Orders")
        wait_for(f"the messages {names}", lambda: set(want) <= set(self.java("received", namesrv, "Orders")))
        got = sorted(self.java("stop", namesrv, "Orders"))
        assert got == want, f"received {got}"


def every_kind_in_each_direction(s: Suite) -> None:
    """Ordered, compressed, batched, delayed, timer and transactional messages."""
    for source, target, topic, attributes in (
        (s.apache.namesrv, s.single, "ToCastor", ""),
        (s.single, s.apache.namesrv, "ToApache", ",+dedup.window.seconds=60" if os.environ["IMPL"] == "castor" else ""),
    ):
        s.fill(source, topic, 100, attributes=attributes)
        s.java("kinds", source, topic)
        Mirror(s, source, target, topic)
    for mirror in s.mirrors:
        mirror.verify(107)
        copies = castor("admin", "printMsg", "-n", mirror.target, "-t", mirror.topic, "-d", "false")
        assert copies.count("MIRROR_ORIGIN") == 107 and "REAL_TOPIC" not in copies, "a copy was held back"


def cut_over_and_back(s: Suite) -> None:
    """The recipe of docs/mirror.md, with mirrors in both directions."""
    old, new = s.apache.namesrv, s.single
    s.fill(old, "Orders", 30)
    there, back = Mirror(s, old, new, "Orders"), Mirror(s, new, old.replace("127.0.0.1", "localhost"), "Orders")
    s.consume(old, ["first"])
    s.java("send", old, "Orders", "second", 30)
    group = ["-groups", "billing", "-ignore", "delayed,timers,transactions"]
    castor("mirror", "status", *there.arguments, *group, "-wait", "1m")
    castor("mirror", "offsets", *there.arguments, *group)
    s.java("send", new, "Orders", "third", 30)
    s.consume(new, ["second", "third"])
    there.catch_up()
    s.java("send", new, "Orders", "fourth", 30)
    back.catch_up()
    castor("mirror", "offsets", *back.arguments)
    s.consume(old, ["fourth"])
    s.java("consume", old, "Orders")
    assert "is online" in castor("mirror", "offsets", *back.arguments, succeeds=False)
    s.java("stop", old, "Orders")
    for mirror in there, back:
        mirror.verify(120)


def mirror_killed(s: Suite) -> None:
    """In each direction, the mirror dies in the middle of a backlog and two instances replace it."""
    killed = []
    for source, target, topic in (s.apache.namesrv, s.single, "KilledA"), (s.single, s.apache.namesrv, "KilledC"):
        s.fill(source, topic, BACKLOG, queues=1)
        mirror = Mirror(s, source, target, topic)
        mirror.pause_midway()
        mirror.end(signal.SIGKILL)
        mirror.start()
        Mirror(s, source, target, topic)
        killed.append(mirror)
    for mirror in killed:
        mirror.verify(BACKLOG)


def break_both_directions(s: Suite, namesrv: str, prefix: str, fault: Callable[[], None]) -> None:
    """Applies a fault to a cluster while it is the source of one backlog and the target of another."""
    directions = (namesrv, s.single, prefix + "Source"), (s.single, namesrv, prefix + "Target")
    for source, _, topic in directions:
        s.fill(source, topic, BACKLOG, queues=1)
    for direction in directions:
        Mirror(s, *direction).pause_midway()
    for mirror in s.mirrors:
        mirror.process.send_signal(signal.SIGCONT)
    fault()
    for mirror in s.mirrors:
        mirror.verify(BACKLOG)
        assert mirror.end(signal.SIGTERM) == 0


def master_killed(s: Suite) -> None:
    """The master of three replicas dies."""
    with contextlib.closing(deployment.Deployment(s.directory / "group", 3, False, False)) as group:
        group.start({})
        group.create_topic("Ready")
        kill = functools.partial(group.master().send_signal, signal.SIGKILL)
        break_both_directions(s, group.namesrv.address, "Group", kill)


def apache_killed(s: Suite) -> None:
    """The Apache broker dies, and forgets its locks and recent offsets."""
    break_both_directions(s, s.apache.namesrv, "Apache", lambda: s.apache.restart("broker"))


def passes(suite: Suite, case: Callable[[Suite], None]) -> bool:
    """Runs a case, whose mirrors must then stop cleanly."""
    began = time.monotonic()
    try:
        case(suite)
        assert not any(mirror.end(signal.SIGTERM) for mirror in suite.mirrors), "a mirror did not stop cleanly"
    except (AssertionError, RuntimeError, OSError, subprocess.TimeoutExpired) as error:
        print(f"FAIL {case.__name__}: {error!r}", flush=True)
        return False
    finally:
        while suite.mirrors:
            suite.mirrors.pop().end(signal.SIGKILL)
    print(f"ok {case.__name__} {(time.monotonic() - began) * 1000:.0f}", flush=True)
    return True


def main() -> int:
    """Runs the selected cases."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default="", metavar="PATTERN")
    only = parser.parse_args().only
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    cases = [every_kind_in_each_direction, cut_over_and_back, mirror_killed, master_killed]
    if os.environ.get("LONG") == "1":
        cases.append(apache_killed)
    with Suite() as suite:
        results = [passes(suite, case) for case in cases if only in case.__name__]
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
