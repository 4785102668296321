#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../.." && pwd)" exec python3 "$0" "$@"'
"""Measures a send's p99 during a first backup, and what a second one reads after 1 % of new messages."""

import argparse
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.bench.broker import Broker
from tests.bench.model import CASTOR
from tests.lib import BIN
from tests.lib.checks import check
from tests.lib.processes import output

TOPIC, RATE, BODY_BYTES, WINDOW_SECONDS, CALM_WINDOWS = "Backup", 1000, 4096, 3, 4
P99_FLOOR, READ_FLOOR = 3, 0.15


def send(broker: Broker, *arguments: str | int) -> dict:
    return dict(json.loads(output(BIN / "castor", "bench", "send", "-b", broker.broker.address, "-t", TOPIC, "-json",
                                  *arguments)))


def fill(broker: Broker, size: int) -> None:
    """Adds about size bytes to the log, in steps that each end well within the time limit of a command."""
    for done in range(0, size, 10**9):
        messages = min(size - done, 10**9) // BODY_BYTES
        send(broker, "-messages", messages, "-size", BODY_BYTES, "-inflight", 512, "-coalesce", "-seconds", 600)


def p99_ms(broker: Broker) -> float:
    return float(send(broker, "-rate", RATE, "-size", 128, "-seconds", WINDOW_SECONDS)["latency_us"]["p99"]) / 1000


def counters(broker: Broker) -> list[int]:
    """Returns the bytes that the broker has read by calls, written by calls, and read from the disk."""
    fields = dict(line.split(": ") for line in Path(f"/proc/{broker.pid()}/io").read_text().splitlines())
    return [int(fields[name]) for name in ("rchar", "wchar", "read_bytes")]


def evict(folder: str) -> None:
    for path in Path(folder).glob("**/commitlog/*"):
        with open(path, "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--gb", type=float, default=10, help="the size of the log")
    parser.add_argument("--to", default="/dev/shm", help="a folder on the disk for the backups")
    options = parser.parse_args()
    size = int(options.gb * 10**9)
    keys = {"mappedFileSizeCommitLog": 1 << 30}
    with (tempfile.TemporaryDirectory() as folder, tempfile.TemporaryDirectory(dir=options.to) as backups,
          Broker(CASTOR, folder, keys, "") as broker):
        command = [str(BIN / "castor"), "backup", "-n", broker.namesrv.address, "-o", backups,
                   "-backup-key", f"{folder}/backup.key"]
        broker.create_topic(TOPIC, 8)
        fill(broker, size)
        evict(folder)
        earlier = [p99_ms(broker) for _ in range(CALM_WINDOWS)]
        began, busy = time.monotonic(), []
        with subprocess.Popen(command, stderr=subprocess.DEVNULL) as backup:
            while backup.poll() is None:
                busy.append(p99_ms(broker))
        seconds = time.monotonic() - began
        check(backup.returncode == 0, "the first backup has failed")
        busy = busy[:-1] or busy  # The last window has outlasted the backup.
        later = [p99_ms(broker) for _ in range(CALM_WINDOWS)]

        fill(broker, size // 100)
        evict(folder)
        before = counters(broker)
        subprocess.run(command, check=True)
        read = max(now - then for now, then in zip(counters(broker), before, strict=True)) / size
    calm = min(earlier, later, key=statistics.median)  # The disk may still be slow from the filling.
    ratio = statistics.median(busy) / statistics.median(calm)
    print(f"the first backup: at most {seconds:.0f} s\n"
          f"a send's p99 without it, ms: {' '.join(f'{ms:.2f}' for ms in calm)}\n"
          f"a send's p99 during it, ms: {' '.join(f'{ms:.2f}' for ms in busy)}\n"
          f"the ratio of the medians: {ratio:.2f} (floor {P99_FLOOR}, aim 1.5)\n"
          f"the second backup reads {read:.2%} of the log (floor {READ_FLOOR:.0%}, aim 3%)")
    return int(ratio > P99_FLOOR or read > READ_FLOOR)


if __name__ == "__main__":
    sys.exit(main())
