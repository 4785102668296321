#!/usr/bin/env python3
"""POP with the Java client 5.5.0, the Spring Boot starter, and the gRPC client through Apache's proxy.

The clients leave messages unacknowledged, a broker is killed, and they go on with their old handles. LONG=1 adds
the slow clients on one broker, and passes a store between the Java broker and Castor. The Java client 4.9 and the
Go client have no POP. The contract with the caller is in ../run.

An application reads these commands. Deliveries are written BODY#RETRIES.

  send TOPIC BODY...    pop TOPIC COUNT    ack TOPIC BODY...    change TOPIC BODY MS
  push TOPIC            starts a push consumer, which fails the first delivery of "fail"
  pushed                lists its deliveries
"""
import argparse
import contextlib
import json
import os
import pathlib
import signal
import subprocess
import sys
import time
from collections.abc import Callable

HERE = pathlib.Path(__file__).resolve().parent
sys.path[1:1] = [str(HERE.parent / "controller"), str(HERE.parent / "ha")]
import cluster  # noqa: E402
import quorum  # noqa: E402
from apps import POMS, App, build, start_proxy  # noqa: E402
from group import Group  # noqa: E402
from quorum import request, wait  # noqa: E402

CREATE_TOPIC, STATUS, MAX_OFFSET, ROUTE, CREATE_GROUP, SET_MODE = 17, 28, 30, 105, 200, 401
IMPL, LONG = os.environ["IMPL"], os.environ.get("LONG") == "1"
DIRECTORY = pathlib.Path(os.environ["CLUSTER_DIR"]) / "pop"
TYPES = {"Plain": "NORMAL", "Push": "NORMAL", "FIFO": "FIFO", "PRIORITY": "PRIORITY"}


def expect(what: str, got: object, want: object) -> None:
    if got != want:
        raise RuntimeError(f"{what}: got {got!r}, want {want!r}")


def receive(app: App, kind: str, want: str, batch: int = 0) -> None:
    """Pops until as many messages as wanted have arrived."""
    got: list[str] = []

    def complete() -> bool:
        got.extend(app("pop", kind, batch or len(want.split()) - len(got) or 32).split())
        return len(got) >= len(want.split())
    wait(f"{want} from {app.name}{kind}", complete, 60)
    expect(app.name + kind, " ".join(got), want)


def create(namesrv: int, broker: int, name: str, kind: str) -> None:
    """Creates a topic, and a group that pops it."""
    queues = 3 if kind == "PRIORITY" else 1
    group = {"groupName": name, "consumeMessageOrderly": kind == "FIFO"}
    mode = {"topic": name, "consumerGroup": name, "mode": "POP"}
    for header, _ in (
            request(broker, CREATE_TOPIC, topic=name, defaultTopic="TBW102", readQueueNums=queues, perm=6,
                    writeQueueNums=queues, topicFilterType="SINGLE_TAG", order="false",
                    attributes=f"+message.type={TYPES[kind]}"),
            request(broker, CREATE_GROUP, json.dumps(group).encode()),
            request(broker, SET_MODE, json.dumps(mode).encode())):
        expect(f"creating {name} ({header.get('remark')})", header.get("code"), 0)
    wait(f"the route of {name}", lambda: request(namesrv, ROUTE, topic=name)[0].get("code") == 0)


def start(stack: contextlib.ExitStack, names: list[str], namesrv: int, broker: int, cluster_name: str) -> list[App]:
    folder = DIRECTORY / f"clients-{namesrv}"
    for name in names:
        for kind in TYPES:
            create(namesrv, broker, name + kind, kind)
    return [App(stack, name, folder, start_proxy(stack, folder, namesrv, cluster_name) if name == "Grpc" else namesrv)
            for name in names]


def begin(app: App) -> None:
    """Leaves c, d and e in flight, and the ordered queue blocked by x, behind which y is acknowledged."""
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


def finish(app: App) -> None:
    receive(app, "Plain", "f#0")
    app("ack", "Plain", "c d f")
    app("change", "Plain", "e", 1)
    receive(app, "Plain", "e#1")
    app("ack", "Plain", "e")
    receive(app, "Plain", "")
    receive(app, "FIFO", "")
    app("change", "FIFO", "x", 1)
    receive(app, "FIFO", "x#2 y#2", 3 if IMPL == "castor" else 2)  # Apache would fill the batch up with z.
    app("ack", "FIFO", "y x")
    receive(app, "FIFO", "z#0")
    app("ack", "FIFO", "z")


def await_pushed(app: App, want: str) -> None:
    wait(f"{want} from {app.name}Push", lambda: set(want.split()) <= set(app("pushed").split()))


def await_in_flight(broker: int, want: int) -> None:
    wait(f"{want} messages in flight",
         lambda: int(json.loads(request(broker, STATUS)[1])["table"]["popInflightMessages"]) == want, 20)


