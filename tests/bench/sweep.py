#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../.." && pwd)" exec python3 "$0" "$@"'
"""Times the commands, the console's pages, the gRPC calls and a failover at two sizes. README.md has the method."""

import argparse
import contextlib
import json
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from tests.bench import programs
from tests.bench.company import get, timed
from tests.bench.company_cluster import Fleet
from tests.bench.rows_definitions import MESSAGE, fill
from tests.bench.rows_release import take_turns
from tests.clients.interop.grpc import proxied
from tests.lib import BIN, REPOSITORY, clusters, frames
from tests.lib.checks import Failed, check, wait
from tests.lib.ports import free_ports, listens
from tests.lib.processes import Process, output
from tests.lib.suites import exit_on_sigterm

GROWTH, GRPC_ROUNDS = 10, 5
# Each line runs once in each turn, in this order. Each turn has its own {topic} and {group}, which has a lag in it.
COMMANDS = """
status
status -json
topic list
topic show {topic}
consumer list
consumer show {group}
user create {new} -produce {topic}
user list
user show {new}
user update {new} -consume {topic} -group {group} -yes
user deny {new} -consume t0
user check {new} -produce {topic}
quota set Topic:{topic} messagesIn=5000
quota list
quota delete Topic:{topic} -yes
config get
config set fileReservedTime={hours} -yes
history
export -o {folder}/cluster.yaml
apply -f {folder}/cluster.yaml -dry-run
produce {topic} -key {new}
consume {topic}
find {new}
find {new} -topic {topic}
consumer redeliver {group} -id {new}
deadletter list
deadletter list Calls
deadletter show Calls
deadletter export Calls
deadletter resend Calls -all -dry-run
deadletter dismiss Calls -all -yes
missed list
host list
group left broker-a
group rebalance
upgrade finish -dry-run
doctor -b {master}
bundle -cpu 0 -o {folder}/{new}.tar.gz
backup -o {folder}/backups -backup-key {folder}/backup.key
topic create {new}
topic update {new} -queues 16 -yes
consumer create {new}
consumer update {new} -retries 5
consumer reset {group} -topic {topic} -to earliest -yes
consumer unsubscribe {group} -topic {topic} -yes
consumer delete {group} -yes
consumer restore {group}
topic delete {topic} -yes
topic restore {topic}
""".strip().splitlines()
# These end with 1 when they have a finding.
JUDGES = "status", "group left", "doctor"
PAGES = """
/ /topics /topic?topic={topic} /topic/edit?topic={topic} /messages?topic={topic} /find?q={new} /timers /transactions
/groups /groups?sort=age /group?group={group} /group/edit?group={group} /group/unsubscribe?group={group}
/reset?group={group}&topic={topic}&to=end /dead /dead/group?group=Calls /dead/export?group=Calls /lite /producers
/brokers /disks /config /quotas /users /history /names?kind=topic&q=9 /names?kind=group&q=9
""".split()


class Site(clusters.Cluster):
    """Three replicas with their controllers, a proxy, a console and the applications of a company."""

    def __init__(self, directory: Path, build: Path, size: int) -> None:
        super().__init__(directory, "castor", {**clusters.SMALL_SEGMENTS, "recallMessageEnable": "true"}, 3, 3)
        self.binary, self.size = build / "castor", size
        self.proxy = proxied.proxy(self)
        for server in self.namesrv, *self.controllers, *self.brokers, self.proxy:
            server.program = [self.binary, f"mq{server.kind}"]
        for broker in self.brokers:
            broker.keys |= {"metricsExporterType": "PROM", "metricsPromExporterPort": free_ports(1)[0]}
        self.console_port = free_ports(1)[0]
        self.console = self.enter_context(Process(directory / "console", self.binary, "console", "-n",
                                                  self.namesrv.address, "-listen", f"127.0.0.1:{self.console_port}"))
        self.fleet = self.enter_context(Fleet(directory / "fleet", size))

    def fill(self) -> None:
        """Each queue gets two messages. The even consumer groups are online and have read both, the others one."""
        fill(self.master(), [f"t{n}" for n in range(self.size)], {f"g{n}": [f"t{n}"] for n in range(self.size)}, 1)
        self.fleet.launch(piped=True).tell("at", self.master().port)
        self.fleet.tell("consume", 2)
        self.master().must(frames.CREATE_GROUP, {"groupName": "Calls"})
        self.create_topic("Calls", 1)
        for kind in "DELAY", "TRANSACTION", "LITE":
            proxied.create(self, f"Calls-{kind}", kind)
        self.master().must(frames.CREATE_GROUP,
                           {"groupName": "Calls-LITE", "attributes": {"+lite.bind.topic": "Calls-LITE"}})
        (self.directory / "backups").mkdir()
        self.proxy.start()
        self.console.launch().wait("the port", lambda: listens(self.console_port))

    def complete(self, text: str, turn: int) -> str:
        return text.format(topic=f"t{2 * turn + 1}", group=f"g{2 * turn + 1}", new=f"new{turn}", hours=100 + turn,
                           folder=self.directory, master=self.master().address)

    def command(self, line: str, turn: int) -> dict[str, float]:
        words = [str(self.binary), *self.complete(line, turn).split()]
        began = time.monotonic()
        done = subprocess.run(words, env={"NAMESRV_ADDR": self.namesrv.address}, input="paid\n", text=True,
                              capture_output=True, timeout=120)
        seconds = time.monotonic() - began
        check(done.returncode <= line.startswith(JUDGES), f"it ended with {done.returncode}: {done.stderr[-300:]}")
        return {f"castor {line}": seconds}

    def page(self, path: str, turn: int) -> dict[str, float]:
        url = f"http://127.0.0.1:{self.console_port}{self.complete(path, turn)}"
        return {f"console {path}": timed(lambda: check(b"data is missing" not in get(url), "it is incomplete"))}

    def scrape(self, name: str, _turn: int) -> dict[str, float]:
        url = f"http://127.0.0.1:{self.master().keys['metricsPromExporterPort']}/metrics"
        return {name: timed(lambda: get(url))}

    def calls(self, name: str, _turn: int) -> dict[str, float]:
        times = json.loads(output(programs.grpc_load(), "calls", self.proxy.address, "Calls", GRPC_ROUNDS))
        return {f"{name} {method}": statistics.median(seconds) for method, seconds in times.items()}

    def failover(self, name: str, _turn: int) -> dict[str, float]:
        def accepts() -> bool:
            others = (broker for broker in self.brokers if broker is not old)
            return any(broker.call(frames.SEND, b"x", **MESSAGE, b="t0", e=0, g=1).ok for broker in others)

        old = self.master()
        old.process.kill()
        figures = {f"{name}: from kill -9 to a send": timed(lambda: wait("a send", accepts, pause=0.005))}
        old.end()
        self.fleet.tell("at", self.successor(old).port)
        return figures | {f"{name}: the old master's return": timed(self.heal)}


