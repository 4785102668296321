"""An emptied topic under the Java client, on three replicas through a failover.

The contract with the caller is in ../run.
"""

import shutil
from pathlib import Path

from tests.lib import builds, frames
from tests.lib.checks import expect, until
from tests.lib.clusters import Cluster, group
from tests.lib.drivers import Driver
from tests.lib.suites import Suite, main

DRIVER = Path(__file__).resolve().parent.parent / "grpc" / "RemotingDriver.java"
TOPIC, REQUEST_SECONDS = "Emptied", 20


def client(cluster: Cluster, name: str) -> Driver:
    """Each starts with the present route."""
    home = cluster.directory / name
    command = builds.java(home, "RemotingDriver", DRIVER)
    return cluster.enter_context(Driver(home, *command, cluster.namesrv.address, REQUEST_SECONDS))


def emptied_topic_stays_empty_on_a_wiped_replica(directory: Path, _impl: str) -> None:
    with group(directory).start() as cluster:
        cluster.create_topic(TOPIC, 1, "+reserve.time=1")
        before = client(cluster, "before")
        before("send", TOPIC, "hidden")
        cluster.master().must(frames.EMPTY_TOPIC, topic=TOPIC)
        before("send", TOPIC, "kept")

        wiped, other = cluster.followers()
        wiped.end()
        shutil.rmtree(wiped.store)
        wiped.start()
        cluster.await_in_sync(cluster.brokers)
        if cluster.kill_master() is other:
            cluster.hand_over()
        cluster.await_route(TOPIC)

        after = client(cluster, "after")
        until("a send", lambda: after("send", TOPIC, "new"))
        after("push", TOPIC, "Readers")
        expect(list(dict.fromkeys(after.received("Readers", "new"))), ["kept", "new"], "the messages")


def run(suite: Suite) -> None:
    if suite.castor:
        suite.each([emptied_topic_stays_empty_on_a_wiped_replica])


if __name__ == "__main__":
    main(run)
