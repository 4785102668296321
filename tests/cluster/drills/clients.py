"""Scripted clients that keep their connection, as the application's user."""

import contextlib
import itertools
import json
import socket
import struct
import threading
import time
from collections.abc import Iterator
from typing import Self

from tests.cluster.drills import shop
from tests.cluster.drills.cluster import Site
from tests.lib import frames
from tests.lib.checks import check, expect, until, wait
from tests.lib.clusters import BROKER_NAME
from tests.lib.frames import Fields, Reply

TOPIC, GROUP = "Invoices", "billing"
HEARTBEAT, UNREGISTER, CHECK_TRANSACTION, RUNNING_INFO, GROUP_CONFIG = 34, 35, 39, 307, 352
RESPONSE, ONE_WAY = 1, 2
UNKNOWN, PREPARED, COMMIT = 0, 4, 8
_numbers = itertools.count(1)


def produce(site: Site, count: int = 3, topic: str = TOPIC, size: int = 0, flags: int = 0,
            properties: Fields = {}) -> set[int]:
    """Sends numbered messages to queue 0, and returns their numbers."""
    broker, sent = site.app(), list(itertools.islice(_numbers, count))
    for n in sent:
        body = (b"order %d." % n).ljust(size)
        for _ in range(10):  # A refusal by the topic names it. Other failures pass.
            reply = shop.send(broker, topic, body, 0, flags, KEYS=n, UNIQ_KEY=f"ID{n}", **properties)
            if reply.ok or topic in reply.remark:
                break
            time.sleep(1)
        check(reply.ok, f"a send got {reply}")
    return set(sent)


def records(data: bytes) -> Iterator[tuple[int, int]]:
    """Yields the offsets of each record in its queue and in the log."""
    while data:
        size, offset, position = struct.unpack_from(">i16xqq", data)
        yield offset, position
        data = data[size:]


class Link:
    """One connection. It serves the broker's requests while it waits for a reply."""

    def __init__(self, client: "Client", address: str, stack: contextlib.ExitStack) -> None:
        assert client.broker.tls and client.broker.user
        self.client, self.user, (ip, port) = client, client.broker.user, address.split(":")
        self.socket = stack.enter_context(client.broker.tls.wrap_socket(socket.create_connection((ip, int(port)), 30)))
        self.stream = stack.enter_context(self.socket.makefile("rb"))

    def write(self, code: int, fields: Fields, body: object, **header: object) -> None:
        data = json.dumps(body).encode() if body else b""
        self.socket.sendall(frames.encode(code, frames.signed(fields, *self.user, data), data, **header))

    def call(self, code: int, body: object = None, /, **fields: object) -> Reply:
        self.write(code, fields, body)
        while True:
            size, header_size = struct.unpack(">ii", self.stream.read(8))
            header, data = json.loads(self.stream.read(header_size)), self.stream.read(size - 4 - header_size)
            reply = Reply(header["code"], header.get("remark", ""), header.get("extFields") or {}, data)
            if header["flag"] & RESPONSE:
                return reply
            self.client.serve(self, reply, header["opaque"])


class Client(threading.Thread):
    """Sends heartbeats to every address of the route, as Java's consumers do, and all else to the first."""

    group: str

    def __init__(self, site: Site, name: str = "") -> None:
        super().__init__(daemon=True, name=name or f"client-{next(_numbers)}")
        self.broker, self.ended, self.rounds, self.began = site.app(), threading.Event(), 0, time.time_ns() // 10**6
        (group,) = site.namesrv.must(frames.ROUTE, topic=shop.TOPIC).json()["brokerDatas"]
        self.addresses = [address for _, address in sorted(group["brokerAddrs"].items())]
        self.heartbeat: dict[str, object] = {"clientID": self.name}
        site.callback(self.ended.set)

    def work(self, link: Link) -> None:
        """Follows each round of heartbeats."""

    def serve(self, link: Link, request: Reply, opaque: int) -> None:
        raise NotImplementedError

    def begin(self) -> Self:
        self.start()
        wait(f"the start of {self.name}", lambda: self.rounds > 1)
        return self

    def stop(self) -> None:
        self.ended.set()
        self.join()

    def run(self) -> None:
        while not self.ended.wait(0.1):
            with contextlib.suppress(OSError, struct.error), contextlib.ExitStack() as stack:
                links = [Link(self, address, stack) for address in self.addresses]
                while not self.ended.wait(0.3):
                    for link in links:
                        link.call(HEARTBEAT, self.heartbeat)
                    self.work(links[0])
                    self.rounds += 1
                for link in links:
                    link.call(UNREGISTER, clientID=self.name, consumerGroup=self.group)


