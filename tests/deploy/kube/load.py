"""Official Java clients that send and consume through the Services, and the checks of what they saw.

The remoting clients are those of the failover table, with default settings. One set of them asks the name servers,
another the proxies, and a third uses the node ports. A gRPC producer and a gRPC push consumer use the proxies too.
"""

import contextlib
import itertools
import ssl
import threading
import time
from collections.abc import Callable
from pathlib import Path

from tests.clients.failover.history import CONSUMERS, READERS, History
from tests.clients.failover.probes import Probe, Session
from tests.deploy.kube.release import PATIENCE, ROUTER, Release
from tests.lib import REPOSITORY, builds, frames
from tests.lib.checks import Failed, check, expect, until, wait
from tests.lib.drivers import Driver

ENTRANCES = {"direct": ("mq-namesrv", 9876), "proxied": ("mq-proxy", 8080), "outside": (ROUTER, 30876)}
GRPC_ENDPOINT, GRPC_TIMEOUT_SECONDS = "mq-proxy.default.svc.cluster.local:8081", 15
PERIOD_MS = 500
QUEUES = 4
HELD = "No route info"  # This is Java's error for a topic without a writable queue.


def remoting_command(home: Path) -> list[str]:
    return builds.java(home, "Probe", REPOSITORY / "tests/clients/failover/Probe.java", heap="512m")


def grpc_command(home: Path) -> list[str]:
    return builds.java(home, "Driver", REPOSITORY / "tests/clients/interop/grpc/Driver.java",
                       artifacts="client-java:5.2.0")


def any_certificate() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


class RequestsFailed(Failed):
    """Requests have failed, but the cluster is whole, so the next scenario can run."""


