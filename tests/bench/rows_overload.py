"""Three replicas under more sends than they can take, with a light producer beside the heavy ones."""

import concurrent.futures
import contextlib
import functools
from pathlib import Path

from tests.bench.broker import Group
from tests.bench.model import ALL_ACK, Load, Row, Scenario, figure
from tests.bench.rows_clients import CGROUPS
from tests.bench.rows_shapes import shapes
from tests.bench.steps import Steps
from tests.lib.checks import wait

CAP_BYTES = 1 << 30
KEYS = ALL_ACK | {"controllerHeartBeatTimeoutMills": 800}  # That is the default, which other rows raise.
MAX_SECONDS = 8  # Each second can write a gigabyte.
MODERATE_BYTES = 4 << 20, 16 << 20  # The better of these amounts in flight gives the best rate.
# Each overload has a title, producers, the sends in flight of each, and the size of a body.
OVERLOADS = {
    "1m": ("256 × 1 MB", 8, 32, 1_000_000),
    "4m": ("64 × 4 MB", 64, 1, 4_000_000),
    "16k": ("16,384 × 16 KiB", 16, 1024, 16 << 10),
}


def _epochs(steps: Steps) -> int:
    state = steps.broker.state()
    return int(state["masterEpoch"] + state["syncStateSetEpoch"])


def overload(producers: int, window: int, size: int, steps: Steps) -> dict[str, float]:
    seconds = min(steps.timing.seconds, MAX_SECONDS)

    def heavy(connections: int, each: int, duration: float) -> dict:
        return shapes(steps, "-busy", "-topic=heavy", "-warmup=1s", f"-size={size}", f"-producers={connections}",
                      f"-window={each}", seconds=duration)

    def moderate() -> list[float]:
        return [heavy(2, max(1, amount // size // 2), seconds / 4)["sent"] for amount in MODERATE_BYTES]

    before = _epochs(steps)
    earlier = moderate()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        light = pool.submit(shapes, steps, "-topic=light", "-warmup=1s", "-producers=1", "-window=64", "-rate=100",
                            seconds=seconds)
        loaded = heavy(producers, window, seconds)
    best = max(first + second for first, second in zip(earlier, moderate(), strict=True)) / 2
    p99_ms = light.result()["p99_ms"] if light.result()["sent"] else seconds * 1000
    return {"changes": _epochs(steps) - before, "kept": loaded["sent"] / best, "p99_ms": p99_ms,
            "rate": loaded["sent"], "refused": loaded["refused"]}


def _rows(load: str, title: str) -> list[Row]:
    return [
        Row(f"{load}-changes", f"{title} in flight: changes of master or SyncStateSet", "changes",
            figure(load, "changes"), (load,), False, against=None, floor=0),
        Row(f"{load}-kept", "rate kept under that load", "of the best rate", figure(load, "kept"), (load,), True,
            against=None, floor=0.8, aim=0.95),
        Row(f"{load}-p99", "p99 of a light producer beside it", "ms", figure(load, "p99_ms"), (load,), False,
            against=None, floor=500, aim=50),
    ]


def _capped(impl: str, directory: str, scenario: Scenario) -> Group:
    """Puts each broker into a cgroup of either version, which also bounds its page cache. That needs root."""
    group = Group(impl, directory, scenario.conf, scenario.heap, 0)
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    parent = CGROUPS / f"memory{own['memory']}" if "memory" in own else CGROUPS
    for number in range(scenario.group):
        cgroup = parent / f"{Path(directory).name}-{number}"
        cgroup.mkdir()
        group.callback(wait, f"the end of {cgroup}", functools.partial(_remove_if_empty, cgroup))
        (cgroup / ("memory.limit_in_bytes" if "memory" in own else "memory.max")).write_text(str(CAP_BYTES))
        broker = group.add_broker()
        broker.program = ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', cgroup, *broker.program]
    return group


def _remove_if_empty(cgroup: Path) -> bool:
    with contextlib.suppress(OSError):
        cgroup.rmdir()
    return not cgroup.exists()


CASES = {f"overload-{name}{cap}": shape for cap in ("", "-capped") for name, shape in OVERLOADS.items()}
SCENARIOS = {name: Scenario(KEYS, warm=False, group=3, start=_capped if "capped" in name else None) for name in CASES}
LOADS = {name: Load(name, run=functools.partial(overload, *shape[1:]), quick=False) for name, shape in CASES.items()}
ROWS = [row for name, shape in CASES.items() for row in _rows(name, "under 1 GiB, " * ("capped" in name) + shape[0])]
