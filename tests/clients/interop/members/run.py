"""Members of one group that differ, share a client id, or die, with the Java clients 4.9 and 5 and the Go client.

All groups run side by side on three replicas. Each gets messages before and after the master is killed. Apache
RocketMQ loses or doubles them, so --peer runs nothing. LONG=1 adds the Spring Boot starter and a second broker group.
The contract with the caller is in ../run.

A program reads these commands. KIND is push, orderly, pop or sql.

  start GROUP INSTANCE KIND TOPIC FILTER    starts a consumer
  locked GROUP                              the time of the oldest grant of its locks, in ms, or 0 (only Java)
"""
import collections
import itertools
import re
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from tests.lib import CASTOR, builds, clusters, frames
from tests.lib.checks import check, eventually, expect, until, wait
from tests.lib.clusters import Cluster
from tests.lib.drivers import Driver
from tests.lib.processes import execute
from tests.lib.recommended import ALSO_PLAIN_TEXT, SUITE_KEYS, Recommended
from tests.lib.servers import Server, start_all
from tests.lib.suites import LONG, Suite, main

HERE = Path(__file__).resolve().parent
CONSUMER_CONNECTIONS = 203
QUEUES, COUNT, TAKEOVER_SECONDS = 4, 40, 35
NARROW, WIDE = "paid", "paid || refunded"


class Member(NamedTuple):
    program: str
    kind: str
    filter: str = "*"
    instance: str = ""  # By default the name of the program.
    topic: str = ""  # By default the name of the group.


# The members of a group start in this order.
WIDENED = {
    "Push": [Member("java4", "push", NARROW), Member("go", "push", WIDE)],
    "PushOldLast": [Member("java4", "push", WIDE), Member("java5", "push", NARROW), Member("go", "push", NARROW)],
    "Orderly": [Member("java4", "orderly", NARROW), Member("java5", "orderly", WIDE)],
    "OrderlyOldLast": [Member("java4", "orderly", WIDE), Member("go", "orderly", NARROW)],
    "Pop": [Member("java5", "pop", NARROW), Member("java5", "pop", WIDE, "other")],
    "PopOldLast": [Member("java5", "pop", WIDE), Member("java5", "pop", NARROW, "other")],
    "Sql": [Member("java4", "sql", "TAGS = 'paid'"), Member("java5", "sql", "TAGS IN ('paid', 'refunded')")],
}
TOPICS = {"Topics": [Member(program, "push", topic=f"Of-{program}") for program in ("java4", "java5", "go")]}
TWINS = {
    "JavaTwins": [Member(program, "push", instance="twin") for program in ("java5", "java4")],
    "JavaOrderlyTwins": [Member(program, "orderly", instance="twin") for program in ("java4", "java5")],
    "GoTwins": [Member(program, "push", instance="twin") for program in ("go", "go2")],
    "GoOrderlyTwins": [Member(program, "orderly", instance="twin") for program in ("go", "go2")],
}
if LONG:
    WIDENED["Spring"] = [Member("spring", "push", NARROW), Member("spring", "push", WIDE, "other")]
    WIDENED["SpringOldLast"] = [Member("java4", "push", WIDE), Member("spring", "push", NARROW)]
    TWINS["SpringTwins"] = [Member(program, "push", instance="twin") for program in ("spring", "java5")]
# The topic has one queue, which goes to the first id. The heir asks for locks every 20 s, unless it is notified.
KILLED = {"Killed": [Member("doomed", "orderly"), Member("java4", "orderly")]}
GROUPS = WIDENED | TOPICS | TWINS | KILLED


def topics_of(group: str) -> set[str]:
    return {member.topic or group for member in GROUPS[group]}


