"""The rates of sends, pulls, pops and transactions, and the time of a start, against a release."""

import json
import math
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from subprocess import CompletedProcess
from typing import Any, TypeVar

from tests.bench import programs
from tests.bench.broker import Broker, Group
from tests.bench.model import UNSYNCED, Load, Row, Scenario, figure, only_directory
from tests.bench.rows_pipelines import BATCHES, DEEP
from tests.bench.steps import SLACK_SECONDS, Steps
from tests.lib import BIN, REPOSITORY
from tests.lib.checks import check
from tests.lib.processes import execute

RELEASE = (REPOSITORY / "scripts/releases").read_text().split()[-1]
FLOOR, AIM = 0.97, 1.1
# The title and the arguments of `castor bench` for each load.
SINGLE = {
    "send": ("64 sends in flight", "send"),
    "send-1": ("1 send in flight", "send --inflight 1"),
    "send-4096": ("4,096 sends in flight", DEEP),
    "send-batch": ("batches of 32", BATCHES),
    "pull": ("pulls", "pull --fill 5000"),
    "pop": ("pops", "pop --fill 5000"),
    "txn": ("transactions", "txn"),
}
GROUP = {f"group-{name}": (f"three replicas: {title}", load) for name, (title, load) in SINGLE.items()
         if name not in ("pop", "txn")}
COMMANDS = SINGLE | GROUP
# The builds take short turns, because the machine's speed drifts by more than they differ. Processes of one build
# differ by some percent, so each serves only a few turns of a load.
TURN_SECONDS, TURNS = 0.25, 4
SECONDS_PER_LOAD = 24
# Idle clients are to cost less than in this release, and sends no more.
UNTUNED, UNTUNED_LOADS = "528bec6", ["send", "send-1"]

Servers = TypeVar("Servers")
Figure = TypeVar("Figure")


def read_result(done: CompletedProcess[str]) -> dict[str, Any]:
    """Returns the figures of a load. One that a stall has left without an answer has failed only by its rate of 0."""
    result = dict(json.loads(done.stdout or "{}"))
    stalled = result.get("messages") == 0 and not result.get("errors") and not result["violations"]
    check(done.returncode == 0 or stalled, f"{done.args} ended with {done.returncode}: {done.stdout}{done.stderr}")
    return result


def _run_load(servers: Broker | Group, topic: str, seconds: float, *arguments: object) -> dict[str, Any]:
    master = servers.master() if servers.controllers else servers.broker
    return read_result(execute(BIN / "castor", "bench", *arguments, "-t", topic, "-b", master.address, "--json",
                               "--pid", servers.pid(), "--seconds", seconds, seconds=seconds + SLACK_SECONDS))


def _turn(name: str) -> Callable[[Broker | Group], dict[str, Any]]:
    return lambda servers: _run_load(servers, name, TURN_SECONDS, *COMMANDS[name][1].split(), "--warmup", 0.05)


def take_turns(sides: Sequence[Servers], turns: int, measure: Callable[[Servers], Figure],
               first: int = 0) -> list[list[Figure]]:
    """Returns a pair of figures for each turn, in the order of sides. They go first in turn, beginning with first."""
    orders = [-1 if (first + turn) % 2 else 1 for turn in range(turns)]
    return [[measure(side) for side in sides[::order]][::order] for order in orders]


def places(end: float) -> Iterator[int]:
    """Yields the side that goes first in each set of servers, both equally often, until a monotonic time.

    New stores first fill the memory that the last ones have freed, and then memory that a virtual machine must get
    from its host. That slows the same turn of each set, which must not always fall to one build.
    """
    while time.monotonic() < end:
        yield from (0, 1)


@contextmanager
def _both(directory: Path, other: Path, replicated: bool) -> Iterator[Sequence[Broker | Group]]:
    """Runs the other build and this one on new stores. Neither syncs, because the disk would hide a difference."""
    with tempfile.TemporaryDirectory(dir=directory) as folder:
        before, now = (Group(UNSYNCED, f"{folder}/{name}", {}, "", 3) if replicated
                       else Broker(UNSYNCED, f"{folder}/{name}", {}, "") for name in ("before", "now"))
        before.use_build(other)
        with before, now:
            yield before, now
            for side in before, now:
                if isinstance(side, Group):
                    side.check_in_sync()