class Consumer(Client):
    """A push consumer of one queue. Its mode is works, idles (no pulls), hangs (no commits) or fails (dead letters)."""

    kind = "CONSUME_PASSIVELY"

    def __init__(self, site: Site, *topics: str, group: str = GROUP, name: str = "", mode: str = "works",
                 tags: str = "*", sql: str = "", queue: int = 0) -> None:
        super().__init__(site, name)
        self.group, self.mode, self.queue = group, mode, queue
        self.filters = dict.fromkeys(topics or [TOPIC], ("SQL92", sql) if sql else ("TAG", tags))
        self.filters[f"%RETRY%{group}"] = "TAG", "*"
        self.offsets: dict[str, int] = {}
        self.received: set[int] = set()
        subscriptions = [{"topic": topic, "expressionType": kind, "subString": text, "subVersion": self.began}
                         for topic, (kind, text) in self.filters.items()]
        self.heartbeat["consumerDataSet"] = [{
            "groupName": self.group, "consumeType": self.kind, "messageModel": "CLUSTERING",
            "consumeFromWhere": "CONSUME_FROM_FIRST_OFFSET", "subscriptionDataSet": subscriptions}]
        self.info: dict[str, object] = {
            "properties": {"PROP_CONSUMER_START_TIMESTAMP": str(self.began)}, "subscriptionSet": subscriptions}

    def serve(self, link: Link, request: Reply, opaque: int) -> None:
        if request.code == RUNNING_INFO:
            link.write(0, {}, self.info, flag=RESPONSE, opaque=opaque)

    def gets(self, sent: set[int]) -> Self:
        until("the deliveries", lambda: expect(sent - self.received, set(), "the missing messages"), 60)
        return self

    def work(self, link: Link) -> None:
        for topic in self.filters if self.mode != "idles" else ():
            self.read(link, topic)

    def read(self, link: Link, topic: str) -> None:
        queue = {"consumerGroup": self.group, "topic": topic, "queueId": self.queue}
        if topic not in self.offsets:
            self.offsets[topic] = int(link.call(frames.QUERY_OFFSET, **queue).fields.get("offset", 0))
        kind, text = self.filters[topic]
        fields = shop.pull_fields(self.group, topic, self.offsets[topic], self.queue, commits=False)
        pulled = link.call(frames.PULL, **fields | {"expressionType": kind, "subscription": text})
        if (mode := self.mode) != "hangs":
            self.offsets[topic] = int(pulled.fields.get("nextBeginOffset", self.offsets[topic]))
        for _, position in records(pulled.body) if mode == "fails" else ():
            link.call(frames.SEND_BACK, group=self.group, offset=position, delayLevel=-1, originTopic=topic)
        link.call(frames.COMMIT_OFFSET, **queue, commitOffset=self.offsets[topic])
        if mode == "works":
            self.received |= shop.numbers(pulled)


class PopConsumer(Consumer):
    """Pops in order if its consumer group says so, as the proxy does for a gRPC client."""

    kind = "CONSUME_POP"

    def read(self, link: Link, topic: str) -> None:
        if topic.startswith("%RETRY%"):
            return
        queue = {"consumerGroup": self.group, "topic": topic, "queueId": 0}
        order = json.dumps(link.call(GROUP_CONFIG, group=self.group).json().get("consumeMessageOrderly", False))
        popped = link.call(frames.POP, **queue, maxMsgNums=1, invisibleTime=30_000, pollTime=0, initMode=0,
                           bornTime=time.time_ns() // 10**6, order=order)
        for offset, _ in records(popped.body):
            lease = "{popTime} {invisibleTime} {reviveQid}".format(**popped.fields)
            link.call(frames.ACK, **queue, offset=offset, extraInfo=f"{offset} {lease} 0 {BROKER_NAME} 0 {offset}")
        self.received |= shop.numbers(popped)


class Producer(Client):
    """Answers the checks of transactions."""

    group, answer = "checkout", COMMIT

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        self.addresses = self.addresses[:1]  # A producer knows only the address to which it sends.
        self.heartbeat["producerDataSet"] = [{"groupName": self.group}]

    def serve(self, link: Link, request: Reply, opaque: int) -> None:
        if request.code == CHECK_TRANSACTION:
            answer = {"producerGroup": self.group, "commitOrRollback": self.answer, "fromTransactionCheck": "true"}
            link.write(frames.END_TRANSACTION, {**request.fields, **answer}, None, flag=ONE_WAY)


def define(site: Site, topic_flags: str = "", group_flags: str = "") -> None:
    site.shell(f"castor topic create {TOPIC} -queues 1 {topic_flags} && castor consumer create {GROUP} {group_flags}")


def has_run(site: Site, group: str = GROUP) -> None:
    """Lets a consumer read some messages and stop."""
    Consumer(site, group=group).begin().gets(produce(site)).stop()
