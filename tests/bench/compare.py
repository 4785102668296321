#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../.." && pwd)" exec python3 "$0" "$@"'
"""Compare the rates of send, pull and pop with those of another build, in alternating turns.

It measures bin/castor, or the folder $CASTOR_BIN, and takes five minutes. A release is built once from the git history
into $CASTOR_TOOLS. The exit code is 1 if a ratio is below its floor by more than the turns' noise explains, and 77 if
it is below by less.
"""
import argparse
import sys
from pathlib import Path

from tests.bench import programs
from tests.bench.rows_release import COMMANDS, FLOOR, RELEASE, SECONDS_PER_LOAD, compare
from tests.lib import REPOSITORY
from tests.lib.suites import exit_on_sigterm

# .ci/search reports a stage with this exit code as unchecked.
UNDECIDED = 77


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("loads", nargs="*", metavar="LOAD", help=f"some of {', '.join(COMMANDS)}")
    parser.add_argument("--against", default=RELEASE, metavar="BUILD",
                        help="a commit, or a folder like bin (default: %(default)s, the latest release)")
    parser.add_argument("--seconds", type=float, default=SECONDS_PER_LOAD, help="for each load (default: %(default)s)")
    parser.add_argument("--floor", type=float,
                        help=f"the lowest ratio (default: {FLOOR})")
    options = parser.parse_args()
    if unknown := [name for name in options.loads if name not in COMMANDS]:
        parser.error(f"there is no load {unknown[0]}")
    if options.seconds <= 0:
        parser.error("--seconds must be positive")
    return options


def show(results: dict[str, dict[str, float]], floors: dict[str, float]) -> int:
    """Prints a table, and returns the exit code."""
    print(f"{'load':18}{'ratio':>6}{'at most':>9}{'floor':>7}{'pairs':>7}{'msg/s before':>14}{'now':>11}"
          f"{'CPU µs/msg before':>19}{'now':>8}")
    for name, r in results.items():
        print(f"{name:18}{r['ratio']:6.3f}{r['bound']:9.3f}{floors[name]:7.2f}{r['pairs']:7}{r['before']:14,.0f}"
              f"{r['now']:11,.0f}{r['before_cpu_us']:19.2f}{r['now_cpu_us']:8.2f}")
    if undecided := [name for name, r in results.items() if r["ratio"] < floors[name] <= r["bound"]]:
        print(f"UNDECIDED, below the floor but within the noise; repeat with more --seconds: {', '.join(undecided)}")
    if missed := [name for name, r in results.items() if r["bound"] < floors[name]]:
        print(f"FAIL below the floor: {', '.join(missed)}")
        return 1
    return UNDECIDED if undecided else 0


def main() -> int:
    options = arguments()
    exit_on_sigterm()
    other = Path(options.against).absolute()
    if not other.is_dir():
        try:
            other = programs.release(options.against)
        except programs.MissingError as error:
            raise SystemExit(str(error)) from None
    out = REPOSITORY / "out"
    out.mkdir(exist_ok=True)
    floors = dict.fromkeys(COMMANDS, FLOOR)
    if options.floor is not None:
        floors = dict.fromkeys(COMMANDS, options.floor)
    return show(compare(out, other, options.loads or list(COMMANDS), options.seconds), floors)


if __name__ == "__main__":
    sys.exit(main())
