"""The brokers that are compared: the clusters of tests/lib, with a large heap and the time to the first message."""
import threading
import time
from pathlib import Path
from typing import Any, Self

from tests.bench import programs
from tests.bench.model import CASTOR, JAVA, RELEASE, UNSYNCED
from tests.lib import BIN, builds, frames
from tests.lib.checks import check, wait
from tests.lib.clusters import CONTROLLER_KEYS, REPLICA_KEYS, TOLERANT, Cluster
from tests.lib.frames import Fields
from tests.lib.servers import LOOPBACK, Server

PROBE_TOPIC = "castor-bench-probe"
PROBE_PAUSE = 0.002
# Java's broker gets its heap's pages before it starts to serve, as production settings have it, if the heap is large.
LARGE_HEAP = "4g"


def heap_flags(heap: str, direct: str, *more: str) -> list[str]:
    return [f"-Xms{heap}", f"-Xmx{heap}", f"-XX:MaxDirectMemorySize={direct}", *more]


class Measured(Cluster):
    """Servers that run while they are entered. Each product flushes as it does by default, unless impl is UNSYNCED."""

    def __init__(self, impl: str, directory: str | Path, keys: Fields, brokers: int, controllers: int,
                 ip: str = LOOPBACK) -> None:
        kind = JAVA if impl == JAVA else CASTOR
        if impl == UNSYNCED:
            keys = {**keys, "flushDiskType": "ASYNC_FLUSH"}
        super().__init__(Path(directory), kind, keys, brokers, controllers, CONTROLLER_KEYS, ip)
        self.servers = [self.namesrv, *self.controllers, *self.brokers]
        self.warmed: dict[tuple[str, str], list[float]] = {}  # The rates of each warm-up, by load and user.
        self.use_release(impl == RELEASE)

    def use_release(self, released: bool) -> None:
        """Selects the build for the next starts."""
        self.released = released
        self.use_build(programs.release() if released else BIN)

    def use_build(self, folder: Path) -> None:
        for server in self.servers:
            server.program = [folder / f"mq{server.kind}"]

    def __enter__(self) -> Self:
        return self.start()


class Broker(Measured):
    """A name server and a broker. first_ack is the time in s from the last start to its first acknowledgement."""

    def __init__(self, impl: str, directory: str | Path, conf: Fields, heap: str) -> None:
        features = {"autoCreateTopicEnable": "true", "enablePropertyFilter": "true"}
        super().__init__(impl, directory, {**TOLERANT, **features, **conf}, 1, 0)
        self.heap, self.first_ack = heap, 0.0
        self.namesrv.jvm = heap_flags("128m", "512m", "-XX:+UseSerialGC")
        self.broker.jvm = heap_flags(heap, "1g", "-XX:+UseG1GC", *["-XX:+AlwaysPreTouch"] * (heap == LARGE_HEAP))
        self.push(lambda error, *_: None if error else self.stop())

    def heal(self) -> None:
        if not self.namesrv.running:
            self.namesrv.start()
        if "authenticationEnabled" in self.keys:  # The probe does not sign.
            return super().heal()
        self.broker.arguments()  # The file is written, and the jars are fetched, before the clock starts.
        probe = Probe(self.broker.port)
        try:
            super().heal()
            self.first_ack = probe.result()
        finally:
            probe.stop()

    def pid(self) -> int:
        return self.broker.process.pid


class Group(Measured):
    """A name server, three controllers and some brokers, all of one kind.

    classic: without controllers, the first broker is SYNC_MASTER and the others are its slaves.
    """

    def __init__(self, impl: str, directory: str, conf: Fields, heap: str, brokers: int, classic: bool = False,
                 ip: str = LOOPBACK) -> None:
        keys = {**REPLICA_KEYS, "mappedFileSizeCommitLog": 256 << 20, **conf}
        if classic or "enableDLegerCommitLog" in conf:
            del keys["allAckInSyncStateSet"]
        super().__init__(impl, directory, keys, brokers, 0 if classic else 3, ip)
        for server in self.servers:
            server.jvm = heap_flags("96m", "256m", *builds.QUICK_JVM)
        for number, broker in enumerate(self.brokers):
            broker.jvm = heap_flags(heap, "512m", "-XX:+UseG1GC")
            if classic:
                broker.keys |= {"brokerId": number, "brokerRole": "SLAVE" if number else "SYNC_MASTER"}

    def heal(self) -> None:
        super().heal()
        if not self.controllers:
            wait("all slaves", lambda: slaves(self.broker) == len(self.brokers) - 1)

    def check_in_sync(self) -> None:
        """Fails if a replica has dropped out, because the rate would then be that of a smaller group."""
        count = len(self.in_sync()) if self.controllers else 1 + slaves(self.broker)
        check(count == len(self.brokers), f"only {count} of {len(self.brokers)} replicas are in sync after the load")

    def await_sync(self, brokers: int) -> None:
        """Waits until the SyncStateSet has so many members, dead or alive."""
        wait(f"{brokers} brokers in sync", lambda: len(self.state().get("inSyncReplicas", [])) == brokers)

    def pid(self) -> str:
        """The ids of all processes and of their children: what a message costs, it costs all of them."""
        pids = [str(server.process.pid) for server in self.servers if server.running]
        tasks = [task for pid in pids for task in Path(f"/proc/{pid}/task").glob("*/children")]
        return ",".join(pids + [child for task in tasks for child in task.read_text().split()])


def connections(master: Server) -> list[dict[str, Any]]:
    """The state of a master's replication connections."""
    return list(master.call(frames.HA_STATUS).json().get("haConnectionInfo", []))


def slaves(master: Server) -> int:
    """How many slaves are in sync with a master."""
    return sum(c.get("inSync", False) for c in connections(master))


class Probe:
    """Tries from now on to have one message acknowledged, on a thread of its own."""

    def __init__(self, port: int) -> None:
        self.port = port
        self.began = time.monotonic()
        self.seconds: float | None = None
        self.last = "it was not tried"
        self.ended = threading.Event()
        self.thread = threading.Thread(target=self._run, daemon=True)
        self.thread.start()

    def result(self, timeout: float = 60) -> float:
        """Seconds from the start to the acknowledgement."""
        self.thread.join(timeout)
        if self.seconds is None:
            raise RuntimeError(f"no message was acknowledged within {timeout} s, the last time because: {self.last}")
        return self.seconds

    def stop(self) -> None:
        self.ended.set()
        self.thread.join()

    def _run(self) -> None:
        message = {"a": "castor-bench", "b": PROBE_TOPIC, "c": "TBW102", "d": 4, "e": 0, "f": 0, "h": 0,
                   "g": int(time.time() * 1000), "i": "WAIT\x01true\x02", "j": 0, "k": "false", "m": "false"}
        requests = [frames.encode(frames.CREATE_TOPIC, frames.topic_fields(PROBE_TOPIC, 1)),
                    frames.encode(frames.SEND, message, b"probe")]
        while not self.ended.wait(PROBE_PAUSE):
            replies = (frames.exchange(self.port, [request], seconds=2)[0] for request in requests)
            if not (refusal := next((reply for reply in replies if not reply.ok), None)):
                self.seconds = time.monotonic() - self.began
                return
            self.last = str(refusal)
