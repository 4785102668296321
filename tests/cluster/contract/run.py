#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../../.." && pwd)" exec python3 "$0" "$@"'
"""Checks that this build still gives a program everything that each release gave it.

A release's record lists facts, such as an exit code, a JSON field with its type, or a label of an alert. This build
must show all of them, except those in conflicts.txt, and may add others.
"""

import argparse
import sys
import tempfile
from pathlib import Path

from tests.cluster.contract import files, live
from tests.cluster.contract.facts import Facts, format_facts, parse_facts
from tests.lib import CASTOR, REPOSITORY
from tests.lib.processes import output

HERE = Path(__file__).resolve().parent
RELEASES = dict(line.split() for line in (REPOSITORY / "scripts/releases").read_text().splitlines())
RECORDING_RUNS = 3  # A record has only what all runs show, because some fields depend on timing.


def source_of(release: str, work: Path) -> Path:
    tree = Path(tempfile.mkdtemp(dir=work))
    folders = set(output("git", "ls-tree", "--name-only", RELEASES[release], cwd=REPOSITORY).split())
    output("git", "archive", "-o", tree / "tar", RELEASES[release], *folders & {"conf", "deploy", "docs"},
           cwd=REPOSITORY)
    output("tar", "xf", "tar", cwd=tree)
    return tree


def binary_of(release: str) -> Path:
    return Path(output(REPOSITORY / "scripts/released", RELEASES[release], "castor", seconds=None).strip())


def record(release: str, work: Path) -> None:
    binary, tree = binary_of(release), source_of(release, work)
    runs = [live.observe(binary, tree, work / f"{release}-{n}", set()) for n in range(RECORDING_RUNS)]
    facts = set.intersection(*runs) | files.offered(binary, tree, work) | files.accepted(binary, tree, tree, work)
    header = f"# Written by tests/cluster/contract/run.py --record {release}. Do not edit.\n"
    (HERE / f"records/{release}.txt").write_text(header + format_facts(facts))
    print(f"{release}: {len(facts)} facts; left out as unstable:\n{format_facts(set.union(*runs) - facts)}")


def verify(binary: Path, tree: Path, work: Path) -> bool:
    conflicts = parse_facts((HERE / "conflicts.txt").read_text())
    records = {release: parse_facts((HERE / f"records/{release}.txt").read_text()) for release in RELEASES}
    recorded: Facts = set.union(*records.values())
    shown = live.observe(binary, tree, work / "live", recorded - conflicts) | files.offered(binary, tree, work)
    faults = {"needless lines of conflicts.txt": conflicts - (recorded - shown),
              "commands that no release has passed": live.unrecorded(recorded)}
    for release, facts in records.items():
        lost = facts - conflicts - shown - files.accepted(binary, tree, source_of(release, work), work)
        faults[f"facts of {release} that this build lacks"] = lost
        print(f"{release}: {len(facts)} facts, {len(facts & conflicts)} in conflict, {len(lost)} lost")
    for title, facts in faults.items():
        if facts:
            print(f"FAIL {title}:\n{format_facts(facts)}")
    return not any(faults.values())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--record", nargs="+", choices=RELEASES, help="write the records of these releases")
    parser.add_argument("--release", choices=RELEASES, help="check this release in place of bin/castor")
    parser.add_argument("--keep", type=Path, help="a new folder that keeps the logs and the output of each command")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as temporary:
        work = (options.keep or Path(temporary) / "contract").absolute()
        work.mkdir(parents=True)
        if options.record:
            for release in options.record:
                record(release, work)
        elif options.release:
            sys.exit(not verify(binary_of(options.release), source_of(options.release, work), work))
        else:
            sys.exit(not verify(CASTOR, REPOSITORY, work))


main()
