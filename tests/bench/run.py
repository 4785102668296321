#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../.." && pwd)" exec python3 "$0" "$@"'
"""Measure Castor against Apache RocketMQ, a bare loop and its own releases.

  run [--quick] [--rows PATTERN] [--floors] [--impl IMPL] [--rounds N] [--resume] [--write] [--list]

The implementations take turns, each with its default flushing and its own store; a figure is the median of the rounds.
Each row shows Castor's figure, the figure that it is compared with, how many times better Castor is, a floor and an
aim. A product whose rate does not become steady gets no ratio.
All results are written to out/bench.json. The exit code is 1 if a measurement failed or a floor was missed.

  --quick         one short round; without --rows or --floors, of the rows that do not take long
  --rows PATTERN  rows by name, with * and ?; several with commas
  --floors        only the rows that have a floor, and those that the same measurements yield
  --impl IMPL     only one side
  --write         replace the tables in tests/bench/README.md and docs/reference/performance.md, and the plots;
                  with --rows or --floors, keep this machine's other rows
  --rounds N      rounds for each scenario (3, but 1 for those that take long and 9 for noisy ones)
  --resume        keep the results that the last run saved in out/bench-progress.json, and measure the rest
  --list          names of the rows

Needs bin/castor with its names mqnamesrv and mqbroker (or another folder, $CASTOR_BIN). Apache needs a JDK and Maven,
which fetches the artifacts once into $CASTOR_CACHE. Releases are built once from the git history into $CASTOR_TOOLS
(~/.cache/castor-tools).
"""
import argparse
import dataclasses
import datetime
import fnmatch
import itertools
import json
import sys

from tests.bench import pages, programs, report
from tests.bench.model import CASTOR, SLOW_TO_START, VERSIONS
from tests.bench.progress import Progress, conditions
from tests.bench.rows import FULL, LOADS, QUICK, ROWS, SCENARIOS
from tests.bench.sides import Sides
from tests.bench.steps import Steps
from tests.lib import REPOSITORY
from tests.lib.suites import exit_on_sigterm

OUT = REPOSITORY / "out"


def main():
    options = arguments()
    if options.list:
        print("\n".join(f"{row.name:24} {row.title}" for row in ROWS))
        return 0
    exit_on_sigterm()
    rows = choose(options)
    if not rows:
        raise SystemExit(f"no row is named like {options.rows}; see --list")
    if options.write:  # before half an hour of work
        for page in pages.RESULTS, pages.MANUAL:
            pages.around_markers((REPOSITORY / page).read_text())
    timing = QUICK if options.quick else FULL
    timing = dataclasses.replace(timing, rounds=options.rounds or timing.rounds, repeat_all=bool(options.rounds))
    OUT.mkdir(exist_ok=True)
    progress = Progress(OUT / "bench-progress.json", conditions(timing), options.resume)
    failures, samples = measure(rows, timing, options.impl, progress), progress.samples
    entries = report.evaluate(rows, samples)
    failures += [f"{name} missed its floor" for name in report.missed_floors(entries)]
    print(report.table(entries), flush=True)
    for failure in failures:
        say(f"FAIL {failure}")
    run = {"date": datetime.date.today().isoformat(), "machine": report.machine(), "versions": VERSIONS,
           "rounds": timing.rounds, "quick": options.quick, "failures": failures, "rows": entries, "samples": samples,
           "whole": rows == ROWS}
    (OUT / "bench.json").write_text(json.dumps(run, indent=1) + "\n")
    if options.write:
        pages.write(REPOSITORY, entries, run)
    return 1 if failures else 0


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("--rows", metavar="PATTERN")
    parser.add_argument("--impl", choices=[CASTOR, *VERSIONS])
    parser.add_argument("--floors", action="store_true")
    parser.add_argument("--rounds", type=int, choices=range(1, 10), metavar="N")
    parser.add_argument("--resume", action="store_true")
    parser.add_argument("--write", action="store_true")
    parser.add_argument("--list", action="store_true")
    options = parser.parse_args()
    if options.write and (options.quick or options.impl):
        parser.error("--write needs full rounds of both sides: leave out --quick and --impl")
    return options


