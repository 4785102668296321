"""A second topic, whose large messages fill segments."""

from tests.cluster.drills import shop
from tests.cluster.drills.cluster import Site
from tests.lib import frames
from tests.lib.checks import expect, until, wait
from tests.lib.frames import Fields

TOPIC, GROUP = "Stock", "warehouse"
# Four of the messages fill such a segment.
SMALL_SEGMENTS: Fields = {"mappedFileSizeCommitLog": 1 << 20, "maxMessageSize": 512 << 10}
AT_ANY_HOUR: Fields = {"deleteWhen": ";".join(f"{hour:02}" for hour in range(24))}


class Stock:
    def __init__(self, site: Site) -> None:
        self.site, self.count, self.offset = site, 0, 0
        self.received: set[int] = set()
        site.shell(f"castor topic create {TOPIC} -queues 1 && castor consumer create {GROUP}")

    def send(self, count: int, **properties: object) -> "Stock":
        for number in range(self.count, self.count + count):
            body = (b"stock order %d." % number).ljust(220_000)
            wait("a send", lambda: shop.send(self.site.app(), TOPIC, body, 0, 0, **properties).ok)
        self.count += count
        return self

    def pull(self) -> set[int]:
        """Consumes what it can get now, and returns all numbers that have arrived so far."""
        while True:
            reply = self.site.app().call(frames.PULL, **shop.pull_fields(GROUP, TOPIC, self.offset))
            self.received |= shop.numbers(reply)
            if (offset := int(reply.fields.get("nextBeginOffset", 0))) <= self.offset:
                return self.received
            self.offset = offset

    def arrives(self, but: set[int] = set()) -> None:
        until("the stock", lambda: expect(set(range(self.count)) - self.pull(), but, "the missing messages"), 60, 1)
        self.site.app().must(frames.COMMIT_OFFSET, consumerGroup=GROUP, topic=TOPIC, queueId=0,
                             commitOffset=self.offset)


def await_deletion(site: Site, segments: int) -> None:
    """Waits until no replica has the first small segments."""
    wait("the deletion", lambda: all(b.figure("commitLogMinOffset") >= segments << 20 for b in site.brokers), 60, 1)
