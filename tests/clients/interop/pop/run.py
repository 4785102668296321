"""POP with the Java client 5.5.1, the Spring Boot starter, and the gRPC client, on one broker through Apache's proxy.

The clients leave messages unacknowledged, a broker is killed, and they go on with their old handles. LONG=1 adds
the slow clients on one broker, and passes a store between the Java broker and Castor. The Java client 4.9 and the
Go client have no POP. The contract with the caller is in ../run.

An application reads these commands. Deliveries are written BODY#RETRIES.

  send TOPIC BODY...    pop TOPIC COUNT    ack TOPIC BODY...    change TOPIC BODY MS
  push TOPIC            starts a push consumer, which fails the first delivery of "fail" and reports to `pushed`
"""
import signal
from collections.abc import Callable
from pathlib import Path

from tests.lib import builds, clusters, frames
from tests.lib.checks import expect, wait
from tests.lib.clusters import CLUSTER_NAME, Cluster
from tests.lib.drivers import Driver
from tests.lib.recommended import SUITE_KEYS, Recommended
from tests.lib.servers import Server
from tests.lib.suites import LONG, Suite, main

HERE = Path(__file__).resolve().parent
APPS = {"Remoting": builds.CLIENT, "Grpc": "client-java:5.0.8", "Spring": builds.SPRING}
TYPES = {"Plain": "NORMAL", "Push": "NORMAL", "FIFO": "FIFO", "PRIORITY": "PRIORITY"}
SHORT_POLLS = {"grpcClientConsumerMinLongPollingTimeoutMillis": 300}
PROXY_KEYS = {"proxyMode": "CLUSTER", "rocketMQClusterName": CLUSTER_NAME, "localServeAddr": "127.0.0.1", **SHORT_POLLS}