def ride_through(apps: list[App], pushing: list[App], fault: Callable[[], int]) -> None:
    """Runs the applications across a fault, which returns the port of the next master."""
    simple = [app for app in apps if app.name != "Spring"]
    for app in pushing:
        app("push", "Push")
        app("send", "Push", "before fail")
    for app in pushing:
        await_pushed(app, "before#0 fail#0")
    for app in simple:
        begin(app)
    broker = fault()
    for app in simple:
        finish(app)
    for app in pushing:
        app("send", "Push", "after")
        await_pushed(app, "after#0 fail#1")
        expect(app.name, sorted(app("pushed").split()), ["after#0", "before#0", "fail#0", "fail#1"])
        header, _ = request(broker, MAX_OFFSET, topic=f"%RETRY%{app.name}Push_{app.name}Push", queueId=0)
        expect(f"the POP retries of {app.name}", header["extFields"]["offset"], "1")
    if IMPL == "castor":
        await_in_flight(broker, 0)


def one_broker(stack: contextlib.ExitStack) -> None:
    namesrv, broker = (int(os.environ[key].split(":")[1]) for key in ("NAMESRV", "BROKER_ADDR"))

    def restart() -> int:
        if IMPL == "castor":  # A killed Java broker forgets its latest offsets and ordered batches.
            print("@RESTART broker", flush=True)
            expect("restart", input(), "ok")
        return broker
    apps = start(stack, list(POMS) if LONG else ["Remoting"], namesrv, broker, cluster.CLUSTER_NAME)
    apps[0]("send", "PRIORITY", "1 0 9 2")
    ride_through(apps, apps if LONG else [], restart)
    receive(apps[0], "PRIORITY", "9#0 2#0 1#0 0#0")


def three_replicas(stack: contextlib.ExitStack) -> None:
    group = Group("castor", DIRECTORY / "group")
    stack.callback(group.stop)
    group.start_all()
    apps = start(stack, list(POMS), group.ports["namesrv"], group.ports[group.master()], quorum.CLUSTER_NAME)
    ride_through(apps, apps, lambda: int(group.kill_master().split(":")[1]))


class Store(cluster.Cluster):
    """A store that the Java broker and Castor use in turn."""

    def pass_to(self, impl: str) -> None:
        if "broker" in self.processes:
            self._end("broker", signal.SIGTERM)
            if impl == "java":
                castor = pathlib.Path(os.environ.get("CASTOR_BIN") or cluster.REPOSITORY / "bin") / "castor"
                subprocess.run([castor, "store", "export", "-c", self.directory / "broker" / "broker.conf"],
                               check=True, stdout=subprocess.DEVNULL)
        self.impl = impl
        self.start("broker")


def java_castor_java(stack: contextlib.ExitStack) -> None:
    cluster.START_SECONDS = cluster.STOP_SECONDS = 180  # The Java broker is slow on a busy machine.
    store = Store("castor", DIRECTORY / "store", {"portKeeperMillis": 0})
    stack.callback(store.stop)
    store.start("namesrv")
    store.pass_to("java")
    app, = start(stack, ["Remoting"], store.ports["namesrv"], store.ports["broker"], cluster.CLUSTER_NAME)
    begin(app)
    store.pass_to("castor")
    await_in_flight(store.ports["broker"], 5)
    finish(app)
    await_in_flight(store.ports["broker"], 0)

    begin(app)
    app("change", "Plain", "e", 8000)
    store.pass_to("java")
    got: list[str] = []

    def both_arrived() -> bool:
        got.extend(app("pop", "Plain", 32).split())
        return len(got) >= 2
    wait("the new and the expired message from the Java broker", both_arrived)
    expect("deliveries by the Java broker", sorted(got), ["e#1", "f#0"])
    receive(app, "FIFO", "")
    app("ack", "FIFO", "x")
    receive(app, "FIFO", "z#0")
    app("ack", "Plain", "e f")
    store.pass_to("castor")
    await_in_flight(store.ports["broker"], 3)  # c, d and z


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", default="", metavar="PATTERN")
    only = parser.parse_args().only
    cases = [one_broker]
    if IMPL == "castor":
        cases += [three_replicas, java_castor_java] if LONG else [three_replicas]
    cases = [case for case in cases if only in case.__name__]
    build(list(POMS))
    failed = 0
    for case in cases:
        began = time.monotonic()
        try:
            with contextlib.ExitStack() as stack:
                case(stack)
            print(f"ok {case.__name__} {1000 * (time.monotonic() - began):.0f}", flush=True)
        except (RuntimeError, subprocess.CalledProcessError) as error:
            failed += 1
            print(f"FAIL {case.__name__}: {error}", flush=True)
    print(f"{len(cases) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