Step = Callable[[Site, str, int], dict[str, float]]


def steps(only: str) -> Iterator[tuple[Step, str]]:
    kinds: list[tuple[Step, list[str]]] = [
        (Site.calls, ["gRPC"]), (Site.scrape, ["scrape"]), (Site.page, PAGES), (Site.command, COMMANDS)]
    return ((step, name) for step, names in kinds for name in names if re.search(only, name))


def measure(sites: list[Site], plan: list[tuple[Step, str]], turns: int) -> tuple[dict[str, list[list[float]]], bool]:
    """Returns a pair of times for each row and turn, and whether all steps have succeeded."""
    rows: dict[str, list[list[float]]] = {}
    succeeded = True
    for turn in range(turns):
        for step, name in plan:
            try:
                ((first, second),) = take_turns(sites, 1, lambda site: step(site, name, turn), turn)
            except (Failed, OSError) as error:
                print(f"FAIL {name}: {error}", flush=True)
                succeeded = False
                continue
            for row in first:
                rows.setdefault(row, []).append([first[row], second[row]])
    return rows, succeeded


def report(rows: dict[str, list[list[float]]], titles: list[str]) -> None:
    """Prints the medians, the slowest row first, and the median and the range of the pairs' ratios."""
    medians = {row: [statistics.median(side) for side in zip(*pairs, strict=True)] for row, pairs in rows.items()}
    print(f"{'':64}{titles[0]:>12}{titles[1]:>12}   ratio")
    for row in sorted(rows, key=lambda row: -max(medians[row])):
        ratios = [second / first for first, second in rows[row]]
        times = "".join(f"{1000 * seconds:9.1f} ms" for seconds in medians[row])
        print(f"{row:64.64}{times}{statistics.median(ratios):8.2f} ({min(ratios):.2f}-{max(ratios):.2f})")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", type=Path, default=BIN, metavar="DIR", help="the folder of castor")
    parser.add_argument("--against", type=Path, metavar="DIR", help="compare with this build, both at the larger size")
    parser.add_argument("--topics", type=int, default=500, metavar="N", help="the smaller size (default: %(default)s)")
    parser.add_argument("--turns", type=int, default=3, metavar="N", help="default: %(default)s")
    parser.add_argument("--only", default="", metavar="REGEX", help="only the steps that match; some need earlier ones")
    options = parser.parse_args()
    exit_on_sigterm()
    large = GROWTH * options.topics
    sides = {str(options.topics): (options.bin, options.topics), str(large): (options.bin, large)}
    if options.against:
        sides = {"before": (options.against, large), "now": (options.bin, large)}
    programs.grpc_load()  # Its build must not run beside a measurement.
    (REPOSITORY / "out").mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(dir=REPOSITORY / "out") as folder, contextlib.ExitStack() as stack:
        sites = [stack.enter_context(Site(Path(folder, title), build.absolute(), size).start())
                 for title, (build, size) in sides.items()]
        for site in sites:
            site.fill()
        rows, succeeded = measure(sites, list(steps(options.only)), options.turns)
        if re.search(options.only, "failover"):  # It comes last, because the clients take a while to return.
            failovers, has_failed_over = measure(sites, [(Site.failover, "failover")], options.turns)
            rows, succeeded = rows | failovers, succeeded and has_failed_over
        report(rows, list(sides))
    return int(not succeeded)


if __name__ == "__main__":
    sys.exit(main())
