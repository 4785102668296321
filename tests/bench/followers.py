"""Measures what clients see while one follower of three pauses or is lost."""

import contextlib
import itertools
import json
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator

from tests.bench.broker import connections
from tests.lib import CASTOR, frames
from tests.lib.checks import check, wait
from tests.lib.clusters import Cluster
from tests.lib.processes import Process, castor
from tests.lib.servers import Server

RATE = 1000  # Messages per second.
IN_FLIGHT = 16_384  # A stall of the group does not reduce the offered rate.
PAUSE_SECONDS, PERIOD_SECONDS = 0.3, 1
LEAD_SECONDS = 1  # A producer runs so long before a loss.
MIN_LAG_BYTES = 1 << 20  # About a second of the load.
TIMEOUT_SECONDS = 120


def paused(group: Cluster, warmup: float, settle: float, seconds: float) -> dict[str, float]:
    """Returns the p99 from send to consumer in the healthy group, and after settle seconds of a follower's pauses."""
    master, follower = group.master(), group.followers()[0]
    healthy = _delivery_p99_ms(master, warmup, seconds)
    check(len(group.in_sync()) == len(group.brokers), "a replica has left the healthy group")
    with pauses(follower):
        p99_ms = _delivery_p99_ms(master, max(warmup, settle), seconds)
    return {"p99_ms": p99_ms, "healthy_p99_ms": healthy, "slowdown": p99_ms / healthy}


def _delivery_p99_ms(master: Server, warmup: float, seconds: float) -> float:
    result = json.loads(castor("bench", "latency", "-b", master.address, "-t", "paused", "--json", f"--rate={RATE}",
                               f"--warmup={warmup}", f"--seconds={seconds}"))
    check(not result.get("errors"), f"sends failed, and have no latency: {result.get('errors')}")
    return result["latency_us"]["p99"] / 1000


@contextlib.contextmanager
def pauses(process: Process) -> Iterator[None]:
    """Stops a process once in every period, and leaves it running."""
    ended = threading.Event()

    def repeat() -> None:
        while True:
            process.send_signal(signal.SIGSTOP)
            ended.wait(PAUSE_SECONDS)
            process.send_signal(signal.SIGCONT)
            if ended.wait(PERIOD_SECONDS - PAUSE_SECONDS):
                return

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def lost(group: Cluster, lose: Callable[[Server, Server], None], seconds: float) -> dict[str, float]:
    """Returns a producer's longest gap and failed sends in the seconds after lose(master, follower).

    The group has DLedger files, and the follower is the one that leads its quorum.
    """
    master = group.master()
    follower = wait("a follower that leads the quorum", lambda: _leading_follower(group, master))
    log = group.directory / "latencies"
    command = [str(CASTOR), "bench", "send", "-b", master.address, "-t", "lost", "--json", f"--rate={RATE}",
               f"--inflight={IN_FLIGHT}", f"--seconds={LEAD_SECONDS + seconds}", f"--latency-log={log}"]
    with subprocess.Popen(command, text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as producer:
        try:
            wait("the producer", lambda: log.exists() or producer.poll() is not None, pause=0.01)
            planned_end = time.time() + LEAD_SECONDS + seconds
            time.sleep(LEAD_SECONDS)
            check(_leading_follower(group, master) is follower, "the quorum has changed its leader before the loss")
            began = time.time()
            lose(master, follower)
            output, errors = producer.communicate(timeout=TIMEOUT_SECONDS)
        finally:
            producer.kill()
    check(producer.returncode == 0, f"the producer failed: {(errors or output).strip()}")
    copied = [connection["slaveAckOffset"] for connection in connections(master)]
    check(len(copied) < 2 or max(copied) - min(copied) > MIN_LAG_BYTES, "the lost follower still copies the log")
    failed = sum(json.loads(output).get("errors", {}).values())
    return {"gap_s": longest_gap(log.read_text(), began, planned_end), "failed": failed}


def _leading_follower(group: Cluster, master: Server) -> Server | None:
    for broker, member in zip(group.brokers, group.controllers, strict=True):
        if broker is not master and member.call(frames.CONTROLLER_METADATA).fields.get("isLeader") == "true":
            return broker
    return None


def longest_gap(log: str, began: float, ended: float) -> float:
    """Returns the longest time in s without an acknowledgement in a latency log, from began until at least ended."""
    times = sorted(sum(map(int, line.split())) / 1e6 for line in log.splitlines())
    times = [began, *(moment for moment in times if moment > began)]
    return max(later - earlier for earlier, later in itertools.pairwise([*times, max(ended, times[-1])]))
