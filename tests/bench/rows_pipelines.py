"""Deep pipelines and batches against the bare loop, and batches against Kafka."""

from tests.bench import steady
from tests.bench.kafka import Kafka
from tests.bench.model import ALL_ACK, KAFKA, LOOP, Load, Row, Scenario, figure
from tests.bench.steps import Steps

DEEP = "send --inflight 4096 --coalesce"
BATCHES = "send --batch 32 --inflight 128 --coalesce"  # As many messages in flight as in DEEP.


def batches(steps: Steps) -> dict:
    """Kafka's client forms its own batches."""
    if isinstance(kafka := steps.broker, Kafka):
        warm_up = steps.warm_peer("batches", lambda _: kafka.produce(0, steady.WINDOW_SECONDS)["rate"])
        return kafka.produce(steps.timing.warmup, steps.timing.seconds) | warm_up
    return steps.bench("batches", BATCHES)


def _rate(name: str, load: str, title: str, against: str, floor: float, aim: float) -> Row:
    return Row(name, title, "msg/s", figure(load, "rate"), (load,), True, against=against, floor=floor, aim=aim)


# Each load writes gigabytes. It has servers of its own, so that it does not wait for the disk behind another.
SINGLE = Scenario(warm=False, reuse=True, noisy=True)
GROUP = Scenario(conf=ALL_ACK, group=3, warm=False, reuse=True, noisy=True)
SCENARIOS = {"deep": SINGLE, "batch": SINGLE, "group-deep": GROUP, "group-batch": GROUP}
LOADS = {
    "deep": Load("deep", DEEP),
    "batch": Load("batch", run=batches, quick=False),
    "group-deep": Load("group-deep", DEEP),
    "group-batch": Load("group-batch", run=batches, quick=False),
}
ROWS = [
    _rate("loop-1", "send-1", "one broker, 1 in flight", LOOP, 0.5, 0.85),
    _rate("loop-4096", "deep", "one broker, 4,096 in flight", LOOP, 0.5, 0.8),
    _rate("loop-batch", "batch", "one broker, batches of 32", LOOP, 0.6, 0.9),
    _rate("loop-group-4096", "group-deep", "three replicas, 4,096 in flight", LOOP, 0.5, 0.8),
    _rate("loop-group-batch", "group-batch", "three replicas, batches of 32", LOOP, 0.6, 0.9),
    _rate("kafka-batch", "batch", "one broker, batches of 32", KAFKA, 1.2, 2.5),
    _rate("kafka-group-batch", "group-batch", "three replicas, batches of 32", KAFKA, 1.2, 2.5),
]
