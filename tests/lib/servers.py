"""One server of Castor or of Apache RocketMQ, from the same keys."""

import contextlib
import json
import socket
import ssl
from collections.abc import Sequence
from pathlib import Path
from typing import Self

from tests.lib import BIN, builds, frames
from tests.lib.checks import check
from tests.lib.frames import Fields, Reply
from tests.lib.ports import free_ports, listens
from tests.lib.processes import Process, castor

LOOPBACK = "127.0.0.1"
START_SECONDS = 300  # The first release can need minutes for a large store.


class Server(Process):
    """kind is namesrv, controller, broker or proxy, and impl is castor or java. It may change between starts."""

    def __init__(self, directory: Path, kind: str, impl: str = "castor", keys: Fields = {}, ip: str = LOOPBACK,
                 port: int = 0) -> None:
        super().__init__(directory)
        self.kind, self.impl, self.ip, self.port = kind, impl, ip, port or free_ports(4)[2]
        self.tls: ssl.SSLContext | None = None  # This and the user, with its password, are for the test's requests.
        self.user: tuple[str, str] | None = None
        self.address, self.conf, self.store = f"{ip}:{self.port}", self.directory / "conf", self.directory / "store"
        ports = {"grpcServerPort": self.port, "remotingListenPort": self.port + 1}
        self.keys = {"bindAddress": ip, **(ports if kind == "proxy" else {"listenPort": self.port}), **keys}
        self.program: Sequence[object] = [BIN / f"mq{kind}"]  # Castor's command.
        self.options: Sequence[str] = []
        self.jvm: Sequence[str] = ["-Xms128m", "-Xmx1g", "-XX:MaxDirectMemorySize=512m", *builds.QUICK_JVM]
        if kind != "proxy":  # Apache's servers spend most of their start on RSA keys. Only gRPC clients use them.
            self.jvm = [*self.jvm, "-Dtls.server.mode=disabled"]
        self.artifacts = builds.PROXY if kind == "proxy" else builds.SERVER

    def configure(self, **keys: object) -> Path:
        """Writes the file if there is none, and otherwise only appends the keys, because servers edit their files."""
        self.keys |= keys
        self.directory.mkdir(parents=True, exist_ok=True)
        if self.kind == "proxy":
            self.conf.write_text(json.dumps(self.keys))
        else:
            added = keys if self.conf.exists() else self.keys
            with self.conf.open("a") as file:
                file.writelines(f"{key}={value}\n" for key, value in added.items())
        return self.conf

    def arguments(self) -> Sequence[object]:
        program, home = self.program, self.directory
        if self.impl == "java":
            program = ["java", *self.jvm, f"-Duser.home={home}", f"-Drocketmq.home.dir={home}", "-cp",
                       builds.jars(self.artifacts), f"org.apache.rocketmq.{self.kind}.{self.kind.title()}Startup"]
        return [*program, "-pc" if self.kind == "proxy" else "-c", self.configure(), *self.options]

    def start(self, **keys: object) -> Self:
        """Starts the server with further keys, and waits until it listens."""
        self.configure(**keys)
        start_all(self)
        return self

    def export(self) -> None:
        """Writes the metadata of a Castor broker that has ended into the files that Java reads."""
        castor("store", "export", "-c", self.conf)

    def call(self, code: int, body: object = b"", /, **fields: object) -> Reply:
        """Returns the reply to a request. A body other than bytes is sent as JSON."""
        data = body if isinstance(body, bytes) else json.dumps(body).encode()
        return self.exchange(code, [(fields, data)])[0]

    def exchange(self, code: int, requests: Sequence[tuple[Fields, bytes]], seconds: float = 5) -> list[Reply]:
        """Sends the fields and bodies of some requests at once, and returns the replies."""
        encoded = [frames.encode(code, frames.signed(fields, *self.user, body) if self.user else fields, body, opaque=i)
                   for i, (fields, body) in enumerate(requests, 1)]
        return frames.exchange(self.port, encoded, self.ip, seconds, self.tls)

    def must(self, code: int, body: object = b"", /, **fields: object) -> Reply:
        """Returns the reply to a request that must succeed."""
        reply = self.call(code, body, **fields)
        check(reply.ok, f"{self.name} answered request {code} with {reply}")
        return reply

    def create_topic(self, topic: str, queues: int, attributes: str = "") -> None:
        more = {"attributes": attributes} if attributes else {}
        self.must(frames.CREATE_TOPIC, **frames.topic_fields(topic, queues), **more)

    def pull(self, topic: str, offset: int, count: int) -> Reply:
        """Reads queue 0."""
        return self.call(frames.PULL, consumerGroup="TOOLS_CONSUMER", topic=topic, queueId=0, queueOffset=offset,
                         maxMsgNums=count, sysFlag=4, subscription="*", subVersion=0, commitOffset=0,
                         suspendTimeoutMillis=0)

    def is_ready(self) -> bool:
        """Reports whether a broker passes the health check on its client port."""
        with contextlib.suppress(OSError), socket.create_connection((self.ip, self.port), 5) as connection:
            connection.sendall(b"GET /readyz HTTP/1.0\r\n\r\n")
            return b" 200 " in connection.recv(64)
        return False

    def status(self, key: str) -> str:
        """Returns a value of brokerStatus, which is empty if the broker has none or does not answer."""
        return str(self.call(frames.RUNTIME_INFO).json().get("table", {}).get(key, ""))

    def figure(self, key: str) -> int:
        """Returns a number of brokerStatus, or -1."""
        return int(self.status(key) or -1)


def start_all(*servers: Server) -> None:
    """Starts servers at the same time, and waits until each listens."""
    for server in servers:
        server.launch()
    for server in servers:
        server.wait("the port", lambda: listens(server.port, server.ip), START_SECONDS)
