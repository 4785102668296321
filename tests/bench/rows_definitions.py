"""The cost of many topics and consumer groups on three replicas, and its growth from a tenth of the size."""

import contextlib
import dataclasses
import functools
import http.client
import json
import statistics
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

from tests.bench.broker import Group
from tests.bench.model import Load, Row, Scenario, figure, only_directory
from tests.bench.rows_release import take_turns
from tests.lib import frames
from tests.lib.checks import check, wait
from tests.lib.clusters import BROKER_NAME, SMALL_SEGMENTS
from tests.lib.ports import free_ports
from tests.lib.processes import castor, processor_seconds
from tests.lib.servers import Server, start_all

GROUPS, TOPICS_PER_GROUP, GROUPS_PER_TOPIC, QUEUES = 5000, 5, 50, 8
TOPICS, DELETIONS = 5000, 1000
GROWTH, REPEATS, BATCH, TIMEOUT_SECONDS = 10, 10, 250, 300
IDLE_SHARE, IDLE_SECONDS = 0.1, 0.25
HEARTBEAT, MEMBERS_CHANGED, DELETE_GROUP, DELETE_TOPIC = 34, 40, 207, 215
MESSAGE = {"a": "castor-bench", "c": "TBW102", "d": QUEUES, "f": 0, "h": 0}
PATIENT = {**SMALL_SEGMENTS, "controllerHeartBeatTimeoutMills": 10_000, "watchdogTimeoutMillis": 10_000}


def batches(items: Sequence[Any], size: int = BATCH) -> Iterator[Sequence[Any]]:
    return (items[first:first + size] for first in range(0, len(items), size))


def pipeline(broker: Server, code: int, requests: Sequence[frames.Fields], body: bytes = b"") -> None:
    for batch in batches(requests):
        frames.pipeline(broker.port, code, batch, body, TIMEOUT_SECONDS)


def heartbeat(reads: dict[str, list[str]]) -> bytes:
    consumers = [{"groupName": group, "consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING",
                  "subscriptionDataSet": [{"topic": t, "subString": "*", "subVersion": 1} for t in topics]}
                 for group, topics in reads.items()]
    return json.dumps({"clientID": "setup", "consumerDataSet": consumers}).encode()


def fill(broker: Server, topics: Sequence[str], reads: dict[str, list[str]], offset: int) -> None:
    """Creates the topics, and consumer groups with their retry topics and an offset in each queue that they read."""
    queues = dict.fromkeys(topics, QUEUES) | {f"%RETRY%{group}": 1 for group in reads}
    for names in batches(list(queues)):
        configs = [{"topicName": t, "readQueueNums": queues[t], "writeQueueNums": queues[t], "perm": 6} for t in names]
        frames.pipeline(broker.port, frames.CREATE_TOPICS, [{}], json.dumps({"topicConfigList": configs}).encode())
    for names in batches(list(reads)):
        configs = [{"groupName": group} for group in names]
        frames.pipeline(broker.port, frames.CREATE_GROUPS, [{}], json.dumps({"groupConfigList": configs}).encode())
    for names in batches(list(reads), 100):
        reply = broker.call(HEARTBEAT, heartbeat({group: reads[group] for group in names}))
        check(reply.ok or reply.code == MEMBERS_CHANGED, reply)  # The broker's notice can precede its answer.
    if offset:
        message = MESSAGE | {"g": int(time.time() * 1000)}
        sends = [message | {"b": topic, "e": queue} for topic in topics for queue in range(QUEUES)]
        pipeline(broker, frames.SEND, (offset + 1) * sends, b"x")
    pipeline(broker, frames.COMMIT_OFFSET, [
        {"consumerGroup": group, "topic": topic, "queueId": queue, "commitOffset": offset}
        for group, own in reads.items() for topic in own for queue in range(QUEUES)])


def used_by(servers: Sequence[Server]) -> float:
    return sum(processor_seconds(server.process.pid) for server in servers)


def is_idle(servers: Sequence[Server]) -> bool:
    """Reports whether the servers together use less than IDLE_SHARE of a processor."""
    before = used_by(servers)
    time.sleep(IDLE_SECONDS)
    return used_by(servers) - before < IDLE_SHARE * IDLE_SECONDS


@dataclasses.dataclass
class Site:
    """A broker group with many consumer groups, and the steps that are measured on it."""

    cluster: Group
    steps: dict[str, Callable[[], object]]

    def measure(self, name: str) -> tuple[float, float]:
        """Returns the duration of a step, and the processor time of the brokers during it."""
        # A new topic makes the broker read all lags again, so that no step profits from the one before.
        self.cluster.master().create_topic(f"new{time.monotonic_ns()}", 1)
        wait("the end of earlier work", lambda: is_idle(self.cluster.brokers))
        before, began = used_by(self.cluster.brokers), time.monotonic()
        self.steps[name]()
        return time.monotonic() - began, used_by(self.cluster.brokers) - before


def scrape(broker: Server, lags: int) -> None:
    port = int(str(broker.keys["metricsPromExporterPort"]))
    with contextlib.closing(http.client.HTTPConnection(broker.ip, port, TIMEOUT_SECONDS)) as connection:
        connection.request("GET", "/metrics")
        found = connection.getresponse().read().count(b"\nrocketmq_consumer_lag_messages{")
    check(found >= lags, f"a scrape has only {found} of {lags} lags")


