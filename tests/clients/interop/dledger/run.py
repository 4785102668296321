"""Moves a DLedger group from Apache RocketMQ to Castor with unchanged files, and uses a container.

The cases build on each other, so --only has no effect.
"""

from pathlib import Path

from tests.lib import CASTOR, builds, frames
from tests.lib.checks import check, expect, wait
from tests.lib.clusters import BROKER_NAME, CLUSTER_NAME, REPLICA_KEYS, SHORT_SPIN, Cluster
from tests.lib.drivers import Driver
from tests.lib.ports import free_ports
from tests.lib.processes import castor, castor_fails, execute
from tests.lib.servers import Server, start_all
from tests.lib.suites import Suite, main

QUEUE = {"consumerGroup": "TOOLS_CONSUMER", "topic": "Orders", "queueId": 0}
KEYS = {
    **{key: value for key, value in REPLICA_KEYS.items() if key != "allAckInSyncStateSet"},
    **SHORT_SPIN,
    "enableDLegerCommitLog": "true",
    "mappedFileSizeCommitLog": 1 << 18,
    "maxHashSlotNum": 1000,
    "maxIndexNum": 4000,
    "timerWheelEnable": "true",
    "messageDelayLevel": "8s",
    "flushConsumerOffsetInterval": 200,
    "transactionCheckInterval": 1000,
    "transactionTimeOut": 8000,
}


class Story:
    """The group and one Java client, which runs throughout."""

    def __init__(self, group: Cluster) -> None:
        self.group, home = group, group.directory / "client"
        command = builds.java(home, "Client", Path(__file__).with_name("Client.java"))
        self.client = group.enter_context(Driver(home, *command, group.namesrv.address))
        self.messages: list[str] = []

    def send(self, *commands: str) -> None:
        for command in commands:
            expect(self.client(*command.split()), "SEND_OK", command)

    def read(self) -> list[str]:
        """Returns the queue's messages with their offsets, or nothing after an error."""
        succeeded, messages = self.client.attempt("read", BROKER_NAME)
        return messages.split() if succeeded else []

    def routed_master(self) -> Server:
        address = wait("a leader", lambda: self.group.routed().get("0"))
        return next(broker for broker in self.group.brokers if broker.address == address)

    def await_copies(self, count: int) -> None:
        """Waits until mqadmin status promises a number of copies."""
        def promised() -> bool:
            out = execute(CASTOR, "admin", "status", "-n", self.group.namesrv.address).stdout
            return f"{count} replicas in sync" in out and "majority" in out

        wait(f"{count} copies", promised)

    def apache_writes(self) -> None:
        """Two members are a majority. They are killed with deliveries pending."""
        group = self.group
        for broker in group.brokers[:2]:
            broker.impl = "java"
        start_all(group.namesrv, *group.brokers[:2])
        leader = self.leader = self.routed_master()
        group.create_topic("Orders", 1, entry=leader)
        # The first lookup of a cold JVM can take longer than its fixed 3 s, and a send is not repeated.
        wait("the client's route", lambda: self.client.attempt("route", "Orders")[0])
        self.send(*(f"send m{i}" for i in range(200)), "batch b0 b1", "transaction COMMIT_MESSAGE")
        leader.must(frames.COMMIT_OFFSET, commitOffset=77, **QUEUE)
        offsets = leader.store / "config/consumerOffset.json"
        wait("saved offsets", lambda: execute("grep", "-qs", "0:77", offsets).returncode == 0)
        out = castor_fails("store", "import", "-c", leader.conf, "-to", group.directory / "early")
        check("is in use" in out, out)
        self.send("transaction UNKNOW", "delay delayed", "timer timed 8", "send last")
        wait("all messages", lambda: "203:last" in self.read())
        self.messages = self.read()
        for broker in group.brokers[:2]:
            broker.end()

    def store_import(self) -> None:
        """Follows the recipe of docs/deploy/topologies.md#dledger-files."""
        group, leader, old = self.group, self.leader, self.leader.directory / "old"
        out = castor_fails("broker", "-c", leader.conf)
        check("castor store import" in out, out)
        for broker in group.brokers[:2]:
            broker.store.rename(broker.directory / "old")
            broker.impl = "castor"
        before = {path: path.stat().st_mtime_ns for path in old.rglob("*")}
        out = castor("store", "import", "-c", leader.conf, "-from", old)
        check("start this broker first" in out, out)
        check(before == {path: path.stat().st_mtime_ns for path in old.rglob("*")}, "source changed")
        leader.start()
        start_all(*(broker for broker in group.brokers if broker is not leader))
        self.await_copies(3)
        wait("the pending deliveries", lambda: len(self.read()) >= 207)
        found = self.read()
        check(found[: len(self.messages)] == self.messages, found)
        check(sorted(m.split(":")[1] for m in found[204:]) == ["UNKNOW", "delayed", "timed"], found[204:])
        self.messages = found

    def failover(self) -> None:
        """A member that began empty serves the imported messages and offsets."""
        self.routed_master().end()
        self.await_copies(2)
        self.send("send after")
        wait("the same messages", lambda: self.read() == [*self.messages, "207:after"])
        expect(self.routed_master().must(frames.QUERY_OFFSET, **QUEUE).fields["offset"], "77", "the offset")

    def container(self) -> None:
        """Apache's admin client brings the killed member back inside a container."""
        broker = next(broker for broker in self.group.brokers if not broker.running)
        file = broker.configure(listenPort=free_ports(4)[2])  # The port keeper still holds the former port.
        container = self.group.add("container", "brokercontainer", {"brokerConfigDirPath": file.parent}).start()
        self.client.refused("brokerConfigDirPath", "addBroker", container.address, container.conf)
        self.client("addBroker", container.address, file)
        self.await_copies(3)
        remove = "removeBroker", container.address, CLUSTER_NAME, BROKER_NAME, broker.name[-1]
        self.client(*remove)
        self.client.refused("CODE: 211", *remove)
        log = container.directory / f"logs/rocketmqlogs/{CLUSTER_NAME}_{BROKER_NAME}_{broker.name[-1]}/broker.log"
        check("broker stopped" in log.read_text(), log)
        container.terminate(20)


def run(suite: Suite) -> None:
    story = Story(suite.enter_context(Cluster(suite.directory, "castor", KEYS, 3, 3)))
    suite.story([story.apache_writes, story.store_import, story.failover, story.container])


if __name__ == "__main__":
    main(run)