class Load(contextlib.ExitStack):
    """Clients on new topics, which sign and use TLS if they get a user. Leaving the `with` block kills them."""

    def __init__(self, release: Release, name: str, user: tuple[str, str] | None = None) -> None:
        super().__init__()
        self._user = user
        self._release, self._name, self._home = release, name, release.directory / name
        self._sessions: list[Session] = []
        self._threads: list[threading.Thread] = []
        self._stopping = threading.Event()
        self._since = 0.0  # The first sends of a JVM may time out, so only later failures count.
        self._acked: list[str] = []  # By gRPC.
        self._failures: list[tuple[float, str]] = []  # Of gRPC sends and route lookups.

    def start(self) -> None:
        self._home.mkdir()
        self.callback(self._delete_topics)
        self._topic = f"{self._name}-grpc"
        for kind in *ENTRANCES, "grpc":
            self._release.admin("updateTopic", "-c", "DefaultCluster", "-t", f"{self._name}-{kind}",
                                "-r", QUEUES, "-w", QUEUES, "-a", "+message.type=NORMAL")
        self._release.admin("updateSubGroup", "-c", "DefaultCluster", "-g", self._topic)
        until("the routes", self._look_up, PATIENCE, 1)
        java, *arguments = remoting_command(self._home)
        command = [java, "-Dtls.enable=true", *arguments, *self._user] if self._user else [java, *arguments]
        probe = self.enter_context(contextlib.closing(Probe("remoting", command, self._home)))
        for kind, (host, port) in ENTRANCES.items():
            self._sessions.append(Session(probe, f"{self._name}-{kind}"))
            self._sessions[-1].command("start", f"{host}:{port} {PERIOD_MS}")
        home = self._home / "grpc"
        self._grpc = self.enter_context(
            Driver(home, *grpc_command(home), GRPC_ENDPOINT, GRPC_TIMEOUT_SECONDS, *(self._user or ())))
        self._grpc("push", self._topic, self._topic)
        numbers = itertools.count()
        self.callback(self._stopping.set)
        self._repeat(lambda: self._send(str(next(numbers))))
        self._repeat(self._look_up)
        self.flows()
        self._since = time.time()

    def _delete_topics(self) -> None:
        """Deletes what the killed clients have left, for which a later retirement would wait."""
        topics = [session.topic for session in self._sessions]
        # Topics come first, because a broker finds their POP retry topics by the groups' offsets.
        commands = [f"deleteTopic -t {topic}" for topic in (self._topic, *topics)]
        groups = [self._topic, *(f"{topic}-{reader}" for topic in topics for reader in READERS)]
        commands += [f"deleteSubGroup -r true -g {group}" for group in groups]
        script = "; ".join(f"mqadmin {command} -c DefaultCluster" for command in commands)
        with contextlib.suppress(Failed):  # That would hide the failure of the scenario.
            self._release.sh(f"{self._release.tool()} sh -ec '{script}'")

    def _repeat(self, step: Callable[[], None]) -> None:
        def loop() -> None:
            while not self._stopping.wait(PERIOD_MS / 1000):
                try:
                    step()
                except Exception as error:  # A thread that ended would report no further failure.
                    self._failures.append((time.time(), repr(error)))

        self._threads.append(threading.Thread(target=loop, daemon=True))
        self._threads[-1].start()

    def _send(self, body: str) -> None:
        self._grpc("send", self._topic, body)
        self._acked.append(body)

    def _look_up(self) -> None:
        """Asks each Service for a route on a new connection, as a client does that starts."""
        fields: frames.Fields = {"topic": self._topic}
        request = frames.encode(frames.ROUTE, frames.signed(fields, *self._user) if self._user else fields)
        for host, port in ENTRANCES.values():
            (reply,) = frames.exchange(port, [request], host, 15, any_certificate() if self._user else None)
            check(reply.ok, f"a route from {host}: {reply}")
            # The test could also reach the pods, unlike a client outside.
            hosts = {addr.split(":")[0] for g in reply.json()["brokerDatas"] for addr in g["brokerAddrs"].values()}
            check(host != ROUTER or hosts == {ROUTER}, f"the outside route leads to {hosts}")

    def flows(self) -> None:
        """Waits until each producer and consumer has handled a message that is sent from now on."""
        now, acked = time.time(), len(self._acked)
        for session in self._sessions:
            wait(f"messages in {session.topic}",
                 lambda: session.holds(lambda h: h.producing(now) and h.consuming(now, QUEUES)), PATIENCE, 1)
        wait("messages by gRPC", lambda: set(self._acked[acked:]) & set(self._grpc.bodies[self._topic]), PATIENCE, 1)

    def finish(self, sends_may_fail: bool = False, same_groups: bool = True) -> None:
        """Checks that each consumer gets each acknowledged message, and that keys keep their order.

        With the same groups, a new consumer must still find every message. A change of groups holds the sends of the
        topics that an orderly consumer reads.
        """
        self.flows()
        self._stopping.set()
        for thread in self._threads:
            thread.join()
        for session in self._sessions:
            session.command("stop")
        readers = READERS if same_groups else CONSUMERS
        acked, failures = len(self._acked), list(self._failures)
        for session in self._sessions:
            until(f"the messages of {session.topic}", lambda: session.holds(lambda h: _delivered(h, readers)),
                  PATIENCE, 1)
            history = session.finish()
            expect(history.order_violations(), 0, f"the messages out of order in {session.topic}")
            acked += len(history.acked)
            held = set() if same_groups else {m for m, error in history.errors.items() if HELD in error}
            failures += [(at, f"{session.topic} {m.producer}: {history.errors.get(m, 'no answer')}")
                         for m, at in history.sent.items() if m not in history.acked and m not in held]
        self._grpc.received(self._topic, *self._acked, seconds=PATIENCE)
        lines = [f"{time.strftime('%H:%M:%S', time.localtime(at))} {text}\n"
                 for at, text in sorted(failures) if at >= self._since]
        (self._home / "failures").write_text("".join(lines))
        print(f"  {acked} messages acknowledged and delivered; {len(lines)} sends or lookups failed", flush=True)
        if lines and not sends_may_fail:
            raise RequestsFailed(f"{len(lines)} requests failed: {''.join(lines[:3])}")


def _delivered(history: History, readers: tuple[str, ...]) -> bool:
    missing = {reader: len(history.acked.keys() - history.received[reader].keys()) for reader in readers}
    check(not any(missing.values()), f"acknowledged messages are missing: {missing}")
    return True
