"""The wayback suite: brokers of both kinds on one store. The contract with its caller is in ../run.

The official client (src/) fills a broker with one of everything; the next broker on the store, of the other kind, must have it
all and go on from there; so must the first kind when it gets the store back.
--only takes a pattern of journeys; with the Java brokers there is nothing to run.
"""
import contextlib
import signal
import time
from pathlib import Path

from tests.lib import builds, clusters
from tests.lib.checks import check, wait
from tests.lib.drivers import Driver
from tests.lib.servers import Server
from tests.lib.suites import Suite, main

CONF = {
    "messageDelayLevel": "1s 25s",  # one is over before the brokers change, the other is not
    # Small enough for several files of each.
    "mappedFileSizeCommitLog": 1 << 20, "mappedFileSizeConsumeQueue": 2000, "maxHashSlotNum": 2000, "maxIndexNum": 2000,
    # How much, in ms, a Java broker forgets when it is killed.
    "flushConsumerOffsetInterval": 500, "flushDelayOffsetInterval": 500,
    **clusters.SHORT_SPIN, **clusters.UNSAVED_TIMERS,
}

STOPPED, KILLED = signal.SIGTERM, signal.SIGKILL

# The brokers that have a store, one after the other, and how each ends. The first is filled, the second must have everything,
# the third must know what the second did.
JOURNEYS = {
    "castor-java-castor": [("castor", STOPPED), ("java", KILLED), ("castor", STOPPED)],
    "castor-killed-java": [("castor", KILLED), ("java", KILLED)],
    "java-castor-java": [("java", STOPPED), ("castor", STOPPED), ("java", KILLED)],
    "java-killed-castor": [("java", KILLED), ("castor", STOPPED)],
}
COMMANDS = "write", "read", "read-again"


def await_persisted(broker: Server) -> None:
    """Waits until a Java broker has written the offsets that it holds now."""
    begin, paths = time.time(), [broker.store / "config" / f"{name}Offset.json" for name in ("consumer", "delay")]

    def written() -> bool:
        with contextlib.suppress(FileNotFoundError):  # Java replaces the files.
            paths[:] = [path for path in paths if path.stat().st_mtime <= begin]
        return not paths

    wait("the Java broker to write its offsets", written, 30)


def travel(suite: Suite, client: Driver, name: str) -> None:
    """Runs the brokers of a journey in turn. The name server is Castor's."""
    with clusters.single(suite.directory / name, keys=CONF) as cluster:
        broker, before = cluster.broker, ""
        if name == "java-castor-java":
            broker.keys["storePathCommitLog"] = ",".join(str(cluster.directory / disk) for disk in "ab")
        for command, (kind, how) in zip(COMMANDS, JOURNEYS[name], strict=False):
            if before == "castor":
                broker.export()
            broker.impl = before = kind
            cluster.heal()
            try:
                client(command, cluster.namesrv.address, broker.address, name)
            finally:
                lines = client.bodies.pop("cases", [])
                for line in lines:
                    suite.record(line)
            if command == "write" and lines[0].startswith("FAIL "):
                return
            if (kind, how) == ("java", KILLED):
                await_persisted(broker)
            # One that is told to stop must do so in order; a JVM then says that it was told.
            code = broker.end(how, 30)
            check(code in ([-KILLED] if how == KILLED else [0, 128 + STOPPED]), f"the broker ended with {code}")


def run(suite: Suite) -> None:
    if not suite.castor:
        return
    home, sources = suite.directory / "client", Path(__file__).parent.glob("src/**/*.java")
    client = suite.enter_context(Driver(home, *builds.java(home, "castor.interop.wayback.Main", *sources), seconds=150))
    for name in JOURNEYS:
        try:
            if suite.only in name:
                travel(suite, client, name)
        except RuntimeError as error:
            suite.fail(name, error)


if __name__ == "__main__":
    main(run)
