"""The applications go on working while the master's host is drained, and while it crashes.

Each topic gets messages of its own kind before, during and after the fault. No send may fail, and each consumer group
that still runs must get them all.
"""
from collections.abc import Callable
from concurrent import futures

from tests.clients.interop.catalogue.applications import check_order
from tests.clients.interop.catalogue.world import QUEUES, World
from tests.lib.recommended import Recommended

ROUND_SECONDS = 0.5


def ride_through(w: World, cluster: Recommended, fault: Callable[[], object]) -> None:
    audiences = w.audiences()
    sent: dict[str, list[str]] = {topic: [] for _, topic in audiences}

    def send_round() -> None:
        for topic, bodies in sent.items():
            bodies += w.senders[topic](w.bodies(QUEUES))

    send_round()
    cluster.check_clients(at_least=1)
    with futures.ThreadPoolExecutor(1) as pool:
        broken = pool.submit(fault)
        while not broken.done():
            send_round()
            futures.wait([broken], ROUND_SECONDS)
        broken.result()
    send_round()
    for (_, topic), names in audiences.items():
        w.arrive_in_their_queues(names, sent[topic])
        if w.readers[names[0]].is_ordered:
            check_order(w, names, sent[topic])
    print(f"  {fault.__name__}: {sum(map(len, sent.values()))} messages for {len(audiences)} subscriptions", flush=True)
    cluster.heal()


def through_a_drain(w: World, cluster: Recommended) -> None:
    ride_through(w, cluster, cluster.drain_master)


def through_a_crash(w: World, cluster: Recommended) -> None:
    ride_through(w, cluster, cluster.kill_master)
