"""A default Java producer fails no send while one of two broker groups has no room for it.

The contract with the caller is in ../run.
"""
import contextlib
import socket
import threading
from collections.abc import Iterator
from pathlib import Path

from tests.lib import builds, frames
from tests.lib.checks import check, expect, wait
from tests.lib.clusters import single
from tests.lib.processes import output
from tests.lib.servers import Server
from tests.lib.suites import Suite, main

TOPIC, UPLOADS, STEP = "Orders", 40, 10_000


@contextlib.contextmanager
def slow_uploads(broker: Server) -> Iterator[None]:
    """Fills the broker's room with uploads of 100 KB/s, which come from the producer's own address."""
    frame = frames.encode(frames.SEND, {"a": "slow", "b": TOPIC}, bytes(4_150_000))
    ended = threading.Event()

    def upload() -> None:
        with contextlib.suppress(OSError), socket.create_connection((broker.ip, broker.port), 10) as connection:
            while not ended.is_set():
                for at in range(0, len(frame), STEP):
                    connection.sendall(frame[at:at + STEP])
                    if ended.wait(0.1):
                        return

    threads = [threading.Thread(target=upload) for _ in range(UPLOADS)]
    for thread in threads:
        thread.start()
    try:
        wait("a refusal", lambda: "request_bytes" in broker.log())
        yield
    finally:
        ended.set()
        for thread in threads:
            thread.join()


def run(suite: Suite) -> None:
    if not suite.castor:
        return
    with single(suite.directory).start() as cluster:
        full = cluster.add_broker(keys={"brokerName": "broker-full"})
        full.program = ["sh", "-c", 'ulimit -d 524288 && exec "$@"', "sh", *full.program]
        full.start()
        for broker in cluster.brokers:
            cluster.create_topic(TOPIC, 1, entry=broker)
        wait("both groups", lambda: len(cluster.namesrv.call(frames.ROUTE, topic=TOPIC).json()["queueDatas"]) == 2)

        def send(artifacts: str) -> None:
            command = builds.java(suite.directory, "Sender", Path(__file__).with_name("Sender.java"),
                                  artifacts=artifacts)
            before = full.figure("commitLogMaxOffset")
            with slow_uploads(full):
                outcomes = output(*command, cluster.namesrv.address, TOPIC).splitlines()[-1]
            expect(outcomes, "{SEND_OK=24}", "the outcomes")
            check(full.figure("commitLogMaxOffset") - before < 3_000_000, "the full broker has had room")

        suite.case("java_5", send, builds.CLIENT)
        suite.case("java_4", send, builds.CLIENT_4)


if __name__ == "__main__":
    main(run)
