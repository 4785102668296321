#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../.." && pwd)" exec python3 "$0" "$@"'
"""Measure Castor against Apache RocketMQ, RabbitMQ, NATS JetStream and its own first release, on this machine.

  run [--quick] [--rows PATTERN] [--floors] [--impl IMPL] [--rounds N] [--write] [--list]

One implementation runs at a time, each on a fresh store of the same file system; a figure is the median of the rounds.
Each row shows Castor's figure, the figure that it is compared with, how many times better Castor is, a floor and an
aim. All results are written to out/bench.json. The exit code is 1 if a measurement failed or a floor was missed.

  --quick         one short round; without --rows or --floors, of the rows that do not take long
  --rows PATTERN  rows by name, with * and ?; several with commas
  --floors        only the rows that have a floor, and those that the same measurements yield
  --impl IMPL     only one side
  --write         update the measured rows in docs/performance.md; rows from other hardware are removed
  --rounds N      rounds for each scenario (3)
  --list          names of the rows

Needs bin/castor with its names mqnamesrv and mqbroker (or another folder, $CASTOR_BIN). Apache needs a JDK and Maven,
which fetches the artifacts once into $CASTOR_CACHE. The others are installed once into $CASTOR_TOOLS
(~/.cache/castor-tools): RabbitMQ with micromamba, NATS with Go, and the release from the git history.
"""
import argparse
import dataclasses
import datetime
import fnmatch
import json
import shutil
import sys
import tempfile

from tests.bench import programs, report
from tests.bench.broker import Broker, Group
from tests.bench.model import CASTOR, JAVA, VERSIONS
from tests.bench.peers import PEERS
from tests.bench.rows import FULL, LOADS, QUICK, ROWS, SCENARIOS
from tests.bench.steps import Steps
from tests.lib import REPOSITORY
from tests.lib.suites import exit_on_sigterm


def main():
    options = arguments()
    if options.list:
        print("\n".join(f"{row.name:18} {row.title}" for row in ROWS))
        return 0
    exit_on_sigterm()
    rows = choose(options)
    if not rows:
        raise SystemExit(f"no row is named like {options.rows}; see --list")
    if options.write:  # before half an hour of work
        report.around_markers((REPOSITORY / "docs" / "performance.md").read_text())
    timing = QUICK if options.quick else FULL
    timing = dataclasses.replace(timing, rounds=options.rounds or timing.rounds)
    samples, failures = measure(rows, timing, options.impl)
    entries = report.evaluate(rows, samples)
    failures += [f"{name} missed its floor" for name in report.missed_floors(entries)]
    print(report.table(entries), flush=True)
    for failure in failures:
        say(f"FAIL {failure}")
    run = {"date": datetime.date.today().isoformat(), "machine": report.machine(), "versions": VERSIONS,
           "rounds": timing.rounds, "quick": options.quick, "failures": failures, "rows": entries, "samples": samples}
    out = REPOSITORY / "out"
    out.mkdir(exist_ok=True)
    (out / "bench.json").write_text(json.dumps(run, indent=1) + "\n")
    if options.write:
        report.write_docs(REPOSITORY / "docs", entries, run)
    return 1 if failures else 0


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("--rows", metavar="PATTERN")
    parser.add_argument("--impl", choices=[CASTOR, *VERSIONS])
    parser.add_argument("--floors", action="store_true")
    parser.add_argument("--rounds", type=int, choices=range(1, 10), metavar="N")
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
        measured = {(load, impl) for row in ROWS if row.floor is not None
                    for load in row.loads for impl in (row.against, None)}
        rows = [row for row in ROWS if all((load, row.against) in measured for load in row.loads)]
    if options.rows:
        patterns = options.rows.split(",")
        return [row for row in rows if any(fnmatch.fnmatch(row.name, pattern) for pattern in patterns)]
    return [row for row in rows if options.floors or not options.quick or all(LOADS[load].quick for load in row.loads)]


def measure(rows, timing, only):
    """Runs the loads that rows need: for each scenario its rounds, in each round every implementation."""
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
    samples: dict[str, list[dict]] = {impl: [{} for _ in range(timing.rounds)] for impl in wanted}
    for name, scenario in SCENARIOS.items():
        for number in range(1 if scenario.once else timing.rounds):
            for impl, names in wanted.items():
                if loads := {load: spec for load, spec in LOADS.items() if spec.scenario == name and load in names}:
                    say(f"{datetime.datetime.now():%T} {impl}, {name}, round {number + 1}")
                    failures += measure_one(impl, scenario, loads, timing, samples[impl][number])
    return samples, failures


def start(impl, directory, scenario):
    """The brokers of a scenario, to be entered."""
    if scenario.start:
        return scenario.start(impl, directory, scenario)
    if impl in PEERS:
        return PEERS[impl](directory)
    if scenario.group:
        classic = scenario.same_files or scenario.classic and impl == JAVA
        return Group(impl, directory, scenario.conf, scenario.heap, scenario.group, classic)
    return Broker(impl, directory, scenario.conf, scenario.heap)


def measure_one(impl, scenario, loads, timing, results):
    """Puts the result of each load into results and returns what went wrong."""
    out = REPOSITORY / "out"
    out.mkdir(exist_ok=True)
    directory, failures = tempfile.mkdtemp(prefix=f"bench-{impl}-", dir=out), []
    try:
        with start(impl, directory, scenario) as broker:
            steps = Steps(broker, timing)
            if scenario.warm:
                steps.warm_up()
            for name, load in loads.items():
                try:
                    results[name] = steps.run(name, load)
                    say(f"  {name}: {brief(results[name])}")
                except Exception as error:  # the other loads are still worth their time
                    failures.append(f"{impl} {name}: {error}")
                    say(f"  FAIL {name}: {error}")
    except Exception as error:
        failures.append(f"{impl}: {error}")
        say(f"  FAIL {error}")
    finally:
        shutil.rmtree(directory, ignore_errors=True)
    return failures


def brief(result):
    """The figures of a result in one line."""
    flat = {key: value for key, value in result.items() if isinstance(value, (int, float)) and value}
    if result.get("errors"):
        flat["errors"] = sum(result["errors"].values())
    return ", ".join(f"{key} {report.number(value)}" for key, value in flat.items())


def say(text):
    print(text, file=sys.stderr, flush=True)


if __name__ == "__main__":
    sys.exit(main())
