"""Warms another product up, which takes a minute or more for each kind of load, and says whether that has worked."""

from collections.abc import Callable

WINDOW_SECONDS = 10
MIN_SPAN = 3  # The least number of windows that are compared with as many before them.
MAX_WINDOWS = 48
MAX_RISE = 1.05
MAX_SPREAD = 1.5  # Of the last windows of a steady rate.


def warm(window: Callable[[int], float]) -> list[float]:
    """Runs numbered loads of WINDOW_SECONDS until they are steady or MAX_WINDOWS have run, and returns their rates."""
    rates: list[float] = []
    while len(rates) < MAX_WINDOWS and not is_steady(rates):
        rates.append(window(len(rates)))
    return rates


def is_steady(rates: list[float]) -> bool:
    """Whether the rates have stopped rising, and the last ones are close to each other.

    A slow rise has pauses, so the span that must show no rise grows with the warm-up.
    """
    span = max(MIN_SPAN, len(rates) // 3)
    last, before = rates[-span:], rates[-2 * span:-span]
    newest = rates[-MIN_SPAN:]
    is_close = bool(newest) and max(newest) <= MAX_SPREAD * min(newest)
    return len(before) == span and sum(last) <= MAX_RISE * sum(before) and is_close
