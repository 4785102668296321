"""Groups of three replicas with static topics, and applications that send and consume numbered keys."""

import itertools
from pathlib import Path

from tests.lib import CASTOR, builds, frames
from tests.lib.checks import check, expect, wait
from tests.lib.clusters import CLUSTER_NAME, TwoGroups
from tests.lib.drivers import Driver
from tests.lib.processes import output
from tests.lib.servers import Server

HERE = Path(__file__).resolve().parent
GROUPS, QUEUES, KEYS = list(TwoGroups.NAMES), 4, 8
ROUTE_SECONDS = 30  # Java's clients ask for routes this often.
ARTIFACTS = {"Remoting": builds.CLIENT, "Grpc": "client-java:5.0.8"}
CLIENT_OF = {"Remoting": "Remoting", "Pop": "Remoting", "Grpc": "Grpc", "Simple": "Grpc"}  # By application.


class World(TwoGroups):
    def heal(self) -> None:
        super().heal()
        wait("level 3", lambda: all(self.master_of(group).figure("formatLevel") >= 3 for group in GROUPS))

    def admin(self, *words: object) -> str:
        """Runs Castor's mqadmin."""
        return output(CASTOR, "admin", *words, "-n", self.namesrv.address, env={"TMPDIR": str(self.directory)})

    def start_apps(self) -> list["App"]:
        """Starts all applications. Their topics must have all queues on the group a."""
        proxy = self.add_proxy({"rocketMQClusterName": CLUSTER_NAME, "remotingListenPort": -1}).start()
        for name in "Grpc", "Simple":
            self.admin("updateTopic", "-c", CLUSTER_NAME, "-t", name, "-a", "+message.type=FIFO")
            self.admin("updateSubGroup", "-c", CLUSTER_NAME, "-g", name, "-o", "true")
            for queue in range(QUEUES):  # A new group of POP consumers would start at the end.
                self.master_of("a").must(frames.COMMIT_OFFSET, consumerGroup=name, topic=name, queueId=queue,
                                         commitOffset=0)
        self.admin("updateSubGroup", "-c", CLUSTER_NAME, "-g", "Pop")
        self.admin("setConsumeMode", "-c", CLUSTER_NAME, "-t", "Pop", "-g", "Pop", "-m", "POP")
        apps = []
        for name, client in CLIENT_OF.items():  # One by one, because a starting client waits only 3 s for its route.
            apps.append(App(self, name, proxy if client == "Grpc" else self.namesrv))
            apps[-1].await_round(0)
        return apps

    def leaders(self, topic: str) -> dict[str, int]:
        """Returns the number of queues of each group that leads some."""
        route = self.namesrv.must(frames.ROUTE, topic=topic).json()["topicQueueMappingByBroker"]
        return {group: len(info["currIdMap"]) for group, info in route.items() if info["currIdMap"]}


class App:
    """A running Keyed.java. Its topic and its consumer group have its name."""

    def __init__(self, world: World, name: str, entry: Server) -> None:
        self.name, self.client, home = name, CLIENT_OF[name], world.directory / name
        command = builds.java(home, f"{self.client}Keyed", HERE / "Keyed.java", HERE / f"{self.client}Keyed.java",
                              artifacts=ARTIFACTS[self.client])
        self.driver = world.enter_context(Driver(home, *command, entry.address, name))

    @property
    def refused(self) -> list[str]:
        return self.driver.bodies["refused"]

    def newest(self) -> int:
        return max((int(body.split(":")[1]) for body in list(self.driver.bodies["got"])), default=0)

    def await_round(self, number: int) -> None:
        self.driver.received("got", *(f"{key}:{number}" for key in range(KEYS)), seconds=120)

    def await_progress(self) -> None:
        self.await_round(self.newest() + 20)

    def longest_gap(self, since: float) -> float:
        """Returns the longest time in which the consumer got no message of some key."""
        deliveries = list(zip(self.driver.bodies["got"], self.driver.times["got"], strict=False))
        by_key = ([at for body, at in deliveries if body.startswith(f"{key}:")] for key in range(KEYS))
        return max(end - begin for times in by_key for begin, end in itertools.pairwise(times) if end > since)

    def audit(self) -> int:
        """Stops the producer, checks the order of first deliveries, and returns the number of repeated ones."""
        rounds = int(self.driver("stop"))
        self.await_round(rounds - 1)
        if self.name == "Pop":  # It consumes concurrently, so that earlier rounds may still be under way.
            for number in range(rounds):
                self.await_round(number)
        got = list(self.driver.bodies["got"])
        for key in range(KEYS):
            numbers = [int(body.split(":")[1]) for body in dict.fromkeys(got) if body.startswith(f"{key}:")]
            if self.name == "Pop":
                numbers.sort()
            wrong = next((i for i, number in enumerate(numbers) if number != i), None)
            check(wrong is None, f"{self.name}: key {key} has {numbers[wrong:][:5]} in the place of {wrong}")
            expect(len(numbers), rounds, f"the messages of key {key} in {self.name}")
        return len(got) - rounds * KEYS
