"""Logs turn the small disks of the recommended cluster over five times, and its master is killed twice.

An orderly Java consumer and a gRPC consumer then read every invoice in order.
The contract with the caller is in ../run.
"""

import json

from tests.clients.interop.catalogue.applications import check_order
from tests.clients.interop.catalogue.world import QUEUES, World
from tests.lib import disks, frames
from tests.lib.checks import check, expect
from tests.lib.recommended import HOSTS, Recommended
from tests.lib.suites import Suite, main

DISK, SEGMENT, LOG_BYTES, BURST, TURNS = 128 << 20, 1 << 20, 64 << 10, 12, 5
KEYS = {"mappedFileSizeCommitLog": SEGMENT, "maxMessageSize": SEGMENT // 4, "diskMaxUsedSpaceRatio": 75,
        "diskSpaceCleanForciblyRatio": 85, "diskSpaceWarningLevelRatio": 90}


def invoices_outlive_logs(w: World, cluster: Recommended) -> None:
    def send(topic: str, size: int) -> None:
        master = cluster.master()
        request = {"a": "P", "b": topic, "c": "TBW102", "d": 1, "e": 0, "f": 0, "g": 0, "h": 0}, bytes(LOG_BYTES)
        for _ in range(size // LOG_BYTES // BURST):
            expect([reply for reply in master.exchange(frames.SEND, [request] * BURST) if not reply.ok], [], "refusals")

    cluster.castor("topic", "create", "Invoices", "-keep-unread", "-queues", QUEUES)
    cluster.castor("topic", "create", "Scans", "-keep-unread")
    cluster.castor("topic", "create", "Logs")
    readers = {w.group(name, consumeMessageOrderly=True): name for name in ("remoting", "grpc")}
    for group in readers:
        cluster.castor("consumer", "reset", group, "-topic", "Invoices", "-to", "earliest", "-force", "-yes")
    send("Scans", DISK // 10)
    sent: list[str] = []
    for turn in range(TURNS):
        sent += w.send("Invoices", w.bodies(200))
        send("Logs", DISK)
        if turn % 2:
            cluster.kill_master()
            cluster.heal()
    logs, scans = (json.loads(cluster.castor("topic", "show", topic, "-json")) for topic in ("Logs", "Scans"))
    check(logs["messages"] < DISK // LOG_BYTES, "the disks have not turned over")
    expect(scans["kept"]["messages"], DISK // 10 // LOG_BYTES, "the kept scans")
    for group, program in readers.items():
        w.arrive([w.start(group, program=program, topics="Invoices", orderly=True)], sent)
        check_order(w, [group], sent)


def run(suite: Suite) -> None:
    def mount(cluster: Recommended) -> None:
        for ip in HOSTS:
            suite.enter_context(disks.small_disk(cluster.folder / ip / "log", DISK))

    if suite.castor:
        w = World(suite, has_go=False, more_keys={**KEYS, "storePathCommitLog": "log/commitlog"}, prepare=mount)
        assert isinstance(w.cluster, Recommended)
        suite.story([invoices_outlive_logs], w, w.cluster)


if __name__ == "__main__":
    disks.enter_namespace()
    main(run)
