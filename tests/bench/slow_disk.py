#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../.." && pwd)" exec python3 "$0" "$@"'
"""Compares a send's p99 on three replicas when one disk takes 50 ms, and when none does. It needs root.

Fails if a client at the master misses the floor. One at the slow replica is only reported, because it leaves at the
next poll of its route.
"""

import argparse
import dataclasses
import json
import statistics
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from tests.bench import cloud_disk
from tests.lib import BIN, clusters
from tests.lib.processes import output
from tests.lib.servers import Server

TOPIC, RATE, FLOOR = "Slow", 200, 2
SLOW = (*cloud_disk.CLOUD[:2], 0.050)
# In this time a slow follower leaves the SyncStateSet, and a slow master hands over.
ADAPTATION_SECONDS = 6


class Group(clusters.Cluster):
    """Each of three hosts has a broker and a controller on one disk."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory, "castor", {"mappedFileSizeCommitLog": 128 << 20}, 0, 3)
        cloud_disk.create_image(directory / "image")
        self.disks: dict[Server, cloud_disk.Disk] = {}
        for i, controller in enumerate(self.controllers):
            disk = self.enter_context(cloud_disk.Disk(directory / f"disk{i}"))
            disk.mount(directory / "image")
            self.callback(controller.close)
            controller.keys["controllerStorePath"] = disk.folder / "controller"
            self.disks[self.add_broker(keys={"storePathRootDir": disk.folder / "store", "portKeeperMillis": 0})] = disk

    def p99(self, entry: Server, seconds: float) -> float:
        report = output(BIN / "castor", "bench", "send", "-b", entry.address, "-t", TOPIC,
                        "-rate", RATE, "-seconds", seconds, "-json")
        return float(json.loads(report)["latency_us"]["p99"]) / 1000

    def warm_up(self) -> None:
        self.create_topic(TOPIC, 8)
        for disk in self.disks.values():
            disk.limit()
        self.p99(self.master(), 2)


@dataclasses.dataclass
class Case:
    title: str
    slow: Callable[[Group], Server]
    entry: Callable[[Group], Server]
    follows_route: bool


def measure(group: Group, case: Case, seconds: float) -> tuple[float, float]:
    """Returns two ratios to the p99 without a slow disk: that while the group adapts, and that afterwards."""
    group.warm_up()
    slow, entry = case.slow(group), case.entry(group)
    quick = group.p99(entry, seconds)
    group.disks[slow].limit(SLOW)
    early = group.p99(entry, ADAPTATION_SECONDS)
    return early / quick, group.p99(group.master() if case.follows_route else entry, seconds) / quick


def follower(group: Group) -> Server:
    return group.followers()[0]


CASES = [
    Case("a follower's disk, client at the master", follower, Group.master, True),
    Case("the master's disk, client at the next master", Group.master, Group.master, True),
    Case("a follower's disk, client at that follower", follower, follower, False),
    Case("the master's disk, client at that broker", Group.master, Group.master, False),
]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--turns", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=8)
    options = parser.parse_args()
    cloud_disk.enter_namespaces()
    status = 0
    for case in CASES:
        turns = []
        for _ in range(options.turns):  # A master would remember the replica that was slow in the last turn.
            with tempfile.TemporaryDirectory() as directory, Group(Path(directory)).start() as group:
                turns.append(measure(group, case, options.seconds))
        early, late = (statistics.median(ratios) for ratios in zip(*turns, strict=True))
        missed = case.follows_route and late > FLOOR
        print(f"{'FAIL ' * missed}{case.title}: {late:.2f} times, "
              f"and {early:.1f} in the first {ADAPTATION_SECONDS} s", flush=True)
        status |= missed
    return status


if __name__ == "__main__":
    sys.exit(main())
