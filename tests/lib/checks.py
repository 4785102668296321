"""Checks, and waits for conditions."""

import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")


class Failed(RuntimeError):
    """A check did not hold."""


def check(condition: object, problem: object) -> None:
    if not condition:
        raise Failed(problem)


def expect(got: object, want: object, what: str) -> None:
    check(got == want, f"{what}: got {got!r}, want {want!r}")


def eventually(condition: Callable[[], T], seconds: float, pause: float = 0.1) -> T:
    """Returns the first true value of a condition, or its last value when the time is over."""
    deadline = time.monotonic() + seconds
    while not (value := condition()) and time.monotonic() <= deadline:
        time.sleep(pause)
    return value


def wait(what: str | Callable[[], str], condition: Callable[[], T | None], seconds: float = 90,
         pause: float = 0.1) -> T:
    """Returns the first true value of a condition, which must come in time."""
    if value := eventually(condition, seconds, pause):
        return value
    raise Failed(f"waited {seconds} s for {what if isinstance(what, str) else what()}")


def until(what: str, step: Callable[[], object], seconds: float = 90, pause: float = 0.1) -> None:
    """Repeats a step until it neither fails a check nor returns False."""
    reason = ""

    def passes() -> bool:
        nonlocal reason
        try:
            return step() is not False
        except (Failed, AssertionError) as error:
            reason = f": {error}"
            return False

    wait(lambda: what + reason, passes, seconds, pause)
