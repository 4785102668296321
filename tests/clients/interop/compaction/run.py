"""Compacted topics under the Java clients: on three replicas and, with LONG=1, to and from Apache's broker.

The contract with the caller is in ../run.
"""

import shutil
from pathlib import Path

from tests.lib import builds, frames
from tests.lib.checks import check, expect, until, wait
from tests.lib.clusters import CLUSTER_NAME, Cluster, group, single
from tests.lib.drivers import Driver
from tests.lib.servers import Server
from tests.lib.suites import LONG, Suite, main

HERE = Path(__file__).resolve().parent
TOPIC, SEGMENT_BYTES = "State", 1 << 20
EXPIRING = {
    "mappedFileSizeCommitLog": SEGMENT_BYTES, "fileReservedTime": 0, "cleanResourceInterval": 200,
    "deleteWhen": ";".join(f"{hour:02}" for hour in range(24)), "maxMessageSize": SEGMENT_BYTES // 2,
}


class State:
    """A running StateClient.java, and the map that it must read."""

    def __init__(self, cluster: Cluster) -> None:
        home = cluster.directory / "client"
        command = builds.java(home, "StateClient", HERE / "StateClient.java")
        self.cluster, self.map = cluster, dict[str, str]()
        self.client = cluster.enter_context(Driver(home, *command, cluster.namesrv.address))
        until("the topic", lambda: self.client("create", TOPIC, cluster.master().address))
        cluster.await_route(TOPIC)

    def put(self, *pairs: str) -> None:
        until("the updates", lambda: self.client("put", TOPIC, *pairs))
        self.map |= {pair.split("=")[0]: pair for pair in pairs}

    def read(self) -> int:
        """Checks the map, and returns the number of messages that make it up."""
        count, *pairs = self.client("read", TOPIC).split()
        expect(pairs, [pair for _, pair in sorted(self.map.items()) if not pair.endswith("=")], "the map")
        return int(count)


def updates(keys: int, rounds: range) -> list[str]:
    return [f"k{key}={number}" for number in rounds for key in range(keys)]


def expire_log(master: Server, replicas: list[Server]) -> None:
    """Waits until the replicas have deleted all that is in the log now."""
    end = master.figure("commitLogMaxOffset")
    padding = {"a": "padding", "b": "Padding", "c": "TBW102", "d": 1, "e": 0, "f": 0, "g": 1, "h": 0}
    for _ in range(6):
        until("padding", lambda: master.must(frames.SEND, b"x" * (SEGMENT_BYTES // 3), **padding))
    wait("the end of retention", lambda: all(b.figure("commitLogMinOffset") >= end for b in replicas), 180)


def state_outlives_the_log(s: State) -> None:
    s.put(*updates(10, range(5)), "k3=")
    s.client.refused("Required message key is missing", "put", TOPIC, " =x")
    expire_log(s.cluster.master(), s.cluster.brokers)
    expect(s.read(), 10, "the messages")


def wiped_replica_leads_after_a_failover(s: State) -> None:
    cluster = s.cluster
    wiped, other = cluster.followers()
    wiped.end()
    shutil.rmtree(wiped.store)
    wiped.start()
    cluster.await_in_sync(cluster.brokers)
    s.put("k4=", "k10=new")
    if cluster.kill_master() is other:
        cluster.hand_over()
    s.put("k5=after")
    s.read()


def survivors_are_retried(s: State) -> None:
    expire_log(s.cluster.master(), s.cluster.in_sync())
    s.cluster.create_topic("%RETRY%Push", 1)
    s.client("retry", TOPIC, "Push")
    expect(sorted(set(s.client.received("Push", *s.map.values()))), sorted(s.map.values()), "the retries")


def grpc_client_deletes_and_reads(s: State) -> None:
    cluster, home = s.cluster, s.cluster.directory / "grpc"
    master = cluster.master()
    cluster.create_topic("Grpc", 1, "+cleanup.policy=COMPACTION,+message.type=FIFO")
    master.must(frames.CREATE_GROUP, {"groupName": "Grpc", "consumeMessageOrderly": True})
    master.must(frames.COMMIT_OFFSET, consumerGroup="Grpc", topic="Grpc", queueId=0, commitOffset=0)
    proxy = cluster.add_proxy({"rocketMQClusterName": CLUSTER_NAME, "remotingListenPort": -1}).start()
    command = builds.java(home, "GrpcState", HERE / "GrpcState.java", artifacts="client-java:5.0.8")
    client = cluster.enter_context(Driver(home, *command, proxy.address, "Grpc"))
    for key, value in ("a", 1), ("b", 1), ("a", 2), ("b", ""):
        client("put", key, value)
    client.refused("Required message key is missing", "put", "", "x")
    expire_log(master, [master])
    expect(client("read", 2), "a=2:false b=:true", "the survivors")


def from_and_to_apache(directory: Path, _impl: str) -> None:
    """The files of Java's compaction log are small, so that each queue has several."""
    keys = {**EXPIRING, "compactionMappedFileSize": 20000, "compactionCqMappedFileSize": 4600,
            "compactionScheduleInternal": 1000}
    with single(directory, "java", keys).start() as cluster:
        s = State(cluster)
        s.put(*updates(300, range(3)))
        folder = cluster.broker.store / "compaction"
        wait("Java's compaction", lambda: int(cluster.broker.pull(TOPIC, 0, 1).fields["nextBeginOffset"]) > 1)
        expire_log(cluster.broker, [cluster.broker])
        s.put("k1=in-the-log")
        cluster.pass_to("castor")
        until("the map", s.read)
        s.put("k2=", "k3=castor", "last=1")
        expire_log(cluster.broker, [cluster.broker])

        cluster.pass_to("java")
        check(len(list((folder / "compactionLog" / TOPIC / "0").iterdir())) > 1, "the export has several files")
        s.put("k4=java")
        values = {key: pair for key, pair in s.map.items() if not pair.endswith("=")}
        until("the map", lambda: expect(pulled(cluster.broker), values, "Java's map"))
        cluster.pass_to("castor")
        until("the map", s.read)


def pulled(broker: Server) -> dict[str, str]:
    """Returns the values of both queues from offset 0, because Apache's minimum offset lies behind them."""
    values = {}
    for queue in 0, 1:
        offset = 0
        while (reply := broker.call(
                frames.PULL, consumerGroup="TOOLS_CONSUMER", topic=TOPIC, queueId=queue, queueOffset=offset,
                maxMsgNums=1, sysFlag=4, subscription="*", subVersion=0, commitOffset=0, suspendTimeoutMillis=0)).ok:
            offset, size = int(reply.fields["nextBeginOffset"]), int.from_bytes(reply.body[84:88])
            key = reply.body.split(b"KEYS\1")[1].split(b"\2")[0].decode()
            values[key] = reply.body[88:88 + size].decode()
    return {key: value for key, value in values.items() if value}


def run(suite: Suite) -> None:
    story = [state_outlives_the_log, wiped_replica_leads_after_a_failover, survivors_are_retried,
             grpc_client_deletes_and_reads]
    if suite.castor and suite.select(story):
        with group(suite.directory / "group", keys=EXPIRING).start() as cluster:
            suite.story(story, State(cluster))
    if LONG or not suite.castor:
        suite.each([from_and_to_apache])


if __name__ == "__main__":
    main(run)
