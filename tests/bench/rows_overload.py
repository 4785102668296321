"""Three replicas under more sends than they can take, with a light producer beside the heavy ones."""

import concurrent.futures
import functools
import operator
import statistics
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from tests.bench import rows_protected
from tests.bench.broker import Group
from tests.bench.model import ALL_ACK, Load, Row, Scenario, figure
from tests.bench.pagecache import memory_cgroup
from tests.bench.rows_shapes import shapes
from tests.bench.steps import SLACK_SECONDS, Steps
from tests.lib.checks import wait

CAP_BYTES = 1 << 30
KEYS = ALL_ACK | {"controllerHeartBeatTimeoutMills": 800}  # That is the default, which other rows raise.
TURNS = 3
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


def late_share(light: Mapping[str, float]) -> float:
    """Returns the share of a producer's sends that were refused. It is 1 if none succeeded after the warm-up."""
    return light["refused"] / (light["refused"] + light["accepted"]) if light["sent"] else 1


def overload(producers: int, window: int, size: int, steps: Steps, turns: int = TURNS, flags: Sequence[str] = (),
             at_follower: bool = False) -> dict[str, float]:
    """Moderate loads and the overload take turns, because the speed of the page cache drifts by a factor of two.

    The overload's warm-up outlasts the first refusals. Before those, the clients are still filling their sockets.
    """
    seconds = steps.timing.seconds * 0.6
    entry = steps.broker.followers()[0] if at_follower else None

    def heavy(connections: int, each: int, warmup: float, length: float) -> float:
        return float(shapes(steps, *flags, "-busy", "-topic=heavy", f"-warmup={warmup}s", f"-size={size}",
                            f"-producers={connections}", f"-window={each}", seconds=length, entry=entry)["sent"])

    def settle() -> None:
        """The master still stores what the last load has left in its sockets."""
        ends = [-1.0]

        def is_still() -> bool:
            ends.append(steps.broker.master().figure("commitLogMaxOffset"))
            return ends[-1] == ends[-2]

        wait("the end of the load", is_still, SLACK_SECONDS, seconds / 10)

    before = _epochs(steps)
    moderate: dict[int, list[float]] = {amount: [] for amount in MODERATE_BYTES}
    loaded, p99_ms, late = [], [], []
    for _ in range(turns):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            light = pool.submit(shapes, steps, *flags, "-topic=light", "-producers=1", "-window=64", "-rate=100",
                                seconds=2 * seconds, entry=entry)
            loaded.append(heavy(producers, window, seconds, seconds))
        p99_ms.append(light.result()["p99_ms"] if light.result()["sent"] else 2000 * seconds)
        late.append(late_share(light.result()))
        settle()
        for amount, rates in moderate.items():
            rates.append(heavy(2, max(1, amount // size // 2), seconds / 10, seconds / 2))
    kept = min(statistics.median(map(operator.truediv, loaded, rates)) for rates in moderate.values())
    return {"changes": _epochs(steps) - before, "kept": kept, "p99_ms": statistics.median(p99_ms),
            "rate": statistics.median(loaded), "late": max(late)}


def _rows(load: str, title: str) -> list[Row]:
    return [
        Row(f"{load}-changes", f"{title} in flight: changes of master or SyncStateSet", "changes",
            figure(load, "changes"), (load,), False, against=None, floor=0),
        Row(f"{load}-kept", "rate kept under that load", "of the best rate", figure(load, "kept"), (load,), True,
            against=None, floor=0.8, aim=0.95),
        Row(f"{load}-p99", "p99 of a light producer beside it", "ms", figure(load, "p99_ms"), (load,), False,
            against=None, aim=50),
    ]


def _capped(impl: str, directory: str, scenario: Scenario) -> Group:
    """Puts each broker into a cgroup of either version, which also bounds its page cache. That needs root."""
    group = Group(impl, directory, scenario.conf, scenario.heap, 0)
    for number in range(scenario.group):
        cgroup = memory_cgroup(group, f"{Path(directory).name}-{number}", CAP_BYTES)
        broker = group.add_broker()
        broker.program = ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', cgroup, *broker.program]
    return rows_protected.protect(group)


# Each setting has the start of a title, how its servers start, and the further arguments of overload.
SETTINGS: dict[str, tuple[str, Any, dict[str, Any]]] = {
    "": ("without TLS, ", None, {}),
    "-tls": ("", rows_protected.start, {"flags": ["-tls"]}),
    "-follower": ("at a follower, ", rows_protected.start, {"flags": ["-tls"], "at_follower": True}),
    "-capped": ("under 1 GiB, ", _capped, {"flags": ["-tls"]}),
}
CASES = {f"overload-{name}{suffix}": (shape, setting) for suffix, setting in SETTINGS.items()
         for name, shape in OVERLOADS.items()}
SCENARIOS = {name: Scenario(KEYS, warm=False, once=True, group=3, start=start)
             for name, (_, (_, start, _)) in CASES.items()}
LOADS = {name: Load(name, run=functools.partial(overload, *shape[1:], **more), quick=False)
         for name, (shape, (_, _, more)) in CASES.items()}
ROWS = [row for name, (shape, (title, _, _)) in CASES.items() for row in _rows(name, title + shape[0])]
