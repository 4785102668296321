#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../.." && pwd)" exec python3 "$0" "$@"'
"""Measures what keep.unread costs. Two brokers on disks in memory get the same loads in turns."""

import contextlib
import statistics
import sys
import tempfile
from pathlib import Path

from tests.bench.broker import Broker
from tests.bench.model import CASTOR
from tests.bench.rows import FULL
from tests.bench.rows_shapes import shapes
from tests.bench.steps import FILL_SECONDS, Steps, anonymous_mib
from tests.lib import disks
from tests.lib.checks import expect

# The copies of a million small messages take a tenth of this disk.
DISK, KEPT, PAIRS = 3 << 30, 1_000_000, 24
KEYS = {"mappedFileSizeCommitLog": 16 << 20, "storePathCommitLog": "log/commitlog", "diskSpaceCleanForciblyRatio": 85,
        "diskSpaceWarningLevelRatio": 90}
LOG_BYTES = 4 << 10


def start(stack: contextlib.ExitStack, attributes: str) -> Steps:
    broker = Broker(CASTOR, stack.enter_context(tempfile.TemporaryDirectory()), KEYS, "")
    stack.enter_context(disks.small_disk(Path(broker.broker.directory) / "log", DISK))
    stack.enter_context(broker)
    for topic in "read0", "unread":
        broker.create_topic(topic, 8, attributes)
    return Steps(broker, FULL)


def in_turns(both: list[Steps], *arguments: str) -> list[list[dict]]:
    orders = [1, -1] * (PAIRS // 2)
    return [[shapes(steps, "-producers=64", *arguments) for steps in both[::order]][::order] for order in orders]


def main() -> int:
    disks.enter_namespace()
    with contextlib.ExitStack() as stack:
        both = plain, keeping = [start(stack, ""), start(stack, "+keep.unread=true")]
        pairs = in_turns(both, "-topic=read", "-consume", "-n=10000")
        keeping_up = statistics.median(b["got"] / a["got"] for a, b in pairs)
        for steps in both:
            steps.castor(FILL_SECONDS, "send", "-t", "unread", "--messages", str(KEPT), "--size", "8", "--coalesce",
                         "--inflight", "256", "--seconds", str(FILL_SECONDS))
        logs = "-topic=logs", f"-size={LOG_BYTES}"
        in_turns(both, *logs, f"-n={DISK // LOG_BYTES // PAIRS * 3 // 4}")  # This fills the disks.
        pairs = in_turns(both, *logs, f"-n={DISK // LOG_BYTES // PAIRS}")
        beside = sum(a["seconds"] for a, _ in pairs) / sum(b["seconds"] for _, b in pairs)
        expect([bool(steps.broker.broker.pull("unread", 0, 1).body) for steps in both], [False, True], "the oldest")
        mib = anonymous_mib(keeping.broker.pid()) - anonymous_mib(plain.broker.pid())
    print(f"consumers that keep up: {keeping_up:.2f} (floor 0.95, aim 1.0)\n"
          f"sends beside a tenth of the disk: {beside:.2f} (floor 0.7, aim 0.9)\n"
          f"memory for a million: {mib:.0f} MiB (floor 64, aim 8)")
    return int(keeping_up < 0.95 or beside < 0.7 or mib > 64)


if __name__ == "__main__":
    sys.exit(main())
