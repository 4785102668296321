"""Traffic through a failover, for a program that knows `send TOPIC BODY`. A body is KEY:NUMBER."""
import itertools
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from tests.lib.checks import expect, wait
from tests.lib.drivers import Driver

KEYS, ROUND = 4, 20
DELIVERY_SECONDS = 120  # A lease or a lock of the dead master's time may have to end first.


def through_a_kill(fail_over: Callable[[], object], send: Callable[[int], bool]) -> None:
    """Sends numbers before, during and after a failover. send reports whether one was acknowledged."""
    acknowledged: list[int] = []
    stop = threading.Event()

    def produce() -> None:
        for number in itertools.takewhile(lambda _: not stop.wait(0.02), itertools.count()):
            if send(number):
                acknowledged.append(number)

    def await_round() -> None:
        goal = len(acknowledged) + ROUND
        wait("acknowledged sends", lambda: len(acknowledged) >= goal or producer.done())

    with ThreadPoolExecutor(1) as pool:
        producer = pool.submit(produce)
        try:
            await_round()
            fail_over()
            await_round()
        finally:
            stop.set()
        producer.result()


def deliver(app: Driver, topics: list[str], fail_over: Callable[[], object]) -> None:
    """Checks that each acknowledged message arrives, and that the first deliveries of an ordered key are in order."""
    sent: dict[str, list[str]] = {topic: [] for topic in topics}

    def send(number: int) -> bool:
        body = f"{number % KEYS}:{number}"
        accepted = [topic for topic in topics if app.attempt("send", topic, body)[0]]
        for topic in accepted:
            sent[topic].append(body)
        return accepted == topics

    through_a_kill(fail_over, send)
    for topic, bodies in sent.items():
        received = dict.fromkeys(app.received(topic, *bodies, seconds=DELIVERY_SECONDS))
        for key in range(KEYS) if topic.endswith("Ordered") else ():
            own = [body for body in bodies if body.startswith(f"{key}:")]
            expect([body for body in received if body in own], own, f"the order in {topic}")
