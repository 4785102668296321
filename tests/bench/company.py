#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../.." && pwd)" exec python3 "$0" "$@"'
"""Measures a company's cluster with a cold store on cloud disks. It needs root. README.md has the method."""

import argparse
import contextlib
import functools
import itertools
import os
import shutil
import statistics
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from tests.bench import cloud_disk, programs
from tests.bench.company_cluster import PATIENCE_SECONDS, QUEUES, RATE, RESERVED_HOURS, Company
from tests.bench.rows_protected import DIAGNOSTICS
from tests.lib import BIN, REPOSITORY, builds, frames
from tests.lib.checks import Failed, check, wait
from tests.lib.processes import output, processor_seconds
from tests.lib.servers import Server
from tests.lib.suites import Suite, exit_on_sigterm

CONSUMER_CONNECTIONS, CONSUME_STATS, BROKER_STATS = 203, 208, 315
ALONE_SECONDS, BESIDE_SECONDS, BACKGROUND_SECONDS = 8, 15, 0.3
SHARED_SECONDS = 5  # Within this time, a call could use the answer to an earlier one.
TURNS = 3  # The ratio of a single turn varies threefold when the three hosts share two processors.
NOISE_SECONDS = 0.1  # A quicker call counts as taking this long.
PAGES = "", "topics", "groups", "disks", "topic?topic=t1", "group?group=g1"


class Run(Company):
    """Collects what the present case has missed, so that one miss hides no other figure."""

    missed: list[str]
    beside_ms: list[float]
    alone_ms: tuple[float, ...] = ()

    def figure(self, what: str, value: float, floor: float | None = None, aim: float | None = None) -> None:
        """Prints a figure, which must not exceed its floor."""
        bounds = ", ".join(f"{name} {bound}" for name, bound in (("floor", floor), ("aim", aim)) if bound is not None)
        missed = floor is not None and value > floor
        print(f"  {what}: {round(value, 2):g}{bounds and f' ({bounds})'}{' MISSED' * missed}")
        self.missed += [what] * missed

    def fault(self, what: str, detail: object) -> None:
        print(f"  {what}: {' '.join(str(detail).split())} MISSED")
        self.missed.append(what)

    @contextlib.contextmanager
    def phase(self, what: str, rate: int = RATE, elects: bool = False) -> Iterator[dict[str, Any]]:
        """Sends during a block, from a cold cache. It yields a report that it fills in afterwards."""
        self.tell("rate", 0)
        self.tell("report")
        self.heal()
        epoch = self.epoch()
        self.chill()
        report = self.tell("rate", rate)
        try:
            yield report
        finally:
            self.tell("rate", 0)
            report |= self.tell("report")
            if rate:
                print(f"  {what}: sends' p99 {report['p99_ms']:.1f} ms, longest {report['max_ms']:.0f} ms, "
                      f"{report['failed']} failed; {report['pulls']} deliveries")
            if report["failed"]:
                self.fault(f"{what}: failed sends", report["failure"])
            self.note_exits()
            while self.exits:
                self.fault(f"{what}, or just before: an exit", self.exits.pop())
            if not elects and self.epoch() != epoch:
                self.fault(f"{what}: elections", self.epoch() - epoch)

    @contextlib.contextmanager
    def beside(self, what: str, turns: int = 1) -> Iterator[None]:
        """Compares the sends during a block with sends alone. The last of its turns judges their median."""
        with self.phase("alone") as alone:
            time.sleep(ALONE_SECONDS)
        with self.phase(f"beside {what}") as beside:
            yield
        self.alone_ms += (alone["p99_ms"],)  # One slow turn alone must not hide a miss.
        self.beside_ms.append(beside["p99_ms"])
        if len(self.beside_ms) == turns:
            ratio = statistics.median(self.beside_ms) / statistics.median_low(self.alone_ms)
            self.figure("p99 against alone", ratio, 5, 1.5)


def timed(action: Callable[[], object]) -> float:
    began = time.monotonic()
    action()
    return time.monotonic() - began


