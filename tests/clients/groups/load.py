"""The applications of run.py, and the checks of what they have received.

A body is KIND-NUMBER-TIME_MS. The kind is an ordering key or a verb, and the time is the earliest of its delivery.
A consumer reports BODY@TIME_MS@RECORD, where RECORD names the stored copy if the client can.
"""

import collections
import itertools
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field

from tests.lib.checks import check, eventually, expect
from tests.lib.drivers import Driver

KEYS = 16
PENDING_MS = {"timer": 100_000, "delayed": 120_000, "transaction": 20_000}
TYPES = {"keyed": "FIFO", "timer": "DELAY", "delayed": "DELAY", "transaction": "TRANSACTION", "poison": "NORMAL"}


@dataclass
class Stream:
    """One topic, with its producer and a consumer group of the same name."""

    driver: Driver
    verb: str
    topic: str
    acknowledged: list[str] = field(default_factory=list)
    failures: int = 0

    def bodies(self) -> Iterator[str]:
        for number in itertools.count():
            kinds = {"keyed": f"key{number % KEYS}", "transaction": "commit" if number % 3 else "rollback"}
            waits = self.verb == "delayed" or number % 2
            due = int(time.time() * 1000) + (PENDING_MS.get(self.verb, 0) if waits else 0)
            yield f"{kinds.get(self.verb, self.verb)}-{number}-{due}"

    def produce(self, stop: threading.Event) -> None:
        """Repeats an ordered send until it succeeds. Any other is sent once, so a second copy is the cluster's."""
        for body in self.bodies():
            while not stop.wait(0.1 if self.verb == "keyed" else 0.3):
                if self.driver.attempt(self.verb, self.topic, body)[0]:
                    self.acknowledged.append(body)
                    break
                self.failures += 1
                if self.verb != "keyed":
                    break
            else:
                return

    def deliveries(self) -> list[list[str]]:
        return [report.split("@") for report in list(self.driver.bodies[self.topic])]

    def missing(self) -> set[str]:
        wanted = {body for body in self.acknowledged if not body.startswith("rollback")}
        return wanted - {body for body, _, _ in self.deliveries()}

    def verify(self, killed_ms: int) -> str:
        """A send that was in flight when the master was killed may have been stored twice."""
        eventually(lambda: not self.missing(), 180, 1)
        check(len(self.acknowledged) > 100, f"{self.topic}: only {len(self.acknowledged)} sends succeeded")
        expect(sorted(self.missing())[:10], [], f"lost or stranded in {self.topic}")
        records: dict[str, set[str]] = collections.defaultdict(set)
        latest: dict[str, int] = collections.defaultdict(lambda: -1)
        for body, at, record in self.deliveries():
            kind, number, due = body.split("-")
            check(kind != "rollback" and int(at) >= int(due), f"{self.topic}: {body} was delivered at {at}")
            if self.verb == "keyed" and body not in records:
                check(int(number) > latest[kind], f"{self.topic}: {body} came after number {latest[kind]}")
                latest[kind] = int(number)
            records[body].add(record)
        if self.verb in ("timer", "delayed"):
            def in_flight(body: str) -> bool:
                due = int(body.split("-")[2])
                return any(abs(due - wait - killed_ms) < 5000 for wait in (0, PENDING_MS[self.verb]))

            doubled = [body for body, copies in records.items() if len(copies) > 1 and not in_flight(body)]
            expect(doubled, [], f"stored twice in {self.topic}")
        return (f"{self.topic}: {len(self.acknowledged)} acknowledged, {self.failures} sends failed, "
                f"{len(self.deliveries()) - len(records)} delivered again")
