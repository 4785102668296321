"""The drain of a backlog from the page cache, and from the disk under a cap on memory that the log exceeds."""

import contextlib
import os
import time
from collections.abc import Iterator
from pathlib import Path

from tests.bench import pagecache, steady
from tests.bench.model import CASTOR, Load, Row, Scenario, figure
from tests.bench.rows_shapes import shapes
from tests.bench.steps import SLACK_SECONDS, Steps
from tests.lib import frames

TOPICS = 10
CAP_BYTES = 768 << 20
SETTLE_SECONDS = 2  # The broker finishes its writes.
MAX_CACHED = 0.05  # The share of the backlog that may remain in the page cache.
BESIDE_SENDS = "-producers=1", "-rate=1000"


def fill(steps: Steps) -> None:
    """Sends a backlog of ten interleaved topics, unless the broker has it."""
    if not int(steps.broker.broker.call(frames.MAX_OFFSET, topic="t0", queueId=0).fields.get("offset", "0")):
        shapes(steps, "-producers=1", "-window=256", f"-topics={TOPICS}", f"-n={steps.timing.backlog}")
        time.sleep(SETTLE_SECONDS)


def drain(steps: Steps, *more: str, topics: int = TOPICS) -> dict:
    result = shapes(steps, "-drain", f"-topics={topics}", f"-pid={steps.broker.pid()}", *more, seconds=SLACK_SECONDS)
    if not result["finished"]:
        raise RuntimeError(f"the backlog was not drained in {SLACK_SECONDS} s")
    return result


def restart(steps: Steps) -> None:
    if steps.broker.impl == CASTOR:  # Apache keeps running, because it would have to warm up again.
        steps.broker.broker.terminate()
        steps.broker.heal()


@contextlib.contextmanager
def capped(steps: Steps) -> Iterator[Path]:
    """Puts the broker into a new cgroup, and yields that. The memory that Apache has by then is not counted."""
    with contextlib.ExitStack() as stack:
        cgroup = pagecache.memory_cgroup(stack, Path(steps.broker.directory).name, CAP_BYTES)
        stack.callback(pagecache.release, cgroup)
        with pagecache.inside(cgroup):
            restart(steps)  # Castor reads its cap at the start.
        pagecache.move(steps.broker.pid(), cgroup)
        yield cgroup


def displace(steps: Steps, cgroup: Path) -> None:
    """Replaces the log by another file in the page cache, which is then full."""
    log = steps.broker.broker.store / "commitlog"
    pagecache.evict_mapped(steps.broker.pid(), log)
    cached = pagecache.cached_bytes(list(log.iterdir()))
    if cached > MAX_CACHED * steps.timing.backlog * 1024:
        raise RuntimeError(f"{cached >> 20} MiB of {log} could not be evicted from the page cache")
    other = Path(steps.broker.directory, "other")
    other.write_bytes(b"")  # This drops its pages.
    os.truncate(other, CAP_BYTES)
    with pagecache.inside(cgroup):
        pagecache.read(other)
    time.sleep(SETTLE_SECONDS)


def backlog(steps: Steps) -> dict:
    fill(steps)

    def window(_number: int) -> float:
        rates, end = [], time.monotonic() + steady.WINDOW_SECONDS
        while time.monotonic() < end:
            rates.append(drain(steps, *BESIDE_SENDS)["got"])
        return float(sum(rates) / len(rates))

    figures = steps.warm_peer("backlog", window)
    drain(steps)  # An earlier round has evicted the backlog.
    figures["cached"] = drain(steps)["got"]
    restart(steps)
    figures["restarted"] = drain(steps)["got"]
    with capped(steps) as cgroup:
        displace(steps, cgroup)
        figures["sparse"] = drain(steps, topics=1)["got"]
        displace(steps, cgroup)
        beside = drain(steps, *BESIDE_SENDS)
    return figures | {"beside": beside["got"], "p99_ms": beside["p99_ms"]}


def _drained(key: str, title: str) -> Row:
    return Row(f"backlog-{key}", title, "msg/s", figure("backlog", key), ("backlog",), True, aim=2)


SCENARIOS = {"backlog": Scenario(warm=False, reuse=True)}
LOADS = {"backlog": Load("backlog", run=backlog, quick=False)}
ROWS = [
    _drained("cached", "a backlog in the page cache"),
    _drained("restarted", "the same after a restart of Castor"),
    _drained("sparse", "one of its ten topics from disk"),
    _drained("beside", "all of it from disk, beside 1,000 sends a second"),
    Row("backlog-p99", "p99 of those sends", "ms", figure("backlog", "p99_ms"), ("backlog",), False, aim=2,
        absolute=True),
]
