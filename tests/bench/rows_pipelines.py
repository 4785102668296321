"""Deep pipelines and batches against the bare loop."""

from tests.bench.model import ALL_ACK, LOOP, Load, Row, Scenario, figure

DEEP = "send --inflight 4096 --coalesce"
BATCHES = "send --batch 32 --inflight 128 --coalesce"  # As many messages in flight as in DEEP.


def _rate(name: str, load: str, title: str, aim: float) -> Row:
    return Row(name, title, "msg/s", figure(load, "rate"), (load,), True, against=LOOP, aim=aim)


# Each load writes gigabytes. It has servers of its own, so that it does not wait for the disk behind another.
SINGLE = Scenario(warm=False, noisy=True)
GROUP = Scenario(conf=ALL_ACK, group=3, warm=False, noisy=True)
SCENARIOS = {"deep": SINGLE, "batch": SINGLE, "group-deep": GROUP, "group-batch": GROUP,
             "one": SINGLE, "group-shallow": GROUP}
LOADS = {
    "one": Load("one", "send --inflight 1"),
    "group-shallow": Load("group-shallow", "send --inflight 64"),
    "deep": Load("deep", DEEP),
    "batch": Load("batch", BATCHES, quick=False),
    "group-deep": Load("group-deep", DEEP),
    "group-batch": Load("group-batch", BATCHES, quick=False),
}
ROWS = [
    _rate("loop-1", "one", "one broker, 1 in flight", 0.85),
    _rate("loop-4096", "deep", "one broker, 4,096 in flight", 0.6),
    _rate("loop-batch", "batch", "one broker, batches of 32", 0.9),
    _rate("loop-group-64", "group-shallow", "three replicas, 64 in flight", 1),
    _rate("loop-group-4096", "group-deep", "three replicas, 4,096 in flight", 0.6),
    _rate("loop-group-batch", "group-batch", "three replicas, batches of 32", 0.9),
]
