"""Measures how much a background activity raises the latency of a producer at a steady rate."""

import json
import math
import subprocess
import time
from collections.abc import Callable
from typing import TYPE_CHECKING

from tests.lib import CASTOR
from tests.lib.checks import wait

if TYPE_CHECKING:
    from tests.bench.steps import Steps

RATE = 1000  # Messages per second.
IN_FLIGHT = 4096  # A stall of the broker does not reduce the offered rate.
MARGIN_SECONDS = 0.2
SETTLE_SECONDS = 8  # A virtual machine can stall for a while after many pages were evicted.
MAX_PASSES = 20
TIMEOUT_SECONDS = 180

# An activity returns when its work began and ended, in Unix seconds.
Activity = Callable[[], tuple[float, float]]


def compare(steps: "Steps", prepare: Callable[[], None], activity: Activity) -> dict:
    """Returns the producer's p99 beside an activity and alone, from equal numbers of messages.

    The activity is repeated whole until it has lasted for the measuring time. prepare runs before each pass and before
    the producer runs alone, so that all of them start from the same state.
    """
    beside: list[int] = []
    passes = 0
    while len(beside) < RATE * steps.timing.seconds:
        if passes == MAX_PASSES:
            raise RuntimeError(f"the activity is too short: {passes} passes overlapped {len(beside)} messages")
        prepare()
        beside += latencies_during(steps, activity)
        passes += 1
    seconds = len(beside) / RATE

    def idle() -> tuple[float, float]:
        began = time.time()
        time.sleep(seconds + MARGIN_SECONDS)
        return began, time.time()

    prepare()
    alone = latencies_during(steps, idle)[:len(beside)]
    return {"slowdown": p99(beside) / p99(alone), "p99_ms": p99(beside) / 1000, "alone_p99_ms": p99(alone) / 1000,
            "samples": len(beside), "passes": passes, "seconds": seconds}


def latencies_during(steps: "Steps", activity: Activity) -> list[int]:
    """Runs a producer around an activity, and returns the latencies in µs of the messages that were due during it."""
    log = steps.broker.directory / "latencies"
    log.unlink(missing_ok=True)
    time.sleep(SETTLE_SECONDS)
    command = [str(CASTOR), "bench", "send", "-b", steps.broker.master().address, "-t", "beside", "--json",
               f"--rate={RATE}", f"--inflight={IN_FLIGHT}", "--seconds=3600", f"--latency-log={log}"]
    with subprocess.Popen(command, text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as producer:
        try:
            wait("the producer", lambda: log.exists() or producer.poll() is not None)
            time.sleep(steps.timing.warmup)
            began, ended = activity()
            time.sleep(MARGIN_SECONDS)
            producer.terminate()
            output, errors = producer.communicate(timeout=TIMEOUT_SECONDS)
        finally:
            producer.kill()
    if producer.returncode != 0 or json.loads(output).get("errors"):
        raise RuntimeError(f"the producer failed: {(errors or output).strip()}")
    return window(log.read_text(), began, ended)


def window(log: str, began: float, ended: float) -> list[int]:
    """Selects from a latency log by due time, so a message counts even if its reply came after the window."""
    samples = sorted(tuple(map(int, line.split())) for line in log.splitlines())
    if not samples or samples[0][0] > began * 1e6 or samples[-1][0] < ended * 1e6:
        raise RuntimeError("the producer did not keep its rate during the whole activity")
    return [latency for due, latency in samples if began * 1e6 <= due < ended * 1e6]


def p99(latencies: list[int]) -> int:
    """Returns the 99th percentile by nearest rank."""
    return sorted(latencies)[math.ceil(len(latencies) * 0.99) - 1]