def get(url: str) -> bytes:
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=30) as reply:
        return bytes(reply.read())


def cold_and_warm(run: Run, what: str, call: Callable[[], object], undo: Callable[[], object] = lambda: None) -> None:
    """Judges the reads of a cold call beyond those of the background, and its time against warm calls."""
    def measure(action: Callable[[], object]) -> tuple[int, float]:
        before = sum(disk.reads() for disk in run.disks.values())
        seconds = timed(action)
        return sum(disk.reads() for disk in run.disks.values()) - before, seconds

    def background() -> float:
        reads, seconds = measure(lambda: time.sleep(BACKGROUND_SECONDS))
        return reads / seconds

    def turn() -> tuple[float, float]:
        with run.phase(what, rate=0):
            time.sleep(SHARED_SECONDS)
            before, (reads, cold), after = background(), measure(call), background()
            undo()
            if reads > 1000:  # A deadline may have ended the call before it had warmed the cache.
                run.limit(cloud_disk.UNLIMITED)
                call()
                undo()
                run.limit(cloud_disk.CLOUD)
            time.sleep(SHARED_SECONDS)
            warm, rate = timed(call), max(before, after)
            undo()
        print(f"  {what}: {cold:.2f} s cold, {warm:.2f} s warm; {reads} reads, background {rate:.0f} a second")
        return max(round(reads - rate * cold), 0), max(cold, NOISE_SECONDS) / max(warm, NOISE_SECONDS)

    try:
        own, ratios = zip(*(turn() for _ in range(TURNS)), strict=True)
        run.figure(f"{what}: own reads", statistics.median(own), 100, 0)
        run.figure(f"{what}: cold against warm", statistics.median(ratios), 2, 1.1)
    except (Failed, OSError) as error:
        run.fault(what, error)
        run.limit(cloud_disk.UNLIMITED)  # Work that the broker goes on with must not burden the next call.
        time.sleep(2)
        undo()


def tools(run: Run) -> None:
    def status() -> None:
        text = run.tool("status", (0, 1))  # The stopped consumer groups and the full disks are worth a warning.
        check(not any(word in text for word in ("cannot take sends", "absent", "not answer")), text[-400:])

    def scrape() -> None:
        get(run.metrics_url(run.master()))

    def restore() -> None:
        run.set(f"fileReservedTime={RESERVED_HOURS}")

    cold_and_warm(run, "scrape", scrape)
    if run.apache:
        return
    cold_and_warm(run, "status", status)
    with contextlib.ExitStack() as stack:
        for disk in run.disks.values():
            output("fallocate", "-l", disk.bytes_until(82), disk.folder / "other")
            stack.callback((disk.folder / "other").unlink)
        cold_and_warm(run, "status at 82 %", status)
    for line in "topic list", "consumer list":
        cold_and_warm(run, line, lambda: run.tool(line))
    for page in PAGES:
        cold_and_warm(run, f"console /{page}", lambda: get(f"http://127.0.0.1:{run.console_port}/{page}"))
    cold_and_warm(run, "config set", lambda: run.tool("config set fileReservedTime=0 -yes"), restore)
    run.limit(cloud_disk.UNLIMITED)
    run.set("fileReservedTime=0")
    cold_and_warm(run, "scrape after config set", scrape)
    restore()


def find(run: Run) -> None:
    topic = max(f"t{n}" for n in range(run.topics))  # A search by names comes to it last.
    run.master().must(frames.SEND, b"paid", a="p", b=topic, c="TBW102", d=QUEUES, e=0, f=0, g=0, h=0,
                      i="KEYS\x01wanted\x02")
    with run.phase("beside find"):
        seconds = timed(lambda: check(topic in (text := run.tool("find wanted", (0, 3))), f"not found: {text[-300:]}"))
        run.figure("find of a new key, s", seconds, 3, 0.3)


