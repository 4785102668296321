"""rocketmq-streams and the Go gRPC SDK, on two groups and through a kill of a master.

Each program knows `send TOPIC BODY`, and a consumer group has the name of its topic. The word count also knows `start`,
and the Go program `push TOPIC`. A body is KEY:NUMBER. The contract with the caller is in ../run.
"""
from pathlib import Path

from tests.clients.interop.ecosystem.traffic import DELIVERY_SECONDS, ROUND, deliver
from tests.lib import builds, frames
from tests.lib.checks import check, wait
from tests.lib.clusters import TwoGroups
from tests.lib.drivers import Driver
from tests.lib.suites import Suite, main

HERE = Path(__file__).resolve().parent
STREAMS = "streams:1.1.1"
GO_TOPICS = {"GoPlain": "NORMAL", "GoOrdered": "FIFO", "GoDelayed": "DELAY", "GoTransaction": "TRANSACTION"}
QUEUES = 2  # In each group.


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


def go_grpc_sdk(world: World) -> None:
    for topic, kind in GO_TOPICS.items():
        world.new_topic(topic, kind)
    proxy = world.add_proxy({"remotingListenPort": -1}).start()
    with Driver(world.directory / "gosdk", builds.go(HERE / "gosdk"), proxy.address) as app:
        for topic in GO_TOPICS:
            app("push", topic)
        deliver(app, list(GO_TOPICS), world.fail_over)
    world.heal()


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
        for case in suite.select([rocketmq_streams, go_grpc_sdk]):
            suite.case(case.__name__, case, world)


if __name__ == "__main__":
    main(run)