@contextlib.contextmanager
def with_groups(directory: Path, count: int) -> Iterator[Site]:
    """Each consumer group has a lag of one in each queue of five topics."""
    topics = [f"t{i}" for i in range(count * TOPICS_PER_GROUP // GROUPS_PER_TOPIC)]
    stride = len(topics) // TOPICS_PER_GROUP
    reads = {f"g{g}": [topics[(g + stride * k) % len(topics)] for k in range(TOPICS_PER_GROUP)] for g in range(count)}
    cluster = Group("castor", str(directory), PATIENT, "1g", 3)
    for broker in cluster.brokers:
        broker.keys |= {"metricsExporterType": "PROM", "metricsPromExporterPort": free_ports(1)[0]}
    with cluster:
        master = cluster.master()
        cluster.create_topic("Probe", 1)
        fill(master, topics, reads, offset=1)
        yield Site(cluster, {"status": functools.partial(castor, "status", "-n", cluster.namesrv.address),
                             "scrape": lambda: scrape(master, count * TOPICS_PER_GROUP),
                             "delete": lambda: master.must(DELETE_TOPIC, topic=topics.pop())})


def many_groups(steps: Any) -> dict[str, float]:
    """Both sizes take turns, because the machine's speed drifts by more than the floor of the growth allows."""
    figures = {}
    with (with_groups(Path(steps.broker, "small"), GROUPS // GROWTH) as small,
          with_groups(Path(steps.broker, "large"), GROUPS) as large):
        for name in large.steps:
            pairs = take_turns([small, large], REPEATS, functools.partial(Site.measure, name=name))
            figures[f"{name}_s"] = statistics.median(seconds for _, (seconds, _) in pairs)
            small_cpu_s, large_cpu_s = (sum(used for _, used in side) for side in zip(*pairs, strict=True))
            figures[f"{name}_growth"] = large_cpu_s / small_cpu_s
        return figures | {"growth": max(figures[f"{name}_growth"] for name in large.steps)}


def returning_group(directory: Path, topic_count: int, deletions: int) -> dict[str, float]:
    """Three replicas start after another broker group has deleted some of their consumer groups."""
    topics = [f"t{i}" for i in range(topic_count)]
    with Group("castor", str(directory), PATIENT, "1g", 3) as cluster:
        replicas = list(cluster.brokers)
        cluster.create_topic("Probe", 1)
        other = cluster.add_broker(keys={"brokerName": "other", "enableControllerMode": "false", "brokerId": 0})
        other.start()
        wait("the other group", lambda: cluster.routed("other"))
        other.must(frames.CREATE_GROUP, {"groupName": "Last"})
        fill(cluster.master(), topics, {f"g{g}": [topics[g]] for g in range(deletions)}, offset=0)
        other.must(DELETE_GROUP, groupName="Last")  # A change first takes over the news of the other groups.
        master = cluster.master()
        for broker in sorted(replicas, key=lambda replica: replica is master):
            broker.terminate()
        wait("the end of the route", lambda: not cluster.routed(BROKER_NAME))
        for batch in batches(range(deletions), 8):
            pipeline(other, DELETE_GROUP,
                     [{"groupName": f"g{g}", "cleanOffset": "true", "castorScope": "cluster"} for g in batch])
        began = time.monotonic()
        start_all(*replicas)

        def accepts() -> bool:
            return cluster.master().call(frames.SEND, b"x", **MESSAGE, b="Probe", e=0, g=1).ok

        wait("an acknowledged send", accepts, TIMEOUT_SECONDS, 0.02)
        result = {"return_s": time.monotonic() - began, "return_cpu_s": used_by(replicas)}
        kept = cluster.master().call(frames.GROUPS_OF_TOPIC, topic=topics[0]).json()
        check(kept == {"groupList": []}, f"the group serves before it has adopted the deletions: {kept}")
        return result


def at_both_sizes(run: Callable[..., dict[str, float]], *sizes: int) -> Callable[[Any], dict[str, float]]:
    """Returns a load that adds the largest growth of a processor time to the figures of the full size."""

    def load(steps: Any) -> dict[str, float]:
        small = run(Path(steps.broker, "small"), *(size // GROWTH for size in sizes))
        large = run(Path(steps.broker, "large"), *sizes)
        growths = {f"{key}_growth": large[key] / small[key] for key in large if key.endswith("_cpu_s")}
        return large | growths | {"growth": max(growths.values())}

    return load


def _time(name: str, title: str, load: str, aim: float) -> Row:
    return Row(f"definitions-{name}", title, "s", figure(load, f"{name}_s"), (load,), False, against=None, aim=aim)


def _growth(name: str, title: str, load: str) -> Row:
    return Row(f"definitions-{name}-growth", title, "times", figure(load, "growth"), (load,), False, against=None,
               floor=12, aim=GROWTH)


SCENARIOS = {name: Scenario(warm=False, once=True, start=only_directory) for name in ("many-groups", "returning-group")}
LOADS = {
    "many-groups": Load("many-groups", run=many_groups, quick=False),
    "returning-group": Load("returning-group", run=at_both_sizes(returning_group, TOPICS, DELETIONS), quick=False),
}
ROWS = [
    _time("status", "5,000 consumer groups: castor status", "many-groups", 0.2),
    _time("scrape", "5,000 consumer groups: a scrape", "many-groups", 0.2),
    _time("delete", "5,000 consumer groups: the deletion of a topic", "many-groups", 0.02),
    _growth("groups", "500 to 5,000 consumer groups: largest growth of these", "many-groups"),
    _time("return", "1,000 missed deletions among 5,000 topics: start to a send", "returning-group", 1),
    _growth("return", "the same: growth from a tenth of both", "returning-group"),
]
