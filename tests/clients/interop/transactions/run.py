"""Transactions, retried sends and timers with Java 5.5.1, Java 4.9, the Spring Boot starter and the Go client.

Each client leaves work unfinished, a broker is killed, and the client finishes the work. With LONG=1 the store
also passes between Castor and the Java broker. The contract with the caller is in ../run.

An application has a topic of its name, and knows these commands:

  transact BODY   A body that ends in "commit" commits, and any other rolls back. One that starts with
                  "checked" is left to the checks.
  hold BODY       begins a transaction whose local part lasts until "decide"
  decide          Until this command, every check is answered with "unknown".
  send BODY       sends one message object per body, and answers with its position
  timer BODY MS   sends a message with a delivery time
  resume ID       resumes the checks of a discarded transaction
  consume         starts the consumer
"""
import functools
import socket
import struct
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.lib import builds, clusters, frames
from tests.lib.checks import expect, wait
from tests.lib.clusters import Cluster
from tests.lib.drivers import Driver
from tests.lib.recommended import ALSO_PLAIN_TEXT, SUITE_KEYS, Recommended
from tests.lib.servers import Server
from tests.lib.suites import LONG, Suite, main

HERE = Path(__file__).resolve().parent
JAVA = {"java5": (builds.CLIENT, "Plain"), "java4": (builds.CLIENT_4, "Plain"), "spring": (builds.SPRING, "Spring")}
QUEUES = 2
TIMER_MS = 2500
DISCARD_TOPIC = "TRANS_CHECK_MAX_TIME_TOPIC"
CONF = {"transactionTimeOut": 500, "transactionCheckInterval": 200, "transactionCheckMax": 10000,
        "timerWheelEnable": "true"}
COMMITTED = ["checked-commit", "commit", "later-commit"]


def stored(broker: Server, topic: str) -> int:
    return sum(int(broker.must(frames.MAX_OFFSET, topic=topic, queueId=q).fields["offset"]) for q in range(QUEUES))


def start(cluster: Cluster, name: str, attributes: str) -> Driver:
    """Creates the topic of an application, and runs it."""
    cluster.master().create_topic(name, QUEUES, attributes)
    home = cluster.directory / cluster.await_route(name)
    if name == "go":
        command = [str(builds.go(builds.GO_CLIENT / "transactions"))]
    else:
        artifacts, app = JAVA[name]
        sources = HERE / "Driver.java", HERE / f"{app}.java"
        command = builds.java(home, f"castor.transactions.{app}", *sources, artifacts=artifacts)
    env = {"NAMESRV": cluster.namesrv.address, "TOPIC": name, **cluster.client_env}
    return cluster.enter_context(Driver(home, *command, env=env, seconds=90))


def begin(client: Driver) -> None:
    for body in "commit", "rollback", "checked-commit", "checked-rollback":
        client("transact", body)


def finish(client: Driver) -> None:
    client("decide")
    client("transact", "later-commit")
    client("consume")


def read(client: Driver) -> list[tuple[str, int]]:
    return client.deliveries(f"{client.name}-consumers")


def verify(client: Driver, broker: Server, want: list[str]) -> None:
    client.wait(str(want), lambda: len(read(client)) >= len(want))
    expect([body for body, _ in read(client)], sorted(want), f"consumed by {client.name}")
    expect(stored(broker, client.name), len(want), f"stored for {client.name}")


def await_decisions(broker: Server) -> None:
    wait("every transaction to end", lambda: broker.figure("transactionsOpen") == 0)


def across_failure(cluster: Cluster, fail: Callable[[], object]) -> None:
    with ThreadPoolExecutor() as pool:
        clients = list(pool.map(lambda name: start(cluster, name, "+dedup.window.seconds=600"), [*JAVA, "go"]))
    positions = {}
    for client in clients:
        begin(client)
        client("hold", "held-commit")
        positions[client] = client("send", "once")
    due = int(time.time() * 1000) + TIMER_MS
    for client in clients:
        client("timer", "timer", due)
    fail()
    broker = cluster.master()
    for client in clients:
        finish(client)
        expect(client("send", "once"), positions[client], f"the repeated send of {client.name}")
    await_decisions(broker)
    want = [*COMMITTED, "held-commit", "once", "timer"]
    for client in clients:
        verify(client, broker, want)
        expect(max(0, due - dict(read(client))["timer"]), 0, f"ms by which the timer of {client.name} was early")
    for number, client in enumerate(c for c in clients if c.name.startswith("java")):
        discard_and_resume(client, cluster, number)
        verify(client, broker, [*want, "checked-resumed-commit"])


def discard_and_resume(client: Driver, cluster: Cluster, queue_offset: int) -> None:
    broker = cluster.master()
    broker.must(frames.UPDATE_CONFIG, b"transactionCheckMax=0")
    client("transact", "checked-resumed-commit")
    wait("the discard", lambda: broker.figure("transactionsDiscarded") == 1)
    broker.must(frames.UPDATE_CONFIG, b"transactionCheckMax=10000")
    record = broker.pull(cluster.await_route(DISCARD_TOPIC), queue_offset, 1).body
    log_offset, = struct.unpack_from(">q", record, 28)
    offset_id = f"{socket.inet_aton(broker.ip).hex().upper()}{broker.port:08X}{log_offset:016X}"
    expect(client("resume", offset_id), "true", f"resumed by {client.name}")


def one_broker(directory: Path) -> None:
    with clusters.single(directory, keys=CONF).start() as cluster:
        across_failure(cluster, cluster.restart)


def three_replicas(directory: Path) -> None:
    with Recommended(directory, {**SUITE_KEYS, **ALSO_PLAIN_TEXT, **CONF}).start() as group:
        across_failure(group, group.kill_master)


def migrate(kinds: list[str], directory: Path) -> None:
    """Begins transactions on the first kind of broker, and ends them on the last."""
    # Java repeats a commit unless it records it before the next check.
    conf = CONF | {"transactionTimeOut": 1000, "transactionCheckInterval": 2000, "transactionOpBatchInterval": 100}
    with clusters.single(directory, kinds[0], conf).start() as cluster:
        broker, client = cluster.broker, start(cluster, "java5", "")
        begin(client)
        wait("the commit", lambda: stored(broker, client.name) == 1)
        for kind in kinds[1:]:
            if broker.impl == "java":
                await_java_check(broker)
            cluster.pass_to(kind)
        cluster.await_route(client.name)
        finish(client)
        if broker.impl == "castor":
            await_decisions(broker)
        verify(client, broker, COMMITTED)


def await_java_check(broker: Server) -> None:
    """Waits until a Java broker has copied an open half message, as it does for each check."""
    halves = functools.partial(stored, broker, "RMQ_SYS_TRANS_HALF_TOPIC")
    before = halves()
    wait("a check by the Java broker", lambda: halves() > before)


def run(suite: Suite) -> None:
    cases: dict[str, Callable[[Path], None]] = {"one-broker": one_broker, "three-replicas": three_replicas}
    for journey in ("java-castor", "castor-java", "castor-java-castor") if LONG else ():
        cases[f"migrate-{journey}"] = functools.partial(migrate, journey.split("-"))
    for name, case in cases.items():
        if suite.castor and suite.only in name:
            suite.case(name, case, suite.directory / name)


if __name__ == "__main__":
    main(run)
