"""Broken applications. Each has a consumer group and a topic of its name, whose later messages it does not consume.

alerts.py requires that the status names each before a message is lost, and that the account has the loss afterwards.
"""
from collections.abc import Callable
from typing import NamedTuple

from tests.clients.interop.catalogue.world import COUNT, World

LAGGING, UNREAD, EXPIRING = "CastorConsumerLagging", "CastorQueuesUnread", "CastorMessagesExpiring"


class Broken(NamedTuple):
    start: Callable[[World, str], object]
    alert: str
    missed: int = COUNT


def release_never_starts(w: World, g: str) -> None:
    w.arrive([w.start(g)], w.send(g))
    w.stop(g)


def half_lack_the_topic(w: World, g: str) -> None:
    shared = w.topic(g + "Shared")
    w.divide_evenly(shared, [w.start(g, "-narrow", topics=shared), w.start(g, "-wide", topics=f"{shared},{g}")])


def member_never_pulls(w: World, g: str) -> None:
    w.start(g, "-suspended", suspended=True)
    w.start(g)


def stuck_behind_a_proxy(w: World, g: str) -> None:
    w.arrive([w.start(g, program="grpc", stuck=True)], w.send(g, w.bodies(1)))


BROKEN = {
    "StuckGrpc": Broken(stuck_behind_a_proxy, LAGGING, 0),  # Its messages stay in flight.
    "NeverStarts": Broken(release_never_starts, LAGGING),
    "Stuck": Broken(lambda w, g: w.start(g, stuck=True), LAGGING),
    "NeverReceives": Broken(lambda w, g: w.start(g, verb="simple", program="grpc", idle=True), LAGGING),
    "NeverPulls": Broken(member_never_pulls, UNREAD, COUNT // 2),
    "HalfLack": Broken(half_lack_the_topic, UNREAD, COUNT // 2),
}


def start(w: World, group: str) -> None:
    _start_members(w, w.service(group))


def restart(w: World, group: str) -> None:
    for name in members(w, group):
        w.stop(name)
    _start_members(w, group)


def _start_members(w: World, group: str) -> None:
    BROKEN[group].start(w, group)
    for name in members(w, group):  # They take no part in the faults.
        w.readers.pop(name, None)


def members(w: World, group: str) -> list[str]:
    return [name for name in list(w.owners) if name.partition("-")[0] == group]
