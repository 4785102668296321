"""rocketmq-streams, Spring Cloud Stream and the Go gRPC SDK, on two groups and through a kill of a master.

Each program knows `send TOPIC BODY`, and a consumer group has the name of its topic. The word count also knows `start`,
and the Go program `push TOPIC`. A body is KEY:NUMBER. The contract with the caller is in ../run.
"""
import itertools
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.lib import builds, frames
from tests.lib.checks import check, expect, wait
from tests.lib.clusters import TwoGroups
from tests.lib.drivers import Driver
from tests.lib.suites import Suite, main

HERE = Path(__file__).resolve().parent
STREAMS = "streams:1.1.1"
CLOUD_STREAM = "com.alibaba.cloud:spring-cloud-starter-stream-rocketmq:2023.0.3.3"
GO_TOPICS = {"GoPlain": "NORMAL", "GoOrdered": "FIFO", "GoDelayed": "DELAY", "GoTransaction": "TRANSACTION"}
SPRING_TOPICS = ["SpringPlain", "SpringOrdered"]
QUEUES, KEYS, ROUND = 2, 4, 20  # QUEUES is for each group.
DELIVERY_SECONDS = 120  # A lease or a lock of the dead master's time may have to end first.


class World(TwoGroups):
    def __init__(self, directory: Path) -> None:
        super().__init__(directory, {"transactionCheckInterval": 1000, "transactionTimeOut": 1000})

    def new_topic(self, topic: str, kind: str = "") -> None:
        """Creates a topic, and a consumer group that starts at its first message."""
        for master in map(self.master_of, self.NAMES):
            master.create_topic(topic, QUEUES, kind and f"+message.type={kind}")
            master.must(frames.CREATE_GROUP, {"groupName": topic, "consumeMessageOrderly": kind == "FIFO"})
            for queue in range(QUEUES):
                master.must(frames.COMMIT_OFFSET, consumerGroup=topic, topic=topic, queueId=queue, commitOffset=0)
        wait(f"the route of {topic}", lambda: len(
            self.namesrv.call(frames.ROUTE, topic=topic).json().get("queueDatas", [])) == len(self.NAMES))

    def java(self, name: str, artifacts: str) -> Driver:
        home = self.directory / name
        command = builds.java(home, name, HERE / f"{name}.java", artifacts=artifacts)
        command.insert(1, f"-Djava.io.tmpdir={home}")
        return Driver(home, *command, self.namesrv.address)

    def fail_over(self) -> None:
        """Kills the master of a."""
        self.master_of("a").end()
        successor = self.master_of("a")
        wait("the route of the new master", lambda: self.routed("a").get("0") == successor.address)

    def through_a_kill(self, send: Callable[[int], bool]) -> None:
        """Sends numbers before, during and after a failover. send reports whether one was acknowledged."""
        acknowledged: list[int] = []
        stop = threading.Event()

        def produce() -> None:
            for number in itertools.takewhile(lambda _: not stop.wait(0.02), itertools.count()):
                if send(number):
                    acknowledged.append(number)

        def await_round() -> None:
            goal = len(acknowledged) + ROUND
            wait("acknowledged sends", lambda: len(acknowledged) >= goal or producer.done())

        with ThreadPoolExecutor(1) as pool:
            producer = pool.submit(produce)
            try:
                await_round()
                self.fail_over()
                await_round()
            finally:
                stop.set()
            producer.result()
        self.heal()


def deliver(world: World, app: Driver, topics: list[str]) -> None:
    """Checks that each acknowledged message arrives, and that the first deliveries of an ordered key are in order."""
    sent: dict[str, list[str]] = {topic: [] for topic in topics}

    def send(number: int) -> bool:
        body = f"{number % KEYS}:{number}"
        accepted = [topic for topic in topics if app.attempt("send", topic, body)[0]]
        for topic in accepted:
            sent[topic].append(body)
        return accepted == topics

    world.through_a_kill(send)
    for topic, bodies in sent.items():
        received = dict.fromkeys(app.received(topic, *bodies, seconds=DELIVERY_SECONDS))
        for key in range(KEYS) if topic.endswith("Ordered") else ():
            own = [body for body in bodies if body.startswith(f"{key}:")]
            expect([body for body in received if body in own], own, f"the order in {topic}")


def go_grpc_sdk(world: World) -> None:
    for topic, kind in GO_TOPICS.items():
        world.new_topic(topic, kind)
    proxy = world.add_proxy({"remotingListenPort": -1}).start()
    with Driver(world.directory / "gosdk", builds.go(HERE / "gosdk"), proxy.address) as app:
        for topic in GO_TOPICS:
            app("push", topic)
        deliver(world, app, list(GO_TOPICS))


def spring_cloud_stream(world: World) -> None:
    for topic in SPRING_TOPICS:
        world.new_topic(topic)
    with world.java("CloudStream", CLOUD_STREAM) as app:
        deliver(world, app, SPRING_TOPICS)


def reads_every_queue(job: Driver) -> bool:
    """The job's client, 5.0.0, goes to the end of a queue whenever its first pull there fails, also on Apache's broker.

    So the master may die only after a message in each queue.
    """
    probes = [f"probe{number}" for number in range(64)]
    if all(f"{word}=1" in job.bodies["counts"] for word in probes):
        return True
    for line in range(8):
        job("send", "Lines", " ".join(probes[line::8]))
    return False


def count(job: Driver, numbers: range) -> None:
    for number in numbers:
        job("send", "Lines", f"every word{number}")
    job.received("counts", f"every={numbers.stop}", *(f"word{number}=1" for number in numbers),
                 seconds=DELIVERY_SECONDS)


def rocketmq_streams(world: World) -> None:
    """At its first start the job creates its own topics, among them a static one for its state.

    The master dies between two rounds, because the job drops its batch if one of its own sends fails.
    """
    for topic in "Lines", "Counts":
        world.new_topic(topic)
    with world.java("WordCount", STREAMS) as job:
        job("start")
        wait("counts from every queue", lambda: reads_every_queue(job), pause=1)
        count(job, range(ROUND))
        world.fail_over()
        count(job, range(ROUND, 2 * ROUND))
        check("recover error" not in job.log(), f"the job could not read its state: {job.log()[-2000:]}")
    world.heal()


def run(suite: Suite) -> None:
    if not suite.castor:  # Apache's group does not survive the kill; see ../run.
        return
    with World(suite.directory).start() as world:
        for case in suite.select([rocketmq_streams, spring_cloud_stream, go_grpc_sdk]):
            suite.case(case.__name__, case, world)


if __name__ == "__main__":
    main(run)
