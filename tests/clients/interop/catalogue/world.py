"""The cluster of the catalogue, the programs that hold its clients, and the checks that applications share.

The Java programs read `VERB KEY=VALUE...`, and a consumer reports each message under its name.

  push, lite, simple   start the consumer `name` of a `group`, for some `topics` and `tags`
  send                 sends `bodies` with a `tag` to a `topic`; the number at the end of a body selects its queue
  stop                 shuts down the client `name`, or all clients
"""
import collections
import itertools
import json
import time
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from tests.lib import builds, clusters, frames, recommended
from tests.lib.checks import eventually, until, wait
from tests.lib.clusters import CLUSTER_NAME
from tests.lib.drivers import Driver
from tests.lib.servers import LOOPBACK
from tests.lib.suites import Suite

HERE = Path(__file__).resolve().parent
CONSUMER_CONNECTIONS, DELETE_GROUP, BACKLOGS = 203, 207, 1971
NOT_ONLINE = 206
QUEUES, COUNT = 4, 40
DEADLINE = 90  # It bounds a wait for something that must happen, and is no claim about speed.
APACHE_SECONDS = 45  # How long Apache gets for what it does not promise. It covers a heartbeat of each client.
BROKER_KEYS = {
    "timerWheelEnable": "true", "transactionTimeOut": 1000, "transactionCheckInterval": 1000,
    "transactionCheckMax": 1000, "cleanResourceInterval": 200,
    "channelExpiredTimeout": 24 * 3600_000,  # A step of the clock must not make the last heartbeats look old.
}
APACHE_KEYS = {**clusters.SHORT_SPIN, **clusters.UNSAVED_TIMERS}
PROXY_KEYS = {"proxyMode": "CLUSTER", "rocketMQClusterName": CLUSTER_NAME, "localServeAddr": LOOPBACK,
              "useEndpointPortFromRequest": True}
JAVA = {"remoting": ("Remoting", builds.CLIENT), "doomed": ("Remoting", builds.CLIENT),
        "grpc": ("Grpc", "client-java:5.0.8"), "spring": ("Spring", builds.SPRING)}


class Reader(NamedTuple):
    """A running consumer. Those of one audience share the messages of a topic."""

    audience: str
    topics: Sequence[str]
    queues: Sequence[int] = range(QUEUES)
    is_ordered: bool = False