def pull_each_queue(master: Server, topic: int, offset: int, count: int) -> int:
    """Returns the bytes that one pull of each of a topic's queues has brought."""
    fields = {"consumerGroup": "TOOLS_CONSUMER", "topic": f"t{topic}", "queueOffset": offset, "maxMsgNums": count,
              "sysFlag": 4, "subscription": "*", "subVersion": 0, "commitOffset": 0, "suspendTimeoutMillis": 0}
    replies = master.exchange(frames.PULL, [({**fields, "queueId": queue}, b"") for queue in range(QUEUES)], 30)
    for reply in replies:
        check(reply.ok, f"a pull of t{topic} was answered with {reply.code}: {reply.remark}")
    return sum(len(reply.body) for reply in replies)


def crawl(steps: int, step: Callable[[int], int], threads: int) -> float:
    """Takes steps until they or BESIDE_SECONDS end, and returns the sum of their results for each second."""
    began = time.monotonic()
    with ThreadPoolExecutor(threads) as pool:
        total = sum(pool.map(lambda n: step(n) if time.monotonic() < began + BESIDE_SECONDS else 0, range(steps)))
    return total / (time.monotonic() - began)


def exporter(run: Run) -> None:
    def collect(turn: int, step: int) -> int:
        n = (step * TURNS + turn) % run.topics  # The broker has cached the topics of earlier turns.
        for code in frames.TOPIC_STATS, frames.GROUPS_OF_TOPIC, CONSUME_STATS:
            master.must(code, topic=f"t{n}", consumerGroup=f"g{n}")
        master.must(CONSUME_STATS, consumerGroup=f"g{n}")  # The dashboard names no topic.
        master.call(CONSUMER_CONNECTIONS, consumerGroup=f"g{n}")  # These three fail for what is idle.
        master.call(BROKER_STATS, statsName="TOPIC_PUT_NUMS", statsKey=f"t{n}")
        master.call(BROKER_STATS, statsName="GROUP_GET_NUMS", statsKey=f"t{n}@g{n}")
        if run.committed(n) < run.depth:
            pull_each_queue(master, n, run.committed(n), 1)  # The exporter learns the age of a lag in this way.
        return 1

    for turn in range(TURNS):
        with run.beside("the exporter", TURNS):
            master = run.master()
            reads = run.disks[master].reads()
            rate = crawl(max(run.topics // TURNS, 1), functools.partial(collect, turn), 4)
            run.figure("a pass over all topics and groups, s", run.topics / rate)
            run.figure("reads of the master's disk in this turn", run.disks[master].reads() - reads)


def replay(run: Run) -> None:
    master, places = run.master(), list(itertools.product(range(run.topics), range(0, run.depth, 32)))
    for _ in range(TURNS):
        with run.beside("a replay", TURNS):
            run.figure("replay, MB/s", crawl(len(places), lambda n: pull_each_queue(master, *places[n], 32), 4) / 1e6)


def create(run: Run) -> None:
    count = 20
    with run.phase("creating", rate=0):
        master = run.master()
        actions: dict[str, Callable[[int], object]] = {
            "topic": lambda n: master.create_topic(f"t{n}", QUEUES),
            "consumer group": lambda n: run.tell("register", n, n + 1)}
        for what, action in actions.items():
            before = processor_seconds(master.process.pid)
            times = [timed(functools.partial(action, run.topics + n)) for n in range(count)]
            used = processor_seconds(master.process.pid) - before
            run.figure(f"one {what}, median ms", statistics.median(times) * 1000)
            run.figure(f"one {what}, ms of the master's processor", used / count * 1000)
        if not run.apache:
            run.figure("castor topic create, s", timed(lambda: run.tool("topic create OneMore")))


def traffic(run: Run) -> None:
    with run.phase("500 sends a second", rate=500):
        disk, rates = run.disks[run.master()], []
        for _ in range(35):  # Each queue is synced within 30 s.
            before, seconds = disk.requests(), timed(lambda: time.sleep(1))
            rates.append(round((disk.requests() - before) / seconds))
    print("  requests to the master's disk in each second:", *rates)
    run.figure("peak", max(rates))
    run.figure("mean", statistics.mean(rates))


def await_successor(run: Run, old: Server) -> None:
    """Waits until another broker has stored a message."""
    new = run.successor(old, 60)
    wait("a send", lambda: new.call(frames.SEND, b"paid", a="p", b="t0", c="TBW102", d=QUEUES, e=0, f=0, g=0, h=0).ok)


def stall(run: Run) -> None:
    def leader() -> Server:
        return run.brokers[run.controllers.index(wait("a leader", run.leader))]

    def follower() -> Server:
        return next(broker for broker in run.followers() if broker is not leader())

    try:
        for whose, host in ("a follower", follower), ("the controllers' leader", leader), ("the master", run.master):
            run.heal()
            if leader() is run.master():
                run.hand_over()
            with run.phase(f"2 s at {whose}", rate=50, elects=host == run.master):
                time.sleep(1)
                run.disks[host()].limit(stall=2)
                time.sleep(5)
            run.limit(cloud_disk.UNLIMITED)
        run.heal()
        if leader() is not run.master():  # The slower case is that both lose their disk.
            run.hand_over(leader())
        with run.phase("a dead disk at the master", rate=50, elects=True):
            time.sleep(1)
            old = run.master()
            run.disks[old].limit(stall=PATIENCE_SECONDS)
            run.figure("until another master takes sends, s", timed(lambda: await_successor(run, old)), 2, 1.5)
            time.sleep(4)
            old.process.kill()  # It ends only when its disk answers.
            run.limit(cloud_disk.UNLIMITED)
            old.end()
    finally:
        run.limit(cloud_disk.UNLIMITED)
        run.heal()


def failover(run: Run) -> None:
    with run.phase("kill -9 of the master", elects=True):
        time.sleep(3)
        old = run.master()
        old.process.kill()
        run.figure("until another master takes sends, s", timed(lambda: await_successor(run, old)))
        old.end()
        time.sleep(5)
        run.tell("at", run.master().port)
        run.chill(old)
        epoch, reads = run.epoch(), run.disks[old].reads()
        run.figure("cold start until it is in sync, s", timed(run.heal))
        run.figure("its reads", run.disks[old].reads() - reads)
        run.figure("further elections", run.epoch() - epoch, 0)


def rebuild(run: Run) -> None:
    with run.beside("a rebuild"):
        wiped, size = run.followers()[0], run.master().figure("commitLogMaxOffset")
        wiped.end()
        wiped.store.rename(tempfile.mkdtemp(dir=wiped.store.parent))  # Deleting it would take long.
        wait("the loss of the replica", lambda: wiped not in run.in_sync())
        run.figure("sends that the loss has failed", run.tell("report")["failed"], 0)
        seconds = timed(run.heal)
        run.figure("rebuild, s", seconds)
        run.figure("rebuild, MB/s", size / seconds / 1e6)


def retention(run: Run) -> None:
    def ask() -> None:
        for broker in run.brokers:
            broker.must(frames.DELETE_EXPIRED_LOG)

    run.set("fileReservedTime=0")
    with run.beside("retention"):
        log = run.master().store / "commitlog"
        before = set(os.listdir(log))
        ask()
        oldest = log / min(name for name in before if name.isdigit())
        run.figure("until the first deletion, s", timed(lambda: wait("a deletion", lambda: not oldest.exists(), 120)))
        for _ in range(BESIDE_SECONDS):  # One request deletes at most 200 segments.
            ask()
            time.sleep(1)
        run.figure("segments deleted in a second", len(before - set(os.listdir(log))) / BESIDE_SECONDS)


def hold(run: Run) -> None:
    print(f"Enter the cluster's network and mounts, and run its tools or a browser there:\n"
          f"  nsenter -t {os.getpid()} -n -m env NAMESRV_ADDR={run.namesrv.address} {run.binary} status\n"
          f"Console: http://127.0.0.1:{run.console_port}/\nMetrics:", *map(run.metrics_url, run.brokers))
    for percent in 82, 92:
        print(f"Fill the disks to {percent} %:")
        for disk in run.disks.values():
            print(f"  nsenter -t {os.getpid()} -m fallocate -l {disk.bytes_until(percent)} {disk.folder}/other")
    print(f"End with Ctrl-C or: kill {os.getpid()}")
    run.chill()
    run.tell("rate", RATE)
    while True:
        time.sleep(10)
        if master := run.elected():
            run.tell("at", master.port)
        run.note_exits()
        print(time.strftime("%X"), run.tell("report"), "exits:", run.exits)


# They run in this order, because retention deletes the store.
CASES = {case.__name__: case
         for case in (tools, find, exporter, replay, create, traffic, stall, failover, rebuild, retention, hold)}


def perform(run: Run, name: str, profile_seconds: int) -> None:
    def profile() -> None:
        (reply,) = run.master().exchange(DIAGNOSTICS, [({}, f"cpu {profile_seconds}s".encode())], PATIENCE_SECONDS)
        (run.directory / f"{name}.pprof").write_bytes(reply.body)

    print(f"{name}, at a load average of {os.getloadavg()[0]:.1f}")
    run.missed, run.beside_ms = [], []
    run.limit(cloud_disk.UNLIMITED)
    run.heal()
    profiler = threading.Thread(target=profile if profile_seconds else None, daemon=True)
    profiler.start()
    try:
        print(f"  the case took {timed(lambda: CASES[name](run)):.0f} s")
    finally:
        profiler.join()
    check(run.apache or not run.missed, "; ".join(run.missed))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cases", nargs="*", metavar="CASE", help=f"{', '.join(CASES)}; by default all but hold")
    parser.add_argument("--bin", type=Path, default=BIN, metavar="DIR", help="the folder of castor")
    parser.add_argument("--topics", type=int, default=500, metavar="N", help="topics, and as many consumer groups")
    parser.add_argument("--apache", action="store_true", help="run Apache RocketMQ, which may miss the floors")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep the filled images there, and use them again")
    parser.add_argument("--profile", type=int, default=0, metavar="SECONDS",
                        help="take a CPU profile of the master from the start of each case")
    options = parser.parse_intermixed_args()
    # Apache RocketMQ finds no key without its topic, and chooses its thread for flushes only at a start.
    possible = [name for name in CASES if not (options.apache and name in ("find", "stall", "hold"))]
    if set(options.cases) - set(possible) or options.topics < 2:
        parser.error(f"give at least two topics, and cases among {', '.join(possible)}")
    impl = "java" if options.apache else "castor"
    directory = REPOSITORY / "out/company" / f"{impl}-{options.topics}"
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    sys.stdout = open(sys.stdout.fileno(), "w", buffering=1, closefd=False)
    programs.fleet()  # Builds need the network.
    if options.apache:
        builds.jars(builds.SERVER)
    cloud_disk.enter_namespaces()
    exit_on_sigterm()
    with Suite(directory, impl, "") as suite:
        images = Path(options.keep or suite.enter_context(tempfile.TemporaryDirectory())).absolute() / directory.name
        run = suite.enter_context(Run(directory, impl, options.bin.absolute() / "castor", options.topics))
        if not (images / "filled").exists():
            images.mkdir(parents=True, exist_ok=True)
            print(f"filled in {timed(lambda: run.fill(images)):.0f} s")
            (images / "filled").touch()
        print(f"started in {timed(lambda: run.open(images)):.0f} s; logs and profiles are in {directory}")
        print(*(f"{len(os.listdir(run.broker.store / part))} files in {part}" for part in ("commitlog", "index")),
              sep=", ")
        for name in possible:
            if name in (options.cases or set(CASES) - {"hold"}):
                suite.case(name, perform, run, name, options.profile)
    return int(not all(suite.results))


if __name__ == "__main__":
    sys.exit(main())