class World:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.programs = cluster, dict[str, Driver]()
        self.sent: dict[str, set[str]] = collections.defaultdict(set)
        self.killed_at = 0.0
        for name in "java4", "java5", "doomed", "go", "go2":
            home, artifacts = cluster.directory / name, builds.CLIENT if name == "java5" else builds.CLIENT_4
            command = ([str(builds.go(builds.GO_CLIENT / "members"))] if name.startswith("go") else
                       builds.java(home, "Member", HERE / "Member.java", artifacts=artifacts))
            env = {"JAVA_TOOL_OPTIONS": "-Drocketmq.client.rebalance.lockInterval=2000", **cluster.client_env}
            self.programs[name] = cluster.enter_context(Driver(home, *command, cluster.namesrv.address, env=env))
        self.other_groups: list[Server] = []
        if LONG:
            home = cluster.directory / "spring"
            command = builds.java(home, "SpringMember", HERE / "SpringMember.java", artifacts=builds.SPRING)
            self.programs["spring"] = cluster.enter_context(Driver(home, *command, cluster.namesrv.address))
            other = cluster.add("other", "broker", {})
            other.keys |= {**clusters.FEATURES, "brokerName": "broker-b", "brokerIP1": other.ip,
                           "haListenPort": other.port + 1, "namesrvAddr": cluster.namesrv.address,
                           "storePathRootDir": other.store}
            start_all(other)
            self.other_groups.append(other)

    def masters_of(self, group: str) -> list[Server]:
        return [self.cluster.entry(), *([] if group in KILLED else self.other_groups)]

    def join(self, group: str) -> None:
        """Creates a group and its topics, and starts each member when all replicas know those before it."""
        for master in self.masters_of(group):
            for topic in topics_of(group):
                self.cluster.create_topic(topic, 1 if group in KILLED else QUEUES, entry=master)
                self.cluster.await_route(topic, master)
            master.must(frames.CREATE_GROUP, {"groupName": group})
            if GROUPS[group][0].kind == "pop":
                master.must(frames.SET_REQUEST_MODE, {"topic": group, "consumerGroup": group, "mode": "POP"})
        for count, m in enumerate(GROUPS[group], 1):
            self.programs[m.program]("start", group, m.instance or m.program, m.kind, m.topic or group, m.filter)
            self.await_members(group, count)

    def await_members(self, group: str, count: int) -> None:
        wait(f"{count} members of {group}", lambda: all(
            len(broker.call(CONSUMER_CONNECTIONS, consumerGroup=group).json().get("connectionSet", [])) == count
            for broker in self.cluster.brokers + self.masters_of(group)[1:]), 40, 0.3)

    def send(self, group: str, label: str, count: int = COUNT) -> set[str]:
        """Sends count messages with each tag to each topic of a group, and returns their bodies."""
        return {body for i, master in enumerate(self.masters_of(group))
                for body in self.send_to(master, group, f"{label}-{i}", count)}

    def send_to(self, master: Server, group: str, label: str, count: int) -> set[str]:
        tags, queues = ["refunded", "paid"] if group in WIDENED else ["paid"], 1 if group in KILLED else QUEUES
        requests = {}
        for topic, i, tag in itertools.product(topics_of(group), range(count), tags):
            body = f"{topic}-{label}-{tag}-{i}"
            fields = {"a": "producers", "b": topic, "c": "TBW102", "d": queues, "e": i % queues, "f": 0, "g": 0, "h": 0,
                      "i": f"TAGS\x01{tag}\x02"}
            requests[body] = fields, body.encode()
        replies = master.exchange(frames.SEND, list(requests.values()), seconds=30)
        check(all(reply.ok for reply in replies), f"sending to {group}: {replies[-1]}")
        return set(requests)

    def received(self, group: str) -> collections.Counter[str]:
        return collections.Counter(
            body.split("@")[0] for program in self.programs.values() for body in list(program.bodies[group]))

    def await_bodies(self, group: str, bodies: set[str], seconds: float = 45) -> None:
        wait(lambda: f"{sorted(bodies - set(self.received(group)))} in {group}",
             lambda: bodies <= set(self.received(group)), seconds)

    def await_division(self, group: str) -> None:
        """Waits until twins have acted on their lists, which shows in a message from each queue."""
        attempts = itertools.count()

        def divided() -> bool:
            probes = self.send(group, f"probe{next(attempts)}", QUEUES)
            self.await_bodies(group, probes)
            return not eventually(lambda: any(self.received(group)[body] > 1 for body in probes), 1)
        wait(f"the division of {group}", divided, 30)

    def first_round(self, group: str) -> None:
        if group in TWINS:
            self.await_division(group)
        self.sent[group] |= self.send(group, "before")
        self.await_bodies(group, self.sent[group])

    def check_status(self) -> None:
        done = execute(CASTOR, "admin", "status", "-n", self.cluster.namesrv.address, env=self.cluster.tool_env)
        text = done.stdout + done.stderr
        for group in TWINS:
            named = re.search(rf"Consumers of {group} share the client id .*: (\S+:\d+), (\S+:\d+)\.", text)
            check(named and named[1] != named[2], f"status lacks the addresses of {group}: {text}")


def members_join(w: World) -> None:
    with ThreadPoolExecutor(len(GROUPS)) as pool:
        list(pool.map(w.join, GROUPS))
        list(pool.map(w.first_round, GROUPS))


def status_names_twins(w: World) -> None:
    until("the twins in status", w.check_status, 30, 1)


def master_and_a_consumer_are_killed(w: World) -> None:
    doomed = w.programs["doomed"]
    expect(len(doomed.bodies["Killed"]), COUNT, "the messages of the doomed consumer")
    w.cluster.kill_master()
    since = time.time() * 1000
    # A master that has not renewed a lock cannot know its last grant, and lets it last for a minute.
    wait("a renewal by the new master", lambda: int(doomed("locked", "Killed")) > since, 30)
    doomed.end()
    w.killed_at = time.monotonic()
    for group in GROUPS:
        w.sent[group] |= w.send(group, "after")


def lock_of_a_killed_consumer_comes_free(w: World) -> None:
    w.await_bodies("Killed", w.sent["Killed"], 70)
    seconds = w.programs["java4"].times["Killed"][0] - w.killed_at
    print(f"the queue of a killed orderly consumer reached another after {seconds:.1f} s", flush=True)
    check(seconds <= TAKEOVER_SECONDS, f"it took {seconds:.1f} s")


def wider_subscription_loses_nothing(w: World) -> None:
    for group in WIDENED:
        w.await_bodies(group, w.sent[group])


def members_with_different_topics_get_all(w: World) -> None:
    w.await_bodies("Topics", w.sent["Topics"])


def twins_double_nothing(w: World) -> None:
    for group in TWINS:
        w.await_bodies(group, w.sent[group])
        received = w.received(group)
        expect(sorted(body for body in w.sent[group] if received[body] > 1), [], f"doubled in {group}")
    status_names_twins(w)


def run(suite: Suite) -> None:
    if not suite.castor:
        return
    keys = {**SUITE_KEYS, **ALSO_PLAIN_TEXT}
    # The second broker group of a long run needs separate daemons.
    cluster = clusters.group(suite.directory) if LONG else Recommended(suite.directory, keys)
    w = World(suite.enter_context(cluster.start()))
    suite.story([members_join, status_names_twins, master_and_a_consumer_are_killed], w)
    if w.killed_at:
        for case in suite.select([lock_of_a_killed_consumer_comes_free, wider_subscription_loses_nothing,
                                  members_with_different_topics_get_all, twins_double_nothing]):
            suite.case(case.__name__, case, w)


if __name__ == "__main__":
    main(run)
