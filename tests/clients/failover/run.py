#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../../.." && pwd)" exec python3 "$0" "$@"'
"""Measures what the official Java and Go clients see of a failover, with default settings.

With three replicas, the faults of processes run on the cluster of tests/lib/recommended.py, under the Java clients
5.5.1 and 4.9.8. The other rows, and all with --plain, run on separate daemons, under Java 5.5.1 and the Go client.

A lost message, an order violation, a moved key or a wait for the route poll fails the run. Other
misses of a floor depend on the machine's load: they are marked, and fail only with --strict.

Needs bin/castor, Go, Java 17, Maven and HAProxy. The host rows also need iproute2 and user
namespaces; without these they are skipped, unless they are named or --strict is given. The TLS rows need openssl.
"""

import argparse
import contextlib
import os
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

from tests.clients.failover import hosts, table
from tests.clients.failover.faults import FAULTS, Fault
from tests.clients.failover.probes import Probe
from tests.clients.failover.row import DaemonsRow, HostsRow, Row
from tests.lib import builds
from tests.lib.suites import exit_on_sigterm

CLIENTS = ["java", "java4", "go"]
SHORT = ["kill:3", "kill-direct:3", "kill-entry:3", "host:3", "kill:2", "stop:3", "rolling:3", "replica:2"]
ROW_ERRORS = (RuntimeError, OSError, subprocess.SubprocessError)

Selection = list[tuple[Fault, int]]


def parse_arguments() -> tuple[argparse.Namespace, Selection]:
    """Returns the options and the selected rows."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    names = [fault.name for fault in FAULTS]
    parser.add_argument("rows", nargs="*", metavar="FAULT[:REPLICAS]", help=f"{', '.join(names)}; 3 or 2 replicas")
    parser.add_argument("--short", action="store_true", help=f"run {' '.join(SHORT)}")
    parser.add_argument("--client", choices=CLIENTS, help="use one client library only")
    parser.add_argument("--plain", action="store_true", help="use separate daemons in every row")
    parser.add_argument("--strict", action="store_true", help="fail on a missed floor")
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="a key of every broker")
    parser.add_argument("--keep", action="store_true", help="keep logs and events after a successful run too")
    parser.add_argument("--isolated", type=Path, help=argparse.SUPPRESS)  # The directory, after unshare.
    options = parser.parse_args()
    wanted = set(options.rows or (SHORT if options.short else names))
    if unknown := wanted - {name + suffix for name in names for suffix in ("", ":3", ":2")}:
        parser.error(f"unknown rows: {', '.join(sorted(unknown))}")
    if not all("=" in pair for pair in options.set):
        parser.error("--set takes KEY=VALUE")
    options.clients = [options.client] if options.client else CLIENTS
    rows = [(f, n) for f in FAULTS for n in (3, 2) if n == 3 or not f.needs_third_replica]
    rows = [(f, n) for f, n in rows if wanted & {f.name, f"{f.name}:{n}"} and clients_of(options, f, n)]
    if not rows:
        parser.error("none of these rows runs with these options")
    options.clients = sorted({client for f, n in rows for client in clients_of(options, f, n)}, key=CLIENTS.index)
    return options, rows


def is_on_hosts(options: argparse.Namespace, fault: Fault, replicas: int) -> bool:
    return bool(fault.inject_on_hosts) and replicas == 3 and not options.plain


def clients_of(options: argparse.Namespace, fault: Fault, replicas: int) -> set[str]:
    """Returns the selected clients that take part in a row. The Go client has no TLS."""
    if is_on_hosts(options, fault, replicas):
        return {"java", "java4"} & set(options.clients)
    if not fault.inject:
        return set()
    return ({"java"} if fault.protected else {"java", "go"}) & set(options.clients)


def build(client: str, directory: Path) -> list[str]:
    """Returns the command of a probe. The first call may need the network, so one precedes unshare."""
    if client == "go":
        return [str(builds.go(builds.GO_CLIENT / "probe"))]
    java, *arguments = builds.java(directory / client, "Probe", Path(__file__).resolve().with_name("Probe.java"),
                                   artifacts=builds.CLIENT_4 if client == "java4" else builds.CLIENT, heap="768m")
    return [java, "-XX:-UsePerfData", *arguments]


def measure(options: argparse.Namespace, selection: Selection, directory: Path) -> bool:
    """Runs the rows, prints the table and reports whether the run passed."""
    results: list[tuple[Row, Future[list[table.Line]]]] = []
    with ThreadPoolExecutor(len(selection)) as pool, contextlib.ExitStack() as stack:
        probes = [stack.enter_context(contextlib.closing(Probe(client, build(client, directory), directory)))
                  for client in options.clients]
        for number, (fault, replicas) in enumerate(selection, 1):
            print(f"[{number}/{len(selection)}] {fault.title}, {replicas} replicas", flush=True)
            keys = dict(pair.split("=", 1) for pair in options.set)
            own = [probe for probe in probes if probe.name in clients_of(options, fault, replicas)]
            row = (HostsRow(fault, own, directory, keys) if is_on_hosts(options, fault, replicas) else
                   DaemonsRow(fault, replicas, own, directory, keys))
            try:
                row.strike()
                result = pool.submit(row.finish)
            except BaseException as error:
                with contextlib.suppress(*ROW_ERRORS):  # The first error is the cause.
                    row.close()
                if not isinstance(error, ROW_ERRORS):
                    raise
                result = Future()
                result.set_exception(error)
            results.append((row, result))
        return report(results, options.strict)


def report(results: list[tuple[Row, Future[list[table.Line]]]], strict: bool) -> bool:
    """Prints the rows as they finish and reports whether all passed."""
    errors, misses, previous = [], [], None
    print(f"\n{table.header()}")
    for row, result in results:
        if row.fault is not previous:
            previous = row.fault
            print(f"{row.fault.title}\n{table.floor_line(row.fault)}")
        try:
            lines = result.result()
        except ROW_ERRORS as error:
            lines = [table.Line(f"{row.replicas} replicas", ["not measured"], [str(error)])]
        for line in lines:
            print(table.format_line(line.label, line.cells), flush=True)
            errors += [f"FAIL {row.fault.name}, {line.label}: {text}" for text in line.errors]
            misses += [f"miss {row.fault.name}, {line.label}: {text}" for text in line.misses]
    print("", table.LEGEND, "", *misses, *errors, f"{len(errors)} failures, {len(misses)} misses marked !", sep="\n")
    return not errors and not (strict and misses)


def main() -> int:
    """Builds the probes, enters namespaces if a row needs them, and measures."""
    options, selection = parse_arguments()
    exit_on_sigterm()
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    directory = options.isolated
    if directory:
        hosts.create_bridge()
    else:
        if any(fault.own_hosts for fault, _ in selection) and (reason := hosts.unavailable()):
            if options.rows or options.strict:
                sys.exit(f"cannot run the host rows: {reason}")
            print(f"SKIPPED the host rows: {reason}", flush=True)
            selection = [(fault, replicas) for fault, replicas in selection if not fault.own_hosts]
        directory = Path(tempfile.mkdtemp(prefix="castor-failover-"))
        for client in options.clients:
            build(client, directory)
        if any(fault.own_hosts for fault, _ in selection):
            os.execvp("unshare", [*hosts.UNSHARE, sys.executable, *sys.argv, "--isolated", str(directory)])
    passed = measure(options, selection, directory)
    if passed and not options.keep:
        shutil.rmtree(directory)
    else:
        print(f"logs and events are in {directory}")
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
