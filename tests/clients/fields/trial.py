"""One request at one site, with the names and connections that it needs."""
import dataclasses
import itertools
import json
import socket
import struct
from collections.abc import Iterator
from typing import Any, NamedTuple

from tests.clients.fields import tables
from tests.clients.fields.variants import FRAME, SAMPLE, Request, Variant
from tests.lib import frames
from tests.lib.checks import check
from tests.lib.clusters import Cluster
from tests.lib.frames import Reply
from tests.lib.servers import LOOPBACK

IS_REPLY, IS_ONEWAY = 1, 2
PUSH_REPLY, NOT_SUPPORTED = 326, 3
_serials = itertools.count()


@dataclasses.dataclass
class Site:
    name: str
    cluster: Cluster
    master: int  # It is the port that prepares and observes the trials.
    port: int  # It gets the request that is tried.
    names: int  # It gets the requests for routes.
    seconds: float  # Apache leaves some requests unanswered, so it gets less time.
    is_follower: bool = False


class Record(NamedTuple):
    body: str
    flag: int
    sys_flag: int
    born_ms: int
    reconsume_times: int
    properties: dict[str, str]
    log_offset: int


def records(data: bytes) -> Iterator[Record]:
    """Reads stored messages whose hosts have IPv4 addresses."""
    while data:
        size, flag, offset, sys_flag, born_ms, times, length = struct.unpack_from(">i12xi8xqiq24xi8xi", data)
        rest = data[88 + length:size]
        pairs = (pair.partition("\x01") for pair in rest[rest[0] + 3:].decode().split("\x02"))
        yield Record(data[88:88 + length].decode(errors="replace"), flag, sys_flag, born_ms, times,
                     {key: value for key, _, value in pairs}, offset)
        data = data[size:]


class Connection:
    """A client's connection. It answers what the server asks while it waits for a reply."""

    def __init__(self, port: int, seconds: float) -> None:
        self.socket = socket.create_connection((LOOPBACK, port), seconds)
        self.stream = self.socket.makefile("rb")
        self.pushed: list[str] = []  # The bodies of the replies to its request messages.

    def call(self, name: str, request: Request, variant: Variant = SAMPLE) -> Reply:
        texts = {key: str(value).lower() if isinstance(value, bool) else str(value)
                 for key, value in request.fields.items()}
        request = Request(texts, request.body, FRAME | {"code": tables.numbers()[name], "extFields": texts})
        request = variant.apply(request)
        if variant.part == "fields":
            request.frame["extFields"] = request.fields
        body = request.body if isinstance(request.body, bytes) else json.dumps(request.body).encode()
        try:
            self._write(request.frame, body)
            return self._reply()
        except (OSError, struct.error) as error:
            return Reply(frames.NO_ANSWER, repr(error), {})

    def _write(self, frame: dict[str, Any], body: bytes = b"") -> None:
        head = json.dumps(frame, separators=(",", ":")).encode()
        self.socket.sendall(struct.pack(">ii", 4 + len(head) + len(body), len(head)) + head + body)

    def _reply(self) -> Reply:
        while True:
            size, head_size = struct.unpack(">ii", self.stream.read(8))
            head, body = json.loads(self.stream.read(head_size)), self.stream.read(size - 4 - head_size)
            if head["flag"] & IS_REPLY:
                return Reply(head["code"], head.get("remark", ""), head.get("extFields") or {}, body)
            if head["code"] == PUSH_REPLY:
                self.pushed.append(body.decode())
            if not head["flag"] & IS_ONEWAY:
                code = 0 if head["code"] == PUSH_REPLY else NOT_SUPPORTED
                self._write(FRAME | {"code": code, "flag": IS_REPLY, "opaque": head["opaque"]})

    def close(self) -> None:
        self.stream.close()
        self.socket.close()


def fresh_token() -> str:
    return f"A7{next(_serials):05X}F"


class Trial:
    """Its token is part of its own names. The trials of a scene at one site share a topic."""

    def __init__(self, site: Site, topic: str) -> None:
        self.site, self.topic, self.token = site, topic, fresh_token()
        self.group, self.client_id = f"group{self.token}", f"client@{self.token}"
        self.unique_key = self.token.rjust(32, "C")
        self._connections: dict[str, Connection] = {}

    def connection(self, use: str, port: int, seconds: float) -> Connection:
        if use not in self._connections:
            self._connections[use] = Connection(port, seconds)
        return self._connections[use]

    @property
    def client(self) -> Connection:
        return self.connection("client", self.site.port, self.site.seconds)

    def ask(self, name: str, body: object = b"", /, **fields: object) -> Reply:
        """Sends a request to the master, as another client."""
        reply = self.connection("other", self.site.master, 60).call(name, Request(fields, body))
        check(reply.code != frames.NO_ANSWER, f"{self.site.name} has not answered {name}: {reply.remark}")
        return reply

    def must(self, name: str, body: object = b"", /, **fields: object) -> Reply:
        reply = self.ask(name, body, **fields)
        check(reply.ok, f"{self.site.name} answered {name} with {reply}")
        return reply

    def close(self) -> None:
        for connection in self._connections.values():
            connection.close()
