"""Apache's own benchmark.Producer and benchmark.Consumer with its Java client, which a user would run first."""

import contextlib
import functools
import re
import statistics
import time
from collections.abc import Iterator
from pathlib import Path

from tests.bench import rows_protected, steady
from tests.bench.broker import Group
from tests.bench.model import Load, Row, Scenario, figure
from tests.bench.steps import SLACK_SECONDS, Steps
from tests.lib import builds, frames
from tests.lib.checks import check
from tests.lib.processes import Process, processor_seconds

# The tools have this release, and the client that they run on has that of the servers.
EXAMPLES = "example:5.5.0"
TOPIC, QUEUES, THREADS, BODY_BYTES = "Tools", 8, 64, 1024


@contextlib.contextmanager
def tool(steps: Steps, name: str, tls: bool, *arguments: object) -> Iterator[Process]:
    """Runs one of the tools, which reports each second."""
    home = Path(steps.broker.directory, name)
    jvm = ["java", "-Xmx1g", f"-Duser.home={home}", f"-Dtls.enable={str(tls).lower()}",
           "-cp", f"{builds.jars(builds.CLIENT)}:{builds.jars(EXAMPLES)}"]
    with Process(home, *jvm, f"org.apache.rocketmq.example.benchmark.{name}", "-n", steps.broker.namesrv.address,
                 "-t", TOPIC, "-ri", 1000, *arguments).launch() as process:
        yield process


def reports(process: Process, name: str) -> list[float]:
    """Returns all values that a tool has printed for a figure. A rate is that of the last ten seconds."""
    return [float(value) for value in re.findall(rf"{name}: (\d+)", process.log())]


def window(steps: Steps, producer: Process, consumer: Process) -> dict[str, float]:
    """Returns the lower of the tools' rates, and the processor time of all servers for each stored message."""
    master = steps.broker.master()

    def counters() -> tuple[int, float]:
        ends = (master.must(frames.MAX_OFFSET, topic=TOPIC, queueId=queue).fields["offset"] for queue in range(QUEUES))
        return sum(map(int, ends)), sum(processor_seconds(int(pid)) for pid in str(steps.broker.pid()).split(","))

    stored_before, used_before = counters()
    time.sleep(steady.WINDOW_SECONDS)
    stored, used = counters()
    check(producer.running and consumer.running, f"a tool has ended: {producer.log()[-500:]}{consumer.log()[-500:]}")
    check(stored > stored_before, f"the producer has stored nothing: {producer.log()[-500:]}")
    return {"rate": min(reports(producer, "Send TPS")[-1], reports(consumer, "Consume TPS")[-1]),
            "cpu_us": 1e6 * (used - used_before) / (stored - stored_before)}


def measure(tls: bool, steps: Steps) -> dict:
    """The tools are JVMs too, so they are warmed up beside either product."""
    steps.broker.master().create_topic(TOPIC, QUEUES)
    steps.broker.await_route(TOPIC)
    with (tool(steps, "Consumer", tls) as consumer,
          tool(steps, "Producer", tls, "-w", THREADS, "-s", BODY_BYTES) as producer):
        consumer.wait("the first report", lambda: bool(reports(consumer, "Consume TPS")), SLACK_SECONDS)
        producer.wait("the first report", lambda: bool(reports(producer, "Send TPS")), SLACK_SECONDS)
        warm_rates = steady.warm(lambda _: window(steps, producer, consumer)["rate"]) if steps.timing.steady else []
        windows = [window(steps, producer, consumer) for _ in range(steps.timing.rounds)]
    if isinstance(steps.broker, Group):
        steps.broker.check_in_sync()
    medians = {key: statistics.median(figures[key] for figures in windows) for key in ("rate", "cpu_us")}
    return medians | {"warm_rates": warm_rates, "steady": steady.is_steady(warm_rates)}


TITLES = {"tools": "Apache's own tools, one broker", "tools-protected": "Apache's own tools, three replicas with TLS"}
SCENARIOS = {
    "tools": Scenario(warm=False, once=True),
    "tools-protected": Scenario(heap="1g", group=3, warm=False, once=True, start=rows_protected.start),
}
LOADS = {name: Load(name, run=functools.partial(measure, name == "tools-protected"), quick=False) for name in TITLES}
ROWS = [row for name, title in TITLES.items() for row in (
    Row(name, title, "msg/s", figure(name, "rate"), (name,), True),
    Row(f"{name}-cpu", f"{title}: the servers' CPU", "µs/msg", figure(name, "cpu_us"), (name,), False))]
