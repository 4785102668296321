"""The cluster, the clients and the messages that the cases look at."""
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.lib import frames
from tests.lib.checks import check, expect, until
from tests.lib.clusters import CLUSTER_NAME, TwoGroups
from tests.lib.mqadmin import MQAdmin, Result
from tests.lib.servers import Server

ROOT = {"accessKey": "root", "secretKey": "root-password"}
KEYS = {"authenticationEnabled": "true", "authorizationEnabled": "true",
        "initAuthenticationUser": '{"username":"root","password":"root-password"}',
        "innerClientAuthenticationCredentials": '{"accessKey":"inner","secretKey":"inner-password"}'}
TOPIC, PRODUCER, ONLINE, OFFLINE = "Orders", "producer", "online", "offline"
QUEUES, PER_QUEUE = 2, 3  # On each group.
ALL_QUEUES = [(name, queue) for name in TwoGroups.NAMES for queue in range(QUEUES)]
MESSAGES = len(ALL_QUEUES) * PER_QUEUE
GET_CONFIG, ALL_GROUPS = 26, 201
DEADLINE_SECONDS = 30


class World(TwoGroups):
    """One topic, a producer, a consumer group that has consumed everything, and one that has never been online.

    The groupAddress of the group a leads to a follower. The group b has none.
    """

    def __init__(self, directory: Path) -> None:
        super().__init__(directory, KEYS)
        for replica in self.replicas("a"):
            replica.keys["groupAddress"] = self.replicas("a")[-1].address
        self.ran: set[str] = set()
        self.sent: dict[str, tuple[str, str]] = {}  # The message id and the offset id, by key.

    def setup(self) -> None:
        (self.directory / "mqadmin/conf").mkdir(parents=True)
        (self.directory / "mqadmin/conf/tools.yml").write_text(json.dumps(ROOT))
        self.admin = MQAdmin(self)
        self.new_topic(TOPIC)
        self.all("updateSubGroup", "-g", OFFLINE).ok()
        self.admin("@producer", PRODUCER, "").ok()
        for name, queue in ALL_QUEUES:
            for number in range(PER_QUEUE):
                key = f"{name}{queue}-{number}"
                self.sent[key] = self.send(TOPIC, f"{name}:{queue}", key)
        self.admin("@consumer", ONLINE, TOPIC, "*").ok()
        self.until("all messages", lambda: set(self.admin("@consumed", ONLINE).lines()) == set(self.sent))

    def all(self, command: str, *words: object) -> Result:
        """Runs a command for the cluster."""
        self.ran.add(command)
        return self.admin(command, "-c", CLUSTER_NAME, *words)

    def send(self, topic: str, queue: str, key: str) -> tuple[str, str]:
        """Sends a message whose body is its key, and returns its two ids."""
        unique, offset_id, _ = self.admin("@send", PRODUCER, topic, queue, "tag", key, key).ok().out.split()
        return unique, offset_id

    def new_topic(self, topic: str, *words: object) -> None:
        self.all("updateTopic", "-t", topic, "-r", QUEUES, "-w", QUEUES, *words).ok()
        self.await_queues(topic, (QUEUES, 6))

    def await_queues(self, topic: str, want: tuple[int, int] | None) -> None:
        """Waits until the route has these write queues and this permission on both groups, or there is none."""
        def routed() -> None:
            queues = self.namesrv.call(frames.ROUTE, topic=topic).json().get("queueDatas", [])
            expect({q["brokerName"]: (q["writeQueueNums"], q["perm"]) for q in queues},
                   dict.fromkeys(self.NAMES, want) if want else {}, "queues")

        self.until(f"the route of {topic}", routed)

    def ask(self, broker: Server, code: int, user: str = "root", password: str = ROOT["secretKey"],
            **fields: object) -> frames.Reply:
        """Sends a signed request, so that an effect is not judged by the tool that has caused it."""
        return broker.call(code, **frames.signed(fields, user, password))

    def on_each(self, what: str, read: Callable[[Server], object], want: object) -> None:
        """Waits until each of the six replicas gives an answer."""
        self.until(what, lambda: expect({b.name: read(b) for b in self.brokers},
                                        {b.name: want for b in self.brokers}, "the replicas"))

    def topic(self, broker: Server, name: str) -> dict[str, Any]:
        return dict(self.ask(broker, frames.ALL_TOPICS).json()["topicConfigTable"].get(name, {}))

    def group(self, broker: Server, name: str) -> dict[str, Any]:
        return dict(self.ask(broker, ALL_GROUPS).json()["subscriptionGroupTable"].get(name, {}))

    def setting(self, broker: Server, key: str) -> str:
        lines = self.ask(broker, GET_CONFIG).body.decode().splitlines()
        return next(line.split("=", 1)[1] for line in lines if line.startswith(f"{key}="))

    def offsets(self, broker: Server, group: str) -> list[int]:
        replies = (self.ask(broker, frames.QUERY_OFFSET, consumerGroup=group, topic=TOPIC, queueId=queue)
                   for queue in range(QUEUES))
        return [int(reply.fields.get("offset", -1)) for reply in replies]

    def masters(self) -> list[Server]:
        return [self.master_of(name) for name in self.NAMES]

    def write_json(self, name: str, value: object) -> Path:
        path = self.admin.directory / name
        path.write_text(json.dumps(value))
        return path

    def until(self, what: str, step: Callable[[], object]) -> None:
        until(what, step, DEADLINE_SECONDS)


def names(result: Result, servers: list[Server]) -> None:
    """Checks that a command has succeeded, and has named each server."""
    check(servers, "no server is expected")
    result.has(*(server.address for server in servers))
