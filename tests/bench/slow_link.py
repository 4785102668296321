#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../.." && pwd)" exec python3 "$0" "$@"'
"""Runs the overloads on three hosts whose links carry 100 Mbit/s each way.

Fails if the master or the SyncStateSet changes, or if too many of a light producer's sends are refused as late.
"""

import contextlib
import dataclasses
import os
import sys
import tempfile

from tests.bench import programs
from tests.bench.broker import Group
from tests.bench.model import CASTOR
from tests.bench.rows import FULL
from tests.bench.rows_overload import KEYS, OVERLOADS, overload
from tests.bench.steps import Steps
from tests.clients.failover import hosts

ISOLATED, SKIPPED = "--isolated", 77
SECONDS = 30  # The overload lasts a fifth longer, and its first uploads of 4 MB need 20 s.
MAX_LATE_SHARE = 0.1  # The sends just behind a record of 4 MB can wait for over 3 s.


def measure(producers: int, window: int, size: int) -> dict[str, float]:
    with tempfile.TemporaryDirectory() as directory:
        group = Group(CASTOR, directory, KEYS, "", 0, ip=hosts.BRIDGE_IP)
        for _ in range(3):
            host = group.enter_context(contextlib.closing(hosts.Host()))
            host.limit_rate("100mbit")
            broker = group.add_broker(ip=host.ip)
            broker.program = [*host.prefix, *broker.program]
        with group:
            steps = Steps(group, dataclasses.replace(FULL, seconds=SECONDS))
            return overload(producers, window, size, steps, 1, ["-late"])  # A record of 4 MB can take over 3 s.


def faults(figures: dict[str, float]) -> list[str]:
    found = ["the master or the SyncStateSet has changed"] if figures["changes"] else []
    if figures["late"] > MAX_LATE_SHARE:
        found.append(f"{figures['late']:.0%} of the light sends were refused, and the limit is {MAX_LATE_SHARE:.0%}")
    return found


def main() -> int:
    if reason := hosts.unavailable():
        print(f"skipped: {reason}")
        return SKIPPED
    if ISOLATED not in sys.argv:
        programs.shapes()  # Its build may need the network.
        os.execvp("unshare", [*hosts.UNSHARE, sys.executable, sys.argv[0], ISOLATED])
    hosts.create_bridge()
    status = 0
    for title, producers, window, size in OVERLOADS.values():
        figures = measure(producers, window, size)
        print(f"{title}:", ", ".join(f"{name} {value:.3g}" for name, value in figures.items()), flush=True)
        for fault in faults(figures):
            print(f"FAIL {title}: {fault}", flush=True)
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
