#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../../.." && pwd)" exec python3 "$0" "$@"'
"""Checks that this build still gives a program what the manual of the latest release has shown.

record.txt lists facts, such as an exit code, a JSON field with its type, or a label of an alert. This build must show
all of them, and may add others. A change that breaks one on purpose deletes it there, and puts the step that users
must take into the changelog.
"""

import argparse
import re
import sys
import tempfile
from pathlib import Path

from tests.cluster.contract import files, live
from tests.cluster.contract.facts import format_facts, parse_facts
from tests.lib import CASTOR, REPOSITORY
from tests.lib.checks import check
from tests.lib.processes import output

RECORD = Path(__file__).resolve().parent / "record.txt"
RELEASE, COMMIT = (REPOSITORY / "scripts/releases").read_text().split()[-2:]
RECORDING_RUNS = 3  # A record has only what all runs show, because some fields depend on timing.


def released_source(work: Path) -> Path:
    tree = work / "release"
    tree.mkdir()
    output("git", "archive", "-o", tree / "tar", COMMIT, "conf", "deploy", "docs", cwd=REPOSITORY)
    output("tar", "xf", "tar", cwd=tree)
    return tree


def words_in_manual(tree: Path) -> set[str]:
    """Returns the words in the code spans and code blocks of the user's pages."""
    pages = set(tree.glob("docs/**/*.md")) - set(tree.glob("docs/internals/**/*.md"))
    code = [span for page in pages for span in re.findall(r"(?s)```.*?```|`[^`\n]+`", page.read_text())]
    return set(re.findall(r"\w+", " ".join(code)))


def is_shown(subject: str, fact: str, words: set[str]) -> bool:
    """A key, or a JSON field, counts only if the manual has each part of its name."""
    has_name = subject.startswith("keys of ") or fact.startswith((".", "["))
    return not has_name or set(re.findall(r"\w+", fact.rsplit(":", 1)[0])) <= words


def record(work: Path) -> None:
    binary = Path(output(REPOSITORY / "scripts/released", COMMIT, "castor", seconds=None).strip())
    tree = released_source(work)
    runs = [live.observe(binary, work / f"live-{n}", set()) for n in range(RECORDING_RUNS)]
    facts = set.intersection(*runs) | files.offered(binary, tree, work) | files.accepted(binary, tree, tree, work)
    words = words_in_manual(tree)
    facts = {(subject, fact) for subject, fact in facts if is_shown(subject, fact, words)}
    RECORD.write_text(f"# The facts of {RELEASE}, from tests/cluster/contract/run.py --record.\n" + format_facts(facts))
    unstable = set.union(*runs) - set.intersection(*runs)
    print(f"{RELEASE}: {len(facts)} facts; left out as unstable:\n{format_facts(unstable)}")


def verify(work: Path) -> bool:
    text = RECORD.read_text()
    check(text.startswith(f"# The facts of {RELEASE},"), f"{RECORD} is not of {RELEASE}: run this with --record")
    recorded = parse_facts(text)
    shown = live.observe(CASTOR, work / "live", recorded) | files.offered(CASTOR, REPOSITORY, work)
    lost = recorded - shown - files.accepted(CASTOR, REPOSITORY, released_source(work), work)
    print(f"{RELEASE}: {len(recorded)} facts, {len(lost)} lost")
    faults = {f"facts of {RELEASE} that this build lacks": lost,
              f"commands that {RELEASE} has not passed": live.unrecorded(recorded)}
    for title, facts in faults.items():
        if facts:
            print(f"FAIL {title}:\n{format_facts(facts)}")
    return not any(faults.values())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--record", action="store_true", help="write the record of the latest release")
    parser.add_argument("--keep", type=Path, help="a new folder that keeps the logs and the output of each command")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as temporary:
        work = (options.keep or Path(temporary) / "contract").absolute()
        work.mkdir(parents=True)
        if options.record:
            record(work)
        else:
            sys.exit(not verify(work))


main()
