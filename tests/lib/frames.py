"""Requests of the remoting protocol, with JSON headers."""

import base64
import contextlib
import hmac
import json
import re
import socket
import ssl
import struct
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from tests.lib.checks import check

PULL, QUERY_OFFSET, COMMIT_OFFSET, CREATE_TOPIC, CREATE_TOPICS, ALL_TOPICS, UPDATE_CONFIG = 11, 14, 15, 17, 18, 21, 25
RUNTIME_INFO, MAX_OFFSET, MIN_OFFSET, SEND_BACK, END_TRANSACTION, ROUTE, CLUSTER_INFO = 28, 30, 31, 36, 37, 105, 106
CREATE_GROUP, TOPIC_STATS, CREATE_GROUPS, GROUPS_OF_TOPIC, SEND, DELETE_EXPIRED_LOG = 200, 202, 225, 300, 310, 329
SET_REQUEST_MODE, HA_STATUS, ELECT_MASTER, CONTROLLER_METADATA, SYNC_STATE = 401, 907, 1002, 1005, 1006
PUT_KV, EMPTY_TOPIC, POP, ACK = 100, 1908, 200050, 200051
POP_LITE, LITE_SUBSCRIPTION, PARENT_INFO, LITE_TOPIC_INFO = 200070, 200071, 200075, 200076
NO_ANSWER = -1

Fields = Mapping[str, object]


class Reply(NamedTuple):
    code: int
    remark: str
    fields: dict[str, str]
    body: bytes = b""

    @property
    def ok(self) -> bool:
        return self.code == 0

    def json(self) -> Any:
        """Returns the body. That of a failed request is an empty object."""
        return relaxed_json(self.body.decode()) if self.ok and self.body else {}


def relaxed_json(text: str) -> Any:
    """Reads JSON whose integer keys may lack quotes, as Java writes them."""
    return json.loads(re.sub(r'"(?:[^"\\]|\\.)*"|(-?\d+)(?=\s*:)', lambda m: f'"{m[1]}"' if m[1] else m[0], text))


def encode(code: int, fields: Fields, body: bytes = b"", **more: object) -> bytes:
    """Returns a frame. more replaces members of its header."""
    texts = {name: str(value) for name, value in fields.items()}
    header = {"code": code, "flag": 0, "language": "OTHER", "opaque": 1, "version": 513, "extFields": texts} | more
    data = json.dumps(header).encode()
    return struct.pack(">ii", 4 + len(data) + len(body), len(data)) + data + body


def signed(fields: Fields, user: str, password: str, body: bytes = b"") -> Fields:
    """Adds the signature of a request."""
    fields = {**fields, "AccessKey": user}
    content = "".join(str(fields[name]) for name in sorted(fields)).encode() + body
    return {**fields, "Signature": base64.b64encode(hmac.digest(password.encode(), content, "sha1")).decode()}


def exchange(port: int, frames: Sequence[bytes], ip: str = "127.0.0.1", seconds: float = 5,
             tls: ssl.SSLContext | None = None) -> list[Reply]:
    """Sends all frames at once on a new connection, and returns a reply for each that arrives."""
    replies = []
    try:
        with contextlib.ExitStack() as stack:
            connection = stack.enter_context(socket.create_connection((ip, port), seconds))
            if tls:
                connection = stack.enter_context(tls.wrap_socket(connection))
            stream = stack.enter_context(connection.makefile("rb"))
            connection.sendall(b"".join(frames))
            for _ in frames:
                size, header_size = struct.unpack(">ii", stream.read(8))
                header_size &= 0xFFFFFF
                header, body = json.loads(stream.read(header_size)), stream.read(size - 4 - header_size)
                replies.append(Reply(header["code"], header.get("remark", ""), header.get("extFields") or {}, body))
    except (OSError, struct.error, ValueError) as error:
        replies.append(Reply(NO_ANSWER, repr(error), {}))
    return replies


def pipeline(port: int, code: int, requests: Sequence[Fields], body: bytes = b"", seconds: float = 60) -> None:
    """Sends requests at once, and checks that each succeeds."""
    frames = [encode(code, fields, body, opaque=number) for number, fields in enumerate(requests)]
    for reply in exchange(port, frames, seconds=seconds):
        check(reply.ok, f"request {code} was answered with {reply}")


def topic_fields(topic: str, queues: int) -> dict[str, object]:
    """Returns the fields of CREATE_TOPIC."""
    return {"topic": topic, "defaultTopic": "TBW102", "readQueueNums": queues, "writeQueueNums": queues, "perm": 6,
            "topicFilterType": "SINGLE_TAG", "order": "false"}
