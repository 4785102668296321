"""The main function of an interop suite. tests/clients/interop/run describes what it reads and prints."""

import argparse
import contextlib
import os
import signal
import sys
import time
import traceback
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import NoReturn, TypeVarTuple

Ts = TypeVarTuple("Ts")
LONG = os.environ.get("LONG") == "1"


class Suite(contextlib.ExitStack):
    """Runs and counts cases, and owns what they share."""

    def __init__(self, directory: Path, impl: str, only: str) -> None:
        super().__init__()
        self.directory, self.impl, self.only = directory, impl, only
        self.castor = impl == "castor"
        self.results: list[bool] = []

    def record(self, line: str) -> None:
        """Prints a line, and counts it if it is the result of a case."""
        if line.startswith(("ok ", "FAIL ")):
            self.results.append(line.startswith("ok "))
        print(line.rstrip("\n") + "\n", end="", flush=True)  # One write, because cases may run in threads.

    def fail(self, name: str, error: Exception) -> None:
        place = next(f for f in reversed(traceback.extract_tb(error.__traceback__)) if f.filename != _CHECKS)
        reason = " | ".join(str(error).splitlines())
        self.record(f"FAIL {name}: {type(error).__name__} at {Path(place.filename).name}:{place.lineno}: {reason}")

    def case(self, name: str, function: Callable[[*Ts], object], *arguments: *Ts) -> bool:
        """Runs one case, whatever --only says, and reports whether it passed."""
        began = time.monotonic()
        try:
            function(*arguments)
        except Exception as error:
            self.fail(name, error)
            return False
        self.record(f"ok {name} {(time.monotonic() - began) * 1000:.0f}")
        return True

    def select(self, cases: Iterable[Callable[[*Ts], None]]) -> list[Callable[[*Ts], None]]:
        return [case for case in cases if self.only in case.__name__]

    def each(self, cases: Iterable[Callable[[Path, str], None]]) -> None:
        """Runs the selected cases, which start their own servers. Each gets a folder and the implementation."""
        for case in self.select(cases):
            self.case(case.__name__, case, self.directory / case.__name__, self.impl)

    def story(self, cases: Iterable[Callable[[*Ts], None]], *arguments: *Ts) -> None:
        """Runs cases that build on each other, until one fails."""
        all(self.case(case.__name__, case, *arguments) for case in cases)


_CHECKS = str(Path(__file__).with_name("checks.py"))


def exit_on_sigterm() -> None:
    """Makes SIGTERM leave the `with` blocks, which end the servers."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))


def main(body: Callable[[Suite], None]) -> NoReturn:
    parser = argparse.ArgumentParser()
    parser.add_argument("--only", default="")
    exit_on_sigterm()
    suite = Suite(Path(os.environ["CLUSTER_DIR"]), os.environ["IMPL"], parser.parse_args().only)
    try:
        with suite:
            body(suite)
    except Exception as error:
        suite.fail(Path(sys.argv[0]).parent.name, error)
    print(f"{suite.results.count(True)} passed, {suite.results.count(False)} failed", flush=True)
    sys.exit(0 if all(suite.results) else 1)
