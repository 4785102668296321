"""Three replicas with their logs in several folders. The master is killed and returns without a disk.

The contract with the caller is in ../run. The wayback suite exchanges such a store with Apache RocketMQ.
"""

import concurrent.futures
import re
from pathlib import Path

from tests.lib import clusters, frames
from tests.lib.clusters import Cluster
from tests.lib.servers import Server
from tests.lib.suites import Suite, main

FOLDERS = "a/log", "b/log", "c/log"  # They are relative to each broker's folder.


def send(broker: Server, number: int) -> bool:
    """Sends a numbered message and reports whether it was acknowledged."""
    body = f"<message {number}>".encode().ljust(20_000)
    return broker.call(frames.SEND, body, a="P", b="T", c="TBW102", d=1, e=0, f=0, g=0, h=0).ok


def stored(broker: Server) -> set[int]:
    """Returns the numbers of the messages that a consumer gets from a broker."""
    numbers: set[int] = set()
    offset = 0
    while (reply := broker.pull("T", offset, 32)).body:
        numbers |= set(map(int, re.findall(rb"<message (\d+)>", reply.body)))
        offset = int(reply.fields["nextBeginOffset"])
    return numbers


def failover(directory: Path, _: str) -> None:
    keys = {"storePathCommitLog": ",".join(FOLDERS), "mappedFileSizeCommitLog": 1 << 18,
            "cleanFileForciblyEnable": "false", "portKeeperMillis": 0}
    with clusters.group(directory, keys=keys).start() as group:
        lose_disk(group)


def lose_disk(group: Cluster) -> None:
    """Checks that every replica ends with all acknowledged messages, spread over all its folders."""
    old, survivor = group.master(), group.followers()[0]
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        sends = [pool.submit(send, survivor, number) for number in range(300)]
        sends[100].result()
        group.kill_master()
    acknowledged = {number for number, done in enumerate(sends) if done.result()}
    assert len(acknowledged) > 100, f"only {len(acknowledged)} sends were acknowledged"

    disk = old.directory / "b"
    away = disk.rename(disk.with_name("unmounted"))
    old.launch()
    assert old.process.wait(60) != 0, "the broker accepted a missing disk"
    old.end()
    assert "segments of b/log are missing" in old.log(), "the error does not name the disk"
    away.rename(disk)
    group.heal()
    for broker in group.brokers:
        broker.wait("all messages", lambda: stored(broker) >= acknowledged)
        assert all(any((broker.directory / folder).iterdir()) for folder in FOLDERS), "a folder is unused"


def run(suite: Suite) -> None:
    suite.each([failover] if suite.castor else [])


if __name__ == "__main__":
    main(run)