class World:
    """The recommended cluster, or a broker and a proxy of Apache. The program `doomed` is there to be killed."""

    def __init__(self, suite: Suite, has_go: bool, more_keys: frames.Fields = {},
                 prepare: Callable[[recommended.Recommended], None] = lambda _: None) -> None:
        self.castor, self.clock_file = suite.castor, suite.directory / "clock"
        keys = recommended.ALSO_PLAIN_TEXT if has_go else {}
        keys = {**BROKER_KEYS, **(keys if suite.castor else APACHE_KEYS), **more_keys}
        self.cluster = suite.enter_context(recommended.or_peer(suite.directory, suite.impl, keys))
        if isinstance(self.cluster, recommended.Recommended):
            prepare(self.cluster)
            self.proxy = self.cluster.proxy
            for host in self.cluster.hosts.values():  # Their brokers add the duration in this file to their clocks.
                host.subcommand, host.env["CASTOR_CHAOS_CLOCK"] = "chaos-server", str(self.clock_file)
        else:
            self.proxy = self.cluster.add_proxy(PROXY_KEYS)
        self.readers: dict[str, Reader] = {}
        self.senders: dict[str, Callable[[list[str]], list[str]]] = {}  # Each sends as its topic's application does.
        self.plain_topics: list[str] = []
        self.groups: set[str] = set()
        self.owners: dict[str, Driver] = {}  # By the name of a consumer.
        self.may_kill: Callable[[], bool] = lambda: True
        self.rounds = itertools.count()
        with ThreadPoolExecutor() as pool:
            started = pool.submit(self.cluster.start)
            self.programs = dict(zip(JAVA, pool.map(self.java, JAVA), strict=True))
            started.result()
        self.entry = self.cluster.entry()
        if not suite.castor:
            self.proxy.start()

    def java(self, name: str) -> Driver:
        main, artifacts = JAVA[name]
        command = builds.java(self.cluster.directory / name, main, HERE / f"{main}.java", HERE / "Options.java",
                              artifacts=artifacts, heap="512m")
        return self.launch(name, *command, (self.proxy if name == "grpc" else self.cluster.namesrv).address)

    def launch(self, name: str, *command: object) -> Driver:
        return self.cluster.enter_context(Driver(self.cluster.directory / name, *command, env=self.cluster.client_env))

    def topic(self, name: str, queues: int = QUEUES, kind: str = "NORMAL", hours: int = 1) -> str:
        """Creates a topic whose messages expire after some hours."""
        attributes = f"+message.type={kind},+reserve.time={hours}"
        if kind == "NORMAL":
            self.plain_topics.append(name)
        return self.cluster.create_topic(name, queues, attributes)

    def group(self, name: str, **settings: object) -> str:
        """Creates a consumer group as an operator does, so that it cannot count as thrown away."""
        until(f"the group {name}", lambda: self.entry.must(frames.CREATE_GROUP, {"groupName": name, **settings}))
        return name

    def retrying_group(self, name: str) -> None:
        """Creates a group with its retry topic. A client finds a newer retry topic only after up to 50 s."""
        self.cluster.create_topic(f"%RETRY%{self.group(name)}", 1)

    def committed(self, group: str, topic: str) -> int:
        replies = (self.entry.call(frames.QUERY_OFFSET, consumerGroup=group, topic=topic, queueId=queue)
                   for queue in range(QUEUES))
        return sum(int(reply.fields.get("offset", 0)) for reply in replies)

    def lag(self, group: str) -> int:
        return int(json.loads(self.entry.must(BACKLOGS, {"groups": [group]}).body)["groups"][0].get("lag", 0))

    def delete_group(self, name: str) -> None:
        self.await_leaving(name)
        until(f"the deletion of {name}", lambda: self.entry.must(DELETE_GROUP, groupName=name, cleanOffset="true"))

    def service(self, name: str, queues: int = QUEUES, kind: str = "NORMAL", hours: int = 1) -> str:
        """Creates a topic and a consumer group of one name."""
        self.group(name, consumeMessageOrderly=kind == "FIFO")
        return self.topic(name, queues, kind, hours)

    def job(self, name: str) -> str:
        """Like service, for consumers that do not always run. Their messages may wait for hours."""
        self.group(name, attributes={"+alerts.lagging": "false"} if self.castor else {})
        return self.topic(name, hours=48)

    def command(self, program: str, verb: str, **options: object) -> None:
        self.programs[program](verb, *(f"{key}={value}" for key, value in options.items()))

    def start(self, group: str, member: str = "", verb: str = "push", program: str = "remoting",
              **options: object) -> str:
        """Starts a consumer and returns its name. By default it reads the topic that is named like its group."""
        name = group + member
        self.groups.add(group)
        self.owners[name] = self.programs[program]
        self.command(program, verb, **{"name": name, "group": group, "topics": group, **options})
        if program != "doomed" and not options.keys() & {"idle", "stuck", "slow", "postpones"}:
            queues = [int(queue) for queue in str(options.get("queues", "0,1,2,3")).split(",")]
            self.readers[name] = Reader(name if "broadcast" in options else group,
                                        str(options.get("topics", group)).split(","), queues, "orderly" in options)
        return name

    def stop(self, name: str) -> None:
        self.readers.pop(name, None)
        self.owners[name]("stop", f"name={name}")

    def await_leaving(self, group: str) -> None:
        wait(f"the members of {group} to leave",
             lambda: self.entry.call(CONSUMER_CONNECTIONS, consumerGroup=group).code == NOT_ONLINE, DEADLINE)

    def kill_doomed(self) -> None:
        if doomed := self.programs.pop("doomed", None):
            wait("the time to kill a program", self.may_kill, DEADLINE)
            doomed.end()

    def shut_down(self) -> None:
        """Shuts down the clients of the Java programs in order, and kills the other programs."""
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda program: program("stop"), self.programs.values()))
        for program in set(self.owners.values()) - set(self.programs.values()):
            program.close()
        for group in self.groups:
            self.await_leaving(group)

    def bodies(self, count: int = COUNT, label: str = "m") -> list[str]:
        """Returns bodies that no other call returns."""
        number = next(self.rounds)
        return [f"{label}{number}-{i}" for i in range(count)]

    def send(self, topic: str, bodies: Sequence[str] = (), tag: str = "paid", program: str = "remoting",
             **options: object) -> list[str]:
        """Sends the bodies, or else COUNT new ones, and returns them."""
        sent = list(bodies) or self.bodies()
        self.command(program, "send", topic=topic, tag=tag, bodies=",".join(sent), **options)
        self.senders[topic] = lambda more: self.send(topic, more, "paid", program, **options)
        return sent

    def received(self, name: str) -> list[str]:
        return [body.partition("@")[0] for body in list(self.owners[name].bodies[name])]  # Go's program adds more.

    def await_reading(self, topic: str, name: str) -> None:
        """Sends messages until a consumer has received one."""
        wait(f"a message at {name}", lambda: self.send(topic, self.bodies(QUEUES)) and self.received(name), DEADLINE, 1)

    def got(self, names: Iterable[str], bodies: Iterable[str]) -> list[str]:
        """Returns each delivery of these bodies to some consumers, in the order of arrival."""
        wanted = set(bodies)
        rows = [row for name in names for row in zip(self.owners[name].times[name], self.received(name), strict=False)]
        return [body for _, body in sorted(rows, key=lambda row: row[0]) if body in wanted]

    def missing(self, names: Sequence[str], bodies: Sequence[str], times: int = 1) -> list[str]:
        counts = collections.Counter(self.got(names, bodies))
        return [body for body in bodies if counts[body] < times]

    def arrive(self, names: Sequence[str], bodies: Sequence[str], times: int = 1, seconds: float = DEADLINE) -> str:
        """Waits until some consumers together have received each body that often, and returns the figures."""
        began = time.monotonic()
        wait(lambda: f"{self.missing(names, bodies, times)} at {names}",
             lambda: not self.missing(names, bodies, times), seconds)
        return f"{len(bodies)} of {len(bodies)} in {time.monotonic() - began:.1f} s"

    def audiences(self) -> dict[tuple[str, str], list[str]]:
        """Returns the running consumers by their audience and by each topic that has had messages."""
        audiences = collections.defaultdict(list)
        for name, reader in self.readers.items():
            for topic in set(reader.topics) & set(self.senders):
                audiences[reader.audience, topic].append(name)
        return audiences

    def arrive_in_their_queues(self, names: Sequence[str], bodies: Sequence[str]) -> None:
        self.arrive(names, [body for i, body in enumerate(bodies) if i % QUEUES in self.readers[names[0]].queues])

    def arrive_on_castor(self, names: Sequence[str], bodies: Sequence[str], times: int = 1) -> str:
        """Is arrive for messages that Apache loses or holds back. There it only counts them."""
        if self.castor:
            return self.arrive(names, bodies, times)
        began = time.monotonic()
        eventually(lambda: not self.missing(names, bodies, times), APACHE_SECONDS)
        count = len(bodies) - len(self.missing(names, bodies, times))
        return f"{count} of {len(bodies)} in {time.monotonic() - began:.1f} s"

    def divide(self, topic: str, names: Sequence[str], is_fair: Callable[[list[int]], bool], pause: float = 0) -> str:
        """Sends rounds until the members share one fairly and get no message twice. No round may lose a message.

        Members take some time to act on a change of their group, so the first rounds may be uneven.
        """
        began, shares = time.monotonic(), list[int]()

        def is_divided() -> bool:
            bodies = self.bodies()
            for part in [[body] for body in bodies] if pause else [bodies]:
                self.send(topic, part)
                time.sleep(pause)
            self.arrive(names, bodies)
            shares[:] = [len(self.got([name], bodies)) for name in names]
            return sum(shares) == COUNT and is_fair(shares)

        wait(lambda: f"a fair division of {topic}, not {shares}", is_divided, DEADLINE, 1)
        return f"shares {shares} after {time.monotonic() - began:.1f} s"

    def divide_evenly(self, topic: str, names: Sequence[str]) -> str:
        return self.divide(topic, names, lambda shares: len(set(shares)) == 1)