def choose(options):
    """The rows that the options select."""
    rows = ROWS
    if options.floors:
        measured = {(load, impl) for row in ROWS if row.least is not None
                    for load in row.loads for impl in (row.against, None)}
        rows = [row for row in ROWS if all((load, row.against) in measured for load in row.loads)]
    if options.rows:
        patterns = options.rows.split(",")
        return [row for row in rows if any(fnmatch.fnmatch(row.name, pattern) for pattern in patterns)]
    return [row for row in rows if options.floors or not options.quick or all(LOADS[load].quick for load in row.loads)]


def measure(rows, timing, only, progress):
    """Runs the loads that rows need and progress lacks, and returns what went wrong."""
    wanted, failures = {}, []
    for impl in [only] if only else [*VERSIONS, CASTOR]:
        if names := {load for row in rows if impl in (CASTOR, row.against) for load in row.loads}:
            try:
                say(f"preparing {impl}")
                programs.prepare(impl)
                wanted[impl] = names
            except programs.MissingError as error:
                failures.append(f"{impl}: {error}")
                say(f"  FAIL {error}")
    for name, turns in itertools.groupby(plan(wanted, timing, progress), key=lambda planned: planned[1]):
        with Sides(OUT, SCENARIOS[name]) as sides:
            for impl, _, turn in turns:
                rounds = ", ".join(sorted({str(number + 1) for number, _ in turn}))
                say(f"{datetime.datetime.now():%T} {impl}, {name}, round {rounds}")
                failures += measure_one(impl, sides, turn, timing, progress)
    return failures


def plan(wanted, timing, progress):
    """Yields an implementation, a scenario, and the pairs of round and load that one turn of its servers measures.

    The implementations of a scenario take turns in each round. One that keeps its servers has the loads without further
    rounds in its last turn, because they leave work in the background.
    """
    for name, scenario in SCENARIOS.items():
        noisy = scenario.noisy and timing.rounds > 1 and not timing.repeat_all
        for first in range(timing.rounds * (3 if noisy else 1)):
            for impl, names in wanted.items():
                loads = [load for load, spec in LOADS.items() if spec.scenario == name and load in names]
                single = [load for load in loads if not timing.repeat_all and (scenario.once or LOADS[load].once)]
                turn = [(first, load) for load in loads if load not in single]
                if first == (timing.rounds - 1 if scenario.reuse and impl in SLOW_TO_START else 0):
                    turn += [(0, load) for load in single]
                turn = [(number, load) for number, load in turn if not progress.has(impl, number, load)]
                if turn:
                    yield impl, name, turn


def measure_one(impl, sides, turn, timing, progress):
    """Saves the result of each load of a turn and returns what went wrong."""
    failures = []
    try:
        with sides.turn(impl) as broker:
            steps = {number: Steps(broker, timing) for number, _ in turn}
            if sides.scenario.warm:
                Steps(broker, timing).warm_up()
            for number, name in turn:
                try:
                    result = steps[number].run(f"{name}-{number}", LOADS[name])
                    progress.add(impl, number, name, result)
                    say(f"  {name}: {brief(result)}")
                except Exception as error:  # the other loads are still worth their time
                    failures.append(f"{impl} {name}: {error}")
                    say(f"  FAIL {name}: {error}")
    except Exception as error:
        failures.append(f"{impl}: {error}")
        say(f"  FAIL {error}")
    return failures


def brief(result):
    """The figures of a result in one line."""
    flat = {key: value for key, value in result.items() if type(value) in (int, float) and value}
    if result.get("errors"):
        flat["errors"] = sum(result["errors"].values())
    return ", ".join(f"{key} {report.number(value)}" for key, value in flat.items())


def say(text):
    print(text, file=sys.stderr, flush=True)


if __name__ == "__main__":
    sys.exit(main())
