"""Light message queues under the calls that rocketmq-mqtt makes with the Java client, through a failover.

With LONG=1 a store also passes between the Java broker and Castor, and Castor follows a Java master. The contract with
the caller is in ../run.
"""
import signal
from pathlib import Path

from tests.lib import builds, clusters
from tests.lib.checks import expect, until, wait
from tests.lib.clusters import Cluster
from tests.lib.drivers import Driver
from tests.lib.servers import Server
from tests.lib.suites import LONG, Suite, main

HERE = Path(__file__).resolve().parent
KEYS = {"enableLmq": "true", "enableMultiDispatch": "true", "flushConsumerOffsetInterval": 200}
ROOM, FILTER, DEVICE = "%LMQ%Home%kitchen%", "%LMQ%Home%+%#%", "%LMQ%GID_home@@@fridge"
BOTH, LITE, GONE = f"{ROOM},{FILTER}", "%LMQ%$Home$session", "%LMQ%gone"
PUT_GROUP, DELETE_TOPIC = 200, 215


def start(cluster: Cluster) -> Driver:
    home = cluster.directory / cluster.create_topic("Home", 2)
    return cluster.enter_context(Driver(home, *builds.java(home, "Mqtt", HERE / "Mqtt.java"), cluster.namesrv.address))


def await_answer(client: Driver, want: str, *words: object) -> None:
    wait(f"{want!r} from {words}", lambda: client.attempt(*words) == (True, want), 60)


def mqtt_goes_on_after_a_failover(directory: Path, impl: str) -> None:
    with clusters.group(directory, impl, KEYS).start() as cluster:
        client = start(cluster)
        expect([client("pull", ROOM), client("end", ROOM), client("pop", FILTER, 60_000)], ["", "0", ""], "unused")
        client("send", ROOM, "a")
        client("send", BOTH, "b")
        expect(client("pop", FILTER, 600_000), "b#0", "the first pop")
        client("send", BOTH, "c")
        expect(client("pop", FILTER, 5000), "c#0", "the second pop")
        client("commit", ROOM, DEVICE, 2)
        cluster.await_route("Home", cluster.kill_master())
        await_answer(client, "3", "end", ROOM)
        expect(client("offset", ROOM, DEVICE), "2", "the device's offset")
        expect(client("ack", FILTER, "b"), "OK", "an ack of the former master's handle")
        await_answer(client, "c#1", "pop", FILTER, 600_000)
        expect(client("ack", FILTER, "c"), "OK", "the ack of a retry")
        client("batch", BOTH, "d", "e")
        expect(client("pull", ROOM), "a@0 b@1 c@2 d@3 e@4", "the topic")
        expect(client("pull", FILTER), "b@0 c@1 d@2 e@3", "the filter")
        expect(client("pop", FILTER, 600_000), "d#0 e#0", "the last pop")


def fill(client: Driver, broker: Server) -> None:
    broker.must(PUT_GROUP, {"groupName": "lite", "attributes": {"+lite.bind.topic": "Home"}})
    broker.must(PUT_GROUP, {"groupName": "plain"})
    for body in "a", "b":
        client("send", f"{BOTH},{LITE},{GONE}", body)
    await_answer(client, "2", "end", GONE)
    commit(client, 1)


def commit(client: Driver, offset: int) -> None:
    for queue, group in (ROOM, DEVICE), (FILTER, "plain"), (LITE, "lite"):
        client("commit", queue, group, offset)


def verify(client: Driver, bodies: str, offset: int) -> None:
    for queue, group in (ROOM, DEVICE), (FILTER, "plain"), (LITE, "lite"):
        await_answer(client, " ".join(f"{body}@{i}" for i, body in enumerate(bodies)), "pull", queue)
        expect(client("offset", queue, group), str(offset), f"the offset of {group}")


def store_passes_between_java_and_castor(directory: Path, _: str) -> None:
    with clusters.single(directory, "java", KEYS).start() as cluster:
        client, bodies = start(cluster), "ab"
        fill(client, cluster.broker)
        cluster.broker.must(DELETE_TOPIC, topic=GONE)
        for offset, impl in enumerate(["castor", "java", "castor"], 1):
            if cluster.impl == "java":
                cluster.broker.end(signal.SIGTERM, 90)
            cluster.pass_to(impl)
            cluster.await_route("Home")
            verify(client, bodies, offset)
            expect(client("end", GONE), "0", f"the end of a deleted LMQ on {impl}")
            bodies += "cde"[offset - 1]
            client("send", f"{BOTH},{LITE}", bodies[-1])
            commit(client, offset + 1)
            verify(client, bodies, offset + 1)


def follower_of_a_java_master_is_promoted(directory: Path, _: str) -> None:
    with clusters.single(directory, "java", KEYS).start() as cluster:
        client, master = start(cluster), cluster.broker
        fill(client, master)
        slave = cluster.add_broker("castor", {"brokerId": 1, "brokerRole": "SLAVE", "enableJavaReplication": "true"})
        cluster.heal()
        wait("the copy", lambda: slave.status("javaCopyAgeMillis"))
        master.end()
        slave.terminate(30)
        cluster.await_route("Home", slave.start(brokerId=0, brokerRole="ASYNC_MASTER"))
        verify(client, "ab", 1)
        until("a send", lambda: client("send", f"{BOTH},{LITE}", "c"))
        verify(client, "abc", 1)


def run(suite: Suite) -> None:
    if suite.castor:  # Java loses the messages of a batch.
        suite.each([mqtt_goes_on_after_a_failover])
    if suite.castor and LONG:
        suite.each([store_passes_between_java_and_castor, follower_of_a_java_master_is_promoted])


if __name__ == "__main__":
    main(run)
