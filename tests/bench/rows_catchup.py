"""A producer's p99 beside a replica's catch-up and beside a consumer of cold storage, against the producer alone."""

import shutil
import signal
import time
from pathlib import Path

from tests.bench import interference, pagecache
from tests.bench.broker import Broker, connections, slaves
from tests.bench.model import ALL_ACK, Load, Row, Scenario, figure
from tests.bench.steps import OLD_TOPIC, Steps, disk_speed
from tests.lib.checks import wait
from tests.lib.servers import start_all

BACKLOG_GIB = 1
SEGMENT_BYTES = 256 << 20
MAX_CACHED = 0.05  # The share of the backlog that may remain in the page cache.
CATCH_UP_AIM = 500  # MB/s, if the disk is as fast.
READ_WINDOWS = 4  # In a single measuring time, one stall of 40 ms would decide the p99.
POLL_SECONDS = 0.025


def cold_store_reader(steps: Steps) -> dict:
    """A consumer reads a backlog that is only in cold storage."""
    status = steps.broker.broker.figure
    steps.fill(BACKLOG_GIB)
    end, size, limit = status("commitLogMaxOffset"), 64 << 10, interference.TIMEOUT_SECONDS
    padding = -end % SEGMENT_BYTES // size + 1  # Only full segments are uploaded.
    steps.castor(limit, "send", "-t", "padding", f"--size={size}", f"--messages={padding}", f"--seconds={limit}")
    wait("the deletion of the local backlog", lambda: status("commitLogMinOffset") >= end, limit)
    return _compare_reader(steps, steps.broker.keys["coldStorePath"])


def _start_with_cold_store(impl: str, directory: str, scenario: Scenario) -> Broker:
    folder = Path(directory, "cold")
    folder.mkdir()
    return Broker(impl, directory, scenario.conf | {"coldStorePath": folder}, scenario.heap)


def _compare_reader(steps: Steps, source: Path) -> dict:
    messages = []

    def prepare() -> None:
        steps.broker.broker.terminate()  # A restart releases the broker's mappings and caches.
        steps.broker.heal()
        _evict(steps, source)

    def read() -> tuple[float, float]:
        limit = READ_WINDOWS * steps.timing.seconds
        result = steps.castor(limit, "read", "-t", OLD_TOPIC, f"--seconds={limit}")
        ended = time.time()
        messages.append(result["messages"])
        return ended - result["seconds"], ended

    result = interference.compare(steps, prepare, read)
    return result | {"rate": sum(messages) / result["seconds"]}


def replica(steps: Steps) -> dict:
    """A replica that has lost its disk copies the log, while the other two acknowledge the producer."""
    group = steps.broker
    steps.fill(BACKLOG_GIB)
    empty = group.followers()[0]
    others = [broker for broker in group.brokers if broker is not empty]
    copied = []

    def prepare() -> None:
        group.await_sync(len(group.brokers))
        empty.end()
        shutil.rmtree(empty.store)
        group.await_sync(len(others))
        for broker in sorted(others, key=lambda broker: broker is group.master()):
            broker.end(signal.SIGTERM)  # A restart releases the broker's mappings.
        start_all(*others)
        wait("a master and a replica", lambda: (master := group.elected()) and slaves(master) == 1)
        group.await_sync(len(others))
        _evict(steps, group.master().store / "commitlog")

    def catch_up() -> tuple[float, float]:
        master, began = group.master(), time.time()
        deadline = began + interference.TIMEOUT_SECONDS
        empty.start()
        while time.time() < deadline:
            links = connections(master)
            offsets = [connection["slaveAckOffset"] for connection in links]
            if len(offsets) < 2 or min(offsets) <= 0:
                began = time.time()  # The transfer has not begun.
            elif all(connection["inSync"] for connection in links):
                copied.append(min(offsets))
                return began, time.time()
            time.sleep(POLL_SECONDS)
        raise RuntimeError(f"{empty.name} did not catch up in {interference.TIMEOUT_SECONDS} s")

    result = interference.compare(steps, prepare, catch_up)
    return result | {"rate": sum(copied) / result["seconds"] / 1e6,
                     "disk_rate": disk_speed(group.directory, copied[0])}


def _evict(steps: Steps, source: Path) -> None:
    pagecache.evict(steps.broker.directory)
    cached = pagecache.cached_bytes([file for file in source.rglob("*") if file.is_file()])
    if cached > MAX_CACHED * BACKLOG_GIB * 2**30:
        raise RuntimeError(f"{cached >> 20} MiB of {source} could not be evicted from the page cache")


def _rows(load: str, activity: str, unit: str) -> list[Row]:
    return [
        Row(f"{load}-slowdown", f"producer p99 beside {activity}, against alone", "times", figure(load, "slowdown"),
            (load,), False, against=None),
        Row(f"{load}-p99", f"producer p99 beside {activity}", "ms", figure(load, "p99_ms"), (load,), False,
            against=None),
        Row(f"{load}-rate", f"rate of {activity}", unit, figure(load, "rate"), (load,), True, against=None),
    ]


CONF = {"mappedFileSizeCommitLog": SEGMENT_BYTES}
# A full segment is uploaded at once, and its local copy is then deleted.
MOVE_AT_ONCE = {"coldStoreUploadBytesPerSecond": 0, "fileReservedTime": 0, "cleanResourceInterval": 1000,
                "deleteWhen": ";".join(f"{hour:02}" for hour in range(24))}

SCENARIOS = {
    "replica": Scenario(conf=CONF | ALL_ACK, group=3, warm=False, once=True),
    "coldstore": Scenario(conf=CONF | MOVE_AT_ONCE, warm=False, once=True, start=_start_with_cold_store),
}
LOADS = {
    "replica": Load("replica", run=replica, quick=False),
    "coldstore": Load("coldstore", run=cold_store_reader, quick=False),
}
ROWS = [
    *_rows("replica", "a replica's catch-up", "MB/s"),
    Row("replica-disk", "replica catch-up", f"of {CATCH_UP_AIM} MB/s or the disk's speed",
        lambda r: r["replica"]["rate"] / min(CATCH_UP_AIM, r["replica"]["disk_rate"]), ("replica",), True,
        against=None, aim=1),
    *_rows("coldstore", "a reader of cold storage", "msg/s"),
]
