"""The application that runs through every drill, as an ordinary user who follows the routes."""

import itertools
import re
import threading
import time
from collections.abc import Callable

from tests.lib import frames
from tests.lib.checks import check, expect, until, wait
from tests.lib.frames import Reply
from tests.lib.servers import Server

TOPIC, GROUP = "Orders", "shop"
COMMITS, HAS_FILTER = 1, 4


def send(broker: Server, topic: str, body: bytes, queue: int = 0, flags: int = 0, **properties: object) -> Reply:
    return broker.call(frames.SEND, body, a="p", b=topic, c="TBW102", d=1, e=queue, f=flags, h=0,
                       g=int(time.time() * 1000), i="".join(f"{k}\x01{v}\x02" for k, v in properties.items()))


def pull_fields(group: str, topic: str, offset: int, queue: int = 0, commits: bool = True) -> dict[str, object]:
    return {"consumerGroup": group, "topic": topic, "queueId": queue, "queueOffset": offset, "maxMsgNums": 32,
            "sysFlag": HAS_FILTER | COMMITS * commits, "subscription": "*", "subVersion": 0, "commitOffset": offset,
            "suspendTimeoutMillis": 0}


def numbers(reply: Reply) -> set[int]:
    return set(map(int, re.findall(rb"order (\d+)\.", reply.body)))


class Shop(threading.Thread):
    """Sends numbered orders to one queue, and consumes them. route returns the queue's broker, if there is one."""

    def __init__(self, route: Callable[[], Server | None]) -> None:
        super().__init__(daemon=True)
        self.route, self.ended, self.pause = route, threading.Event(), 0.5
        self.acknowledged: dict[int, int] = {}  # The offset of each order.
        self.received: set[int] = set()
        self.expires = False  # The drill lets retention delete orders, which must have been consumed.
        self.refusal = ""  # Why the last send has failed.

    def run(self) -> None:
        offset = 0
        for number in itertools.takewhile(lambda _: not self.ended.wait(self.pause), itertools.count()):
            if not (broker := self.route()):
                self.refusal = "no route"
                continue
            sent = send(broker, TOPIC, b"order %d." % number, KEYS=f"order-{number}")
            self.refusal = "" if sent.ok else str(sent)
            if sent.ok:
                self.acknowledged[number] = int(sent.fields["queueOffset"])
            pulled = broker.call(frames.PULL, **pull_fields(GROUP, TOPIC, offset))
            self.received |= numbers(pulled)
            offset = int(pulled.fields.get("nextBeginOffset", offset))
            # A follower drops the commits within pulls. Official clients also commit apart.
            broker.call(frames.COMMIT_OFFSET, consumerGroup=GROUP, topic=TOPIC, queueId=0, commitOffset=offset)

    def works(self) -> None:
        """Waits until a new order and all earlier ones have been consumed."""
        count = len(self.acknowledged)
        wait(lambda: f"a send: {self.refusal}", lambda: len(self.acknowledged) > count + 1, 60)
        sent = set(self.acknowledged)
        until("the deliveries", lambda: expect(sent - self.received, set(), "the missing orders"), 60)

    def verify(self) -> None:
        """Also reads the queue anew, which must have every acknowledged order."""
        self.works()
        broker, sent = wait("a route", self.route), dict(self.acknowledged)
        first = offset = int(broker.must(frames.MIN_OFFSET, topic=TOPIC, queueId=0).fields["offset"])
        stored: set[int] = set()
        while offset <= max(sent.values()):
            pulled = broker.call(frames.PULL, **pull_fields(GROUP, TOPIC, offset, commits=False))
            check(int(pulled.fields.get("nextBeginOffset", 0)) > offset, f"a pull at {offset} got {pulled}")
            stored |= numbers(pulled)
            first, offset = int(pulled.fields["minOffset"]), int(pulled.fields["nextBeginOffset"])
        expect({n for n, at in sent.items() if at >= first or not self.expires} - stored, set(), "the lost orders")
