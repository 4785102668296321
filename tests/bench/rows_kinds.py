"""What users choose RocketMQ for, on one broker: each load has 64 producers, and consumers that read meanwhile."""

import functools
import itertools

from tests.bench import steady
from tests.bench.model import UNSYNCED, Load, Row, Scenario, figure
from tests.bench.rows_shapes import shapes
from tests.bench.steps import Steps

LARGE = "large"
LARGE_WINDOW, LARGE_ROUND = 4000, 16000  # These counts of large messages keep a run within the disk.
# Each load has a title, an aim, the deliveries of each message, and its arguments.
KINDS: dict[str, tuple[str, float, float, list[str]]] = {
    "sql": ("an SQL92 filter that takes 1%", 4, 0.01, ["-sql=TAGS = 'g1'"]),
    "topics": ("200 topics", 4, 1, ["-topics=200"]),
    "groups": ("20 consumer groups on one topic", 3, 20, ["-groups=20"]),
    LARGE: ("bodies of 128 KiB", 3, 1, [f"-size={128 << 10}"]),
    "level": ("delay levels", 4, 1, ["-kind=level"]),
    "timer": ("timers", 4, 1, ["-kind=timer"]),
    "transaction": ("transactions", 3, 1, ["-kind=transaction"]),
}
# These leave Apache with work in the background, so each has its own servers.
APART = "timer", "transaction"

_numbers = itertools.count()


def measure(name: str, steps: Steps) -> dict:
    _, _, deliveries, arguments = KINDS[name]

    def run(seconds: float, count: int) -> dict[str, float]:
        topic = name if name in ("topics", "level", "timer") else f"{name}{next(_numbers)}-"
        length = f"-n={count}" if name == LARGE else f"-warmup={steps.timing.warmup + 1}s"  # A delay takes a second.
        result = shapes(steps, f"-topic={topic}", "-producers=64", "-consume", f"-pid={steps.broker.pid()}", length,
                        *arguments, seconds=seconds)
        return {"rate": min(result["sent"], result["got"] / deliveries), "sent": result["sent"],
                "cpu_us": result["cpu_us"]}

    warm_up = steps.warm_peer(name, lambda _: run(steady.WINDOW_SECONDS - 2, LARGE_WINDOW)["rate"])
    return warm_up | run(steps.timing.seconds, LARGE_ROUND)


SCENARIOS = {f"kind-{name}": Scenario({"timerWheelEnable": "true"}, reuse=True) for name in ("shared", *APART)}
LOADS = {f"kind-{name}": Load(f"kind-{name if name in APART else 'shared'}", run=functools.partial(measure, name),
                              quick=False) for name in KINDS}
ROWS = [row for name, (title, aim, _, _) in KINDS.items() for load in [f"kind-{name}"] for row in (
    Row(load, title, "msg/s", figure(load, "rate"), (load,), True, aim=aim),
    Row(f"{load}-cpu", f"{title}: broker CPU", "µs/msg", figure(load, "cpu_us"), (load,), False))]
ROWS.append(Row("kind-transaction-unsynced", "transactions", "msg/s", figure("kind-transaction", "rate"),
                ("kind-transaction",), True, against=UNSYNCED))
