"""The events of one set of clients, and the measurements and checks made on them. No I/O."""

from collections import defaultdict
from dataclasses import dataclass, field
from itertools import pairwise
from math import inf
from typing import NamedTuple

PRODUCERS = ("plain", "async", "ordered")
CONSUMERS = ("push", "orderly", "pull")
# The backlog consumer is an orderly one that starts after the last send, from the first offset.
READERS = (*CONSUMERS, "backlog")


class Message(NamedTuple):
    """Identifies a message. Numbers grow per producer, and a failed send is not repeated."""

    producer: str
    key: int
    number: int


@dataclass
class History:
    """All times are in seconds since 1970."""

    sent: dict[Message, float] = field(default_factory=dict)
    acked: dict[Message, float] = field(default_factory=dict)
    errors: dict[Message, str] = field(default_factory=dict)
    # First deliveries by consumer, in the order of delivery.
    received: dict[str, dict[Message, float]] = field(default_factory=lambda: defaultdict(dict))
    # By consumer and queue: when the latest message from that queue was sent.
    progress: dict[str, dict[str, float]] = field(default_factory=lambda: defaultdict(dict))
    queues_of_key: dict[int, set[str]] = field(default_factory=lambda: defaultdict(set))

    def record(self, at: float, event: str, body: str, detail: str = "") -> None:
        """Adds an event of a probe."""
        producer, key, number = body.split(":")
        message = Message(producer, int(key), int(number))
        if event == "sent":
            self.sent[message] = at
        elif event == "acked":
            self.acked[message] = at
        elif event == "failed":
            self.errors[message] = detail
        elif event == "received":
            consumer, queue = detail.split()
            self.received[consumer].setdefault(message, at)
            self.progress[consumer][queue] = self.sent[message]
            if producer == "ordered":
                self.queues_of_key[message.key].add(queue)
        else:
            raise ValueError(f"unknown event {event!r}")

    def producing(self, since: float, producers: tuple[str, ...] = PRODUCERS) -> bool:
        """Reports whether every producer had a message acknowledged that it sent after since."""
        return {m.producer for m in self.acked if self.sent[m] > since} >= set(producers)

    def consuming(self, since: float, queues: int) -> bool:
        """Reports whether every consumer got a message sent after since from every queue."""
        return all(sum(at > since for at in self.progress[c].values()) >= queues for c in CONSUMERS)

    def failures(self, producer: str, since: float) -> list[str]:
        """Returns the error of each send after since that was not acknowledged."""
        return [
            self.errors.get(m, "no answer")
            for m, at in self.sent.items()
            if m.producer == producer and at >= since and m not in self.acked
        ]

    def gap(self, role: str, begin: float, end: float) -> float:
        """Returns the longest pause of a client that starts between begin and end.

        For a consumer the wait of any single acknowledged message counts too, also after end, so
        that the other queues cannot hide one that has stalled.
        """
        if role in PRODUCERS:
            return _longest_pause([at for m, at in self.acked.items() if m.producer == role], begin, end)
        received = self.received[role]
        waits = [received.get(m, inf) - at for m, at in self.acked.items() if at >= begin]
        return max([_longest_pause(list(received.values()), begin, end), *waits])

    def lost(self) -> int:
        """Counts the acknowledged messages that at least one consumer has not received."""
        return sum(any(m not in self.received[reader] for reader in READERS) for m in self.acked)

    def order_violations(self) -> int:
        """Counts the acknowledged messages first delivered after a later one of their key."""
        late = set()
        for reader in ("orderly", "pull", "backlog"):
            newest: dict[int, int] = {}
            for m in self.received[reader]:
                if m.producer == "ordered" and m in self.acked:
                    newest[m.key] = max(m.number, newest.get(m.key, 0))
                    if m.number < newest[m.key]:
                        late.add(m)
        return len(late)

    def keys_moved(self) -> int:
        """Counts the ordering keys that were stored in more than one queue."""
        return sum(len(queues) > 1 for queues in self.queues_of_key.values())


def _longest_pause(times: list[float], begin: float, end: float) -> float:
    points = [begin, *sorted(at for at in times if at > begin), inf]
    return max(after - before for before, after in pairwise(points) if before < end)
