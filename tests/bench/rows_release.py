"""The rates of send, pull and pop, and the time of a start, against the fastest release."""

import functools
import json
import statistics
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

from tests.bench import programs
from tests.bench.broker import Broker, Group, Measured
from tests.bench.model import CASTOR, Load, Row, Scenario, figure, only_directory
from tests.bench.steps import SLACK_SECONDS, Steps
from tests.lib import BIN
from tests.lib.processes import output

RELEASE = "8eafd67"
COMMANDS = {"release-send": "send", "release-pull": "pull --fill 5000", "release-pop": "pop --fill 5000"}
GROUP_COMMANDS = {"release-group-send": "send", "release-group-pull": "pull --fill 5000"}
Servers = TypeVar("Servers", bound=Measured)


def _run_load(servers: Measured, seconds: float, *arguments: object) -> dict[str, Any]:
    master = servers.master() if servers.controllers else servers.broker
    return json.loads(output(BIN / "castor", "bench", *arguments, "-t", "app", "-b", master.address,
                             "--seconds", seconds, "--json", seconds=seconds + SLACK_SECONDS))


def _rate(servers: Measured, load: str) -> float:
    return _run_load(servers, 0.25, *load.split(), "--warmup", 0.05)["rate"]


def _take_turns(before: Servers, now: Servers, turns: int, measure: Callable[[Servers], float]) -> dict[str, float]:
    """Returns the medians of two builds' figures and of their ratios.

    The builds take short turns, because the machine's speed drifts by more than they differ.
    """
    figures: dict[Servers, list[float]] = {before: [], now: []}
    for turn in range(turns):
        for servers in (before, now) if turn % 2 else (now, before):
            figures[servers].append(measure(servers))
    return {"ratio": statistics.median(n / b for n, b in zip(figures[now], figures[before], strict=True)),
            "before": statistics.median(figures[before]), "now": statistics.median(figures[now])}


def _brokers(steps: Steps, load: str) -> dict[str, float]:
    before, now = (Broker(CASTOR, Path(steps.broker, name), {}, "") for name in ("before", "now"))
    before.use_build(programs.release(RELEASE))
    with before, now:
        return _take_turns(before, now, 80, lambda broker: _rate(broker, load))


def _groups(steps: Steps, load: str) -> dict[str, float]:
    before, now = (Group(CASTOR, str(Path(steps.broker, name)), {}, "", 3) for name in ("before", "now"))
    before.use_build(programs.release(RELEASE))
    with before, now:
        figures = _take_turns(before, now, 120, lambda group: _rate(group, load))
        before.check_in_sync()
        now.check_in_sync()
    return figures


def _restart(broker: Broker) -> float:
    broker.broker.terminate(SLACK_SECONDS)
    broker.heal()
    return broker.first_ack


def _starts(steps: Steps) -> dict[str, float]:
    """Each store has a thousand used queues."""
    before, now = (Broker(CASTOR, Path(steps.broker, name), {}, "") for name in ("before", "now"))
    before.use_build(programs.release(RELEASE))
    with before, now:
        for broker in before, now:
            _run_load(broker, 3, "send", "--queues", 1000)
        return _take_turns(before, now, 15, _restart)


def _row(name: str, title: str, floor: float, aim: float | None) -> Row:
    return Row(name, f"{title}, against {RELEASE}", "times", figure(name, "ratio"), (name,), floor < 1,
               against=None, floor=floor, aim=aim)


RUNS = {
    **{name: functools.partial(_brokers, load=load) for name, load in COMMANDS.items()},
    **{name: functools.partial(_groups, load=load) for name, load in GROUP_COMMANDS.items()},
    "release-start": functools.partial(_starts),
}
SCENARIOS = {name: Scenario(warm=False, once=True, start=only_directory) for name in RUNS}
LOADS = {name: Load(name, run=run, quick=False) for name, run in RUNS.items()}
ROWS = [
    *(_row(name, f"{load.split()[0]} rate", 0.95, None) for name, load in COMMANDS.items()),
    *(_row(name, f"three replicas: {load.split()[0]} rate", 0.9, 1) for name, load in GROUP_COMMANDS.items()),
    _row("release-start", "start after a clean stop", 1.5, 1),
]