def median_bound(ratios: Sequence[float]) -> float:
    """Returns a ratio that the true median exceeds in one run of 100, by the sign test, or else the highest one."""
    rank = math.ceil(len(ratios) / 2 + statistics.NormalDist().inv_cdf(0.99) * math.sqrt(len(ratios)) / 2)
    return sorted(ratios)[min(rank, len(ratios) - 1)]


def summarize(pairs: list[list[dict[str, Any]]]) -> dict[str, float]:
    """Returns the medians of the two builds' rates and of their ratios, and their mean processor time a message."""
    ratios = [now["rate"] / max(before["rate"], 1) for before, now in pairs]
    figures = {"ratio": statistics.median(ratios), "bound": median_bound(ratios), "pairs": len(pairs)}
    for side, results in zip(("before", "now"), zip(*pairs, strict=True), strict=True):
        figures[side] = statistics.median(result["rate"] for result in results)
        spent_us = sum(result["broker_cpu_us"] * result["messages"] for result in results)
        figures[f"{side}_cpu_us"] = spent_us / max(sum(result["messages"] for result in results), 1)
    return figures


def compare(directory: Path, other: Path, names: Sequence[str], seconds: float) -> dict[str, dict[str, float]]:
    """Compares this build with the one in the folder other, for about so many seconds for each load."""
    pairs: dict[str, list[list[dict[str, Any]]]] = {name: [] for name in names}
    for table in SINGLE, GROUP:
        chosen = [name for name in table if name in names]
        for first in places(time.monotonic() + seconds * len(chosen)):
            with _both(directory, other, table is GROUP) as sides:
                for name in chosen:
                    pairs[name] += take_turns(sides, TURNS, _turn(name), first)
    return {name: summarize(pairs[name]) for name in names}


def _rates(steps: Steps) -> dict[str, dict[str, float]]:
    return compare(Path(steps.broker), programs.release(RELEASE), list(COMMANDS), SECONDS_PER_LOAD)


def _sends(steps: Steps) -> dict[str, dict[str, float]]:
    return compare(Path(steps.broker), programs.release(UNTUNED), UNTUNED_LOADS, SECONDS_PER_LOAD)


def _restart(servers: Broker | Group) -> float:
    assert isinstance(servers, Broker)
    servers.broker.terminate(SLACK_SECONDS)
    servers.heal()
    return servers.first_ack


def _starts(steps: Steps) -> dict[str, float]:
    """Each store has a thousand used queues."""
    with _both(Path(steps.broker), programs.release(RELEASE), False) as sides:
        for broker in sides:
            _run_load(broker, "app", 3, "send", "--queues", 1000)
        return {"ratio": statistics.median(now / before for before, now in take_turns(sides, 15, _restart))}


def _paired(load: str, name: str, title: str, floor: float, aim: float) -> Row:
    return Row(f"{load}-{name}", title, "times", figure(load, name, "ratio"), (load,), True,
               against=None, floor=floor, aim=aim, bound=figure(load, name, "bound"))


LOADS = {name: Load(name, run=run, quick=False) for name, run in (
    ("release", _rates), ("earlier", _sends), ("release-start", _starts))}
SCENARIOS = {name: Scenario(warm=False, once=True, start=only_directory) for name in LOADS}
ROWS = [
    *(_paired("release", name, f"{title}, against {RELEASE}", FLOOR, AIM) for name, (title, _) in COMMANDS.items()),
    *(_paired("earlier", name, f"without syncs, {SINGLE[name][0]}, against {UNTUNED}", FLOOR, AIM)
      for name in UNTUNED_LOADS),
    Row("release-start", f"start after a clean stop, against {RELEASE}", "times", figure("release-start", "ratio"),
        ("release-start",), False, against=None, floor=1.5, aim=1),
]
