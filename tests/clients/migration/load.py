"""Applications that send and consume throughout a migration, and the checks of what they saw."""

import collections
import itertools
import re
import threading
import time
from collections.abc import Sequence
from typing import NamedTuple

from tests.lib.checks import Failed, check, wait
from tests.lib.drivers import Driver

PENDING_SECONDS = 30  # How long a delayed message, a timer or a transaction is pending.
PAUSE_SECONDS = 0.1
ORDERED, PENDING = ("keyed", "fifo"), ("delay", "timer", "commit")
KEYS = 5


class Send(NamedTuple):
    verb: str
    body: str
    began: float
    ended: float
    error: str  # Empty if it was acknowledged.
    place: str  # The broker, queue and offset of an acknowledged message.


def longest_gap(since: float, times: Sequence[float]) -> float:
    """Returns the longest time without an event, from since until now."""
    points = [since, *(at for at in times if at >= since), time.monotonic()]
    return max(later - earlier for earlier, later in itertools.pairwise(points))


class Application:
    """Sends to one topic, a message at a time, and repeats each until it is acknowledged.

    A body is KEY-NUMBER, and the numbers rise. The topic's consumer group has the topic's name by default.
    """

    def __init__(self, driver: Driver, topic: str, verbs: Sequence[str], consume: str,
                 pending_seconds: int = PENDING_SECONDS) -> None:
        self.driver, self.topic, self.verbs, self.consume = driver, topic, verbs, consume
        self.pending_seconds = pending_seconds
        self.sends: list[Send] = []
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def start(self, group: str = "") -> None:
        self.driver(self.consume, self.topic, group or self.topic)
        self._thread.start()

    def stop(self) -> None:
        self._stopping.set()
        self._thread.join()

    def _run(self) -> None:
        for number, verb in enumerate(itertools.cycle(self.verbs)):
            body = f"key{number % KEYS}-{number}" if verb == "keyed" else f"{verb}-{number}"
            while not self._stopping.wait(PAUSE_SECONDS) and not self._send(verb, body):
                pass
            if self._stopping.is_set():
                return

    def _send(self, verb: str, body: str) -> bool:
        began = time.monotonic()
        try:
            succeeded, text = self.driver.attempt(verb, self.topic, body)
        except Failed as ended:  # The client has ended, which the next wait for its progress reports.
            succeeded, text = False, str(ended)
            self._stopping.set()
        status, _, place = text.partition(" ")
        error = "" if succeeded and status in ("", "SEND_OK") else text
        self.sends.append(Send(verb, body, began, time.monotonic(), error, "" if error else place))
        return not error

    def acknowledged(self, since: float = 0) -> list[Send]:
        return [send for send in self.sends if not send.error and send.began >= since]

    def await_progress(self) -> None:
        """Waits for further acknowledgements, and for the delivery of one that is ordered."""
        now = time.monotonic()
        wait(lambda: f"sends to {self.topic}: {self.sends[-1:]}", lambda: len(self.acknowledged(now)) >= 10, 180)
        for send in self.acknowledged(now)[:1]:
            if send.verb in ORDERED:
                self.driver.received(self.topic, send.body, seconds=180)

    def outage(self, since: float) -> str:
        """Describes the sends from a time until now."""
        sends = [send for send in self.sends if send.ended >= since]
        gap = longest_gap(since, [send.ended for send in sends if not send.error])
        errors = [re.sub(r"[\w.]+\.(?=\w+Exception)|request-id=\S+ ", "", s.error)[:150] for s in sends if s.error]
        text = f"{self.topic}: {len(errors)} of {len(sends)} sends failed, longest gap {gap:.1f} s"
        if self.verbs[0] in ORDERED:
            text += f", and {longest_gap(since, self.driver.times[self.topic]):.1f} s in deliveries"
        return text + "".join(f"\n#     {n} x {e}" for e, n in collections.Counter(errors).most_common(2))

    def first_deliveries(self, group: str) -> dict[str, float]:
        """Returns when each body first arrived, in that order."""
        first: dict[str, float] = {}
        for body, at in zip(self.driver.bodies[group], self.driver.times[group], strict=False):
            first.setdefault(body, at)
        return first

    def audit(self, group: str, in_order: bool = True) -> str:
        """Checks that a group has received all that was acknowledged, in order, and nothing before its time."""
        wanted = {send.body: send.place for send in self.acknowledged() if send.verb != "rollback"}

        def missing() -> list[str]:
            """Offset 0 on Apache's broker means that the consumer has begun behind its queue's first message."""
            received = set(self.driver.bodies[group])
            return [f"{body} at {place}" for body, place in wanted.items() if body not in received]

        wait(lambda: f"{len(missing())} messages in {group}: {missing()[:20]}", lambda: not missing(), 180)
        first, last = self.first_deliveries(group), collections.Counter[str]()
        sends = {send.body: send for send in reversed(self.sends)}  # The first attempt of each.
        for body, at in first.items():
            send, (key, number) = sends[body], body.split("-")
            check(send.verb != "rollback", f"{group} received {body}")
            check(not in_order or send.verb not in ORDERED or int(number) >= last[key],
                  f"{group} received {body} after {last[key]}")
            # Java records only the second of a timer.
            check(send.verb not in PENDING or at - send.began > self.pending_seconds - 2,
                  f"{group} received {body} early")
            last[key] = int(number)
        repeated, again = len(self.sends) - len(self.acknowledged()), len(self.driver.bodies[group]) - len(first)
        return f"{group}: {len(wanted)} acknowledged, {repeated} sent again, {again} delivered again"

    def pending_at(self, moment: float) -> dict[str, int]:
        """Counts by kind the messages that were acknowledged before a moment and not due until after it."""
        verbs = [s.verb for s in self.acknowledged() if s.ended < moment < s.began + self.pending_seconds - 2]
        return {verb: verbs.count(verb) for verb in self.verbs if verb not in ORDERED}
