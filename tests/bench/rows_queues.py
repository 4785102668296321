"""Start time and memory with 80,000 used queues. Castor and the first release run on the same store."""

import contextlib
import functools
import http.client
import time
from pathlib import Path
from typing import Any

from tests.bench.broker import Broker
from tests.bench.model import RELEASE, Load, Row, Scenario, figure
from tests.bench.rows_definitions import PATIENT
from tests.lib import frames
from tests.lib.checks import check, wait
from tests.lib.ports import free_ports
from tests.lib.processes import processor_seconds
from tests.lib.servers import Server

TOPICS, QUEUES_PER_TOPIC, TOPICS_PER_BATCH, SCRAPES = 10_000, 8, 50, 3
TIMEOUT_SECONDS, SETTLE_SECONDS = 300, 3
IN_USE = 100
MESSAGE = {"a": "castor-bench", "c": "TBW102", "d": QUEUES_PER_TOPIC, "f": 0, "g": 1, "h": 0}


def with_metrics(impl: str, directory: str, scenario: Scenario) -> Broker:
    """Returns a broker that serves /metrics on loopback."""
    conf = {"metricsExporterType": "PROM", "metricsPromExporterHost": "127.0.0.1",
            "metricsPromExporterPort": free_ports(1)[0]}
    return Broker(impl, directory, conf, scenario.heap)


def use_queues(port: int, topic_count: int = TOPICS) -> None:
    """Gives each queue two small messages, and a consumer offset before them."""
    pipeline = functools.partial(frames.pipeline, port, seconds=TIMEOUT_SECONDS)
    pipeline(frames.CREATE_GROUP, [{}], b'{"groupName":"G"}')
    for first in range(0, topic_count, TOPICS_PER_BATCH):
        topics = [f"T{i}" for i in range(first, first + TOPICS_PER_BATCH)]
        queues = [(topic, queue) for topic in topics for queue in range(QUEUES_PER_TOPIC)]
        pipeline(frames.CREATE_TOPIC, [frames.topic_fields(topic, QUEUES_PER_TOPIC) for topic in topics])
        pipeline(frames.SEND, 2 * [MESSAGE | {"b": t, "e": q} for t, q in queues], b"x")
        pipeline(frames.COMMIT_OFFSET,
                 [{"consumerGroup": "G", "topic": t, "queueId": q, "commitOffset": 0} for t, q in queues])


def memory_after_scrapes(broker: Broker) -> float:
    """Returns the broker's resident memory in MiB, including mapped files."""
    time.sleep(SETTLE_SECONDS)
    port = int(str(broker.keys["metricsPromExporterPort"]))
    for _ in range(SCRAPES):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, TIMEOUT_SECONDS)) as connection:
            connection.request("GET", "/metrics")
            lags = connection.getresponse().read().count(b"\nrocketmq_consumer_lag_messages{")
        if lags < TOPICS and not broker.released:
            raise RuntimeError(f"a scrape has the lag of only {lags} topics")
    return int(Path(f"/proc/{broker.pid()}/status").read_text().split("VmRSS:")[1].split()[0]) / 1024


def stop_cleanly(broker: Broker) -> float:
    """Returns the duration of a shutdown in seconds."""
    began = time.monotonic()
    broker.broker.terminate(TIMEOUT_SECONDS)
    return time.monotonic() - began


def measure_castor(broker: Broker) -> dict[str, float]:
    """Measures the process that creates the queues, a start after its shutdown, and a start after kill -9."""
    use_queues(broker.broker.port)
    result = {"used_mib": memory_after_scrapes(broker), "stop_s": stop_cleanly(broker)}
    broker.heal()
    result |= {"start_s": broker.first_ack, "restarted_mib": memory_after_scrapes(broker)}
    broker.restart()
    return result | {"crash_start_s": broker.first_ack, "mib": max(result["used_mib"], result["restarted_mib"])}