class App:
    """A running application. Its topics are named after it, and each has a group of the same name that pops it."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.name, home, broker = name, cluster.directory / name, cluster.entry()
        for kind, message_type in TYPES.items():
            topic = name + kind
            broker.create_topic(topic, 3 if kind == "PRIORITY" else 1, f"+message.type={message_type}")
            broker.must(frames.CREATE_GROUP, {"groupName": topic, "consumeMessageOrderly": kind == "FIFO"})
            broker.must(frames.SET_REQUEST_MODE, {"topic": topic, "consumerGroup": topic, "mode": "POP"})
            cluster.await_route(topic)
        entry = cluster.namesrv
        if name == "Grpc":
            entry = cluster.proxy if isinstance(cluster, Recommended) else cluster.add_proxy(PROXY_KEYS, "java").start()
        command = builds.java(home, f"{name}App", HERE / "App.java", HERE / f"{name}App.java", artifacts=APPS[name])
        self.driver = cluster.enter_context(Driver(home, *command, entry.address, env=cluster.client_env))

    def __call__(self, verb: str, kind: str, *words: object) -> str:
        return self.driver(verb, self.name + kind, *" ".join(map(str, words)).split())

    def pushed(self, want: str) -> list[str]:
        return self.driver.received("pushed", *want.split(), seconds=90)


def receive(app: App, kind: str, want: str, batch: int = 0) -> None:
    """Pops until as many messages as wanted have arrived."""
    got: list[str] = []

    def complete() -> bool:
        got.extend(app("pop", kind, batch or len(want.split()) - len(got) or 32).split())
        return len(got) >= len(want.split())
    wait(f"{want} from {app.name}{kind}", complete, 60)
    expect(" ".join(got), want, app.name + kind)


def begin(app: App) -> None:
    """Leaves c, d and e in flight, and the ordered queue blocked by x, behind which y is acknowledged.

    Each repetition of x brings y again, and counts for both.
    """
    receive(app, "Plain", "")
    app("send", "Plain", "a b c d e f")
    receive(app, "Plain", "a#0 b#0 c#0 d#0 e#0")
    app("ack", "Plain", "a b")
    app("change", "Plain", "d", 900_000)
    app("send", "FIFO", "x y z")
    receive(app, "FIFO", "x#0 y#0")
    app("ack", "FIFO", "y")
    app("change", "FIFO", "x", 1)
    receive(app, "FIFO", "x#1 y#1")
    app("ack", "FIFO", "y")


def finish(app: App, impl: str = "castor") -> None:
    receive(app, "Plain", "f#0")
    app("ack", "Plain", "c d f")
    app("change", "Plain", "e", 1)
    receive(app, "Plain", "e#1")
    app("ack", "Plain", "e")
    receive(app, "Plain", "")
    receive(app, "FIFO", "")
    app("change", "FIFO", "x", 1)
    receive(app, "FIFO", "x#2 y#2", 3 if impl == "castor" else 2)  # Apache would fill the batch with z.
    app("ack", "FIFO", "y x")
    receive(app, "FIFO", "z#0")
    app("ack", "FIFO", "z")


def await_in_flight(broker: Server, want: int) -> None:
    wait(f"{want} messages in flight", lambda: broker.figure("popInflightMessages") == want, 20)


def ride_through(cluster: Cluster, apps: list[App], pushing: list[App], fault: Callable[[], object]) -> None:
    simple = [app for app in apps if app.name != "Spring"]
    for app in pushing:
        app("push", "Push")
        app("send", "Push", "before fail")
    for app in pushing:
        app.pushed("before#0 fail#0")
    for app in simple:
        begin(app)
    fault()
    broker = cluster.master()
    for app in simple:
        finish(app, cluster.impl)
    for app in pushing:
        app("send", "Push", "after")
        expect(sorted(app.pushed("after#0 fail#1")), ["after#0", "before#0", "fail#0", "fail#1"], app.name)
        retries = broker.must(frames.MAX_OFFSET, topic=f"%RETRY%{app.name}Push_{app.name}Push", queueId=0)
        expect(retries.fields["offset"], "1", f"the POP retries of {app.name}")
    if cluster.impl == "castor":
        await_in_flight(broker, 0)


def one_broker(directory: Path, impl: str) -> None:
    with clusters.single(directory, impl).start() as cluster:
        apps = [App(cluster, name) for name in (APPS if LONG else ["Remoting", "Grpc"])]
        apps[0]("send", "PRIORITY", "1 0 9 2")
        # A killed Java broker forgets its latest offsets and ordered batches.
        ride_through(cluster, apps, apps if LONG else [], cluster.restart if impl == "castor" else lambda: None)
        receive(apps[0], "PRIORITY", "9#0 2#0 1#0 0#0")


def three_replicas(directory: Path, _: str) -> None:
    with Recommended(directory, {**SUITE_KEYS, **SHORT_POLLS}).start() as group:
        apps = [App(group, name) for name in APPS]
        ride_through(group, apps, apps, group.kill_master)


def java_castor_java(directory: Path, _: str) -> None:
    with clusters.single(directory, keys={"portKeeperMillis": 0}) as cluster:
        cluster.broker.impl = "java"
        exchange_store(cluster.start(), App(cluster, "Remoting"))


def exchange_store(cluster: Cluster, app: App) -> None:
    broker = cluster.broker

    def pass_to(impl: str) -> None:
        broker.end(signal.SIGTERM, 180)  # The Java broker is slow on a busy machine.
        if impl == "java":
            broker.export()
        broker.impl = impl
        cluster.heal()

    begin(app)
    pass_to("castor")
    await_in_flight(broker, 5)
    finish(app)
    await_in_flight(broker, 0)

    begin(app)
    app("change", "Plain", "e", 8000)
    pass_to("java")
    got: list[str] = []

    def both_arrived() -> bool:
        got.extend(app("pop", "Plain", 32).split())
        return len(got) >= 2
    wait("the new and the expired message from the Java broker", both_arrived)
    expect(sorted(got), ["e#1", "f#0"], "deliveries by the Java broker")
    receive(app, "FIFO", "")
    app("ack", "FIFO", "x")
    receive(app, "FIFO", "z#0")
    app("ack", "Plain", "e f")
    pass_to("castor")
    await_in_flight(broker, 3)  # c, d and z


def run(suite: Suite) -> None:
    suite.each([one_broker])
    if suite.castor:
        suite.each([three_replicas, java_castor_java] if LONG else [three_replicas])


if __name__ == "__main__":
    main(run)