def measure_release(broker: Broker) -> dict[str, float]:
    """Measures a start on the filled store, and the memory once the queues have been used again."""
    switch_build(broker, released=True)
    use_queues(broker.broker.port)
    result = {"start_s": broker.first_ack, "mib": memory_after_scrapes(broker)}
    broker.broker.end()
    return result


def switch_build(broker: Broker, released: bool) -> None:
    """Stops the broker cleanly and starts the given build on its store."""
    stop_cleanly(broker)
    broker.use_release(released)
    broker.heal()


castor_results: list[dict[str, float]] = []  # Measured during the release's turn, which comes first.


def many_queues(steps: Any) -> dict[str, float]:
    """Returns the figures of one build. If both are wanted, one store serves both."""
    broker = steps.broker
    if not broker.released:
        return castor_results.pop() if castor_results else measure_castor(broker)
    switch_build(broker, released=False)
    castor_results.append(measure_castor(broker))
    return measure_release(broker)


def summarized(broker: Server) -> int:
    """Returns the log offset that the summary of a broker's queues has reached. It follows the magic and the token."""
    offsets = [0]
    for name in "castor.queues", "castor.queues.recent":
        with contextlib.suppress(FileNotFoundError), (broker.store / name).open("rb") as file:
            offsets.append(int.from_bytes(file.read(44)[36:], "big"))
    return max(offsets)


def few_in_use(steps: Any, topic_count: int = TOPICS) -> dict[str, float]:
    """Measures the dearest start after kill -9 of all brokers, with its first seconds of running. No broker has ever
    been stopped cleanly, and each queue in use belongs to another topic."""
    cluster = steps.broker
    master = cluster.master()
    use_queues(master.port, topic_count)
    end = master.figure("commitLogMaxOffset")
    check(end > 0, "the master does not report the end of its log")
    wait("the summaries", lambda: min(map(summarized, cluster.brokers)) >= end, TIMEOUT_SECONDS, 0.5)
    sends = [MESSAGE | {"b": f"T{i}", "e": 0} for i in range(IN_USE)]
    frames.pipeline(master.port, frames.SEND, sends, b"x", seconds=TIMEOUT_SECONDS)
    time.sleep(SETTLE_SECONDS)
    for broker in cluster.brokers:
        broker.end()
    cluster.heal()
    time.sleep(SETTLE_SECONDS)
    return {"processor_s": max(processor_seconds(broker.process.pid) for broker in cluster.brokers)}


SCENARIOS = {"many-queues": Scenario(warm=False, once=True, start=with_metrics),
             "few-in-use": Scenario(warm=False, once=True),
             "few-in-use-replicas": Scenario(PATIENT, warm=False, once=True, group=3)}
LOADS = {"many-queues": Load("many-queues", run=many_queues, quick=False),
         "few-in-use": Load("few-in-use", run=few_in_use, quick=False),
         "few-in-use-replicas": Load("few-in-use-replicas", run=few_in_use, quick=False)}
ROWS = [
    Row("many-queues-start", "80,000 used queues: start after a clean stop", "s",
        figure("many-queues", "start_s"), ("many-queues",), False, against=RELEASE, floor=5, aim=50),
    Row("many-queues-crash", "80,000 used queues: start after kill -9", "s",
        figure("many-queues", "crash_start_s"), ("many-queues",), False, against=None),
    Row("many-queues-few-in-use", "80,000 queues, 100 in use: processor time of a start after kill -9", "s",
        figure("few-in-use", "processor_s"), ("few-in-use",), False, against=None, aim=0.7),
    Row("many-queues-replicas", "the same on three replicas: the highest of them", "s",
        figure("few-in-use-replicas", "processor_s"), ("few-in-use-replicas",), False, against=None, aim=0.7),
    Row("many-queues-memory", "80,000 used queues: resident memory after three scrapes", "MiB",
        figure("many-queues", "mib"), ("many-queues",), False, against=RELEASE, floor=250, aim=100, absolute=True),
]
