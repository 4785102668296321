"""One row of the table: a new cluster, new clients and one fault."""

import contextlib
import time
from collections.abc import Callable, Mapping
from pathlib import Path

from tests.clients.failover.deployment import PASSWORD, QUEUES, USER, Deployment
from tests.clients.failover.faults import Fault
from tests.clients.failover.history import CONSUMERS, PRODUCERS, History
from tests.clients.failover.probes import Probe, Session
from tests.clients.failover.table import Line, judge, may_block
from tests.lib.checks import eventually, wait
from tests.lib.servers import Server

FAST_PERIOD_MS, SLOW_PERIOD_MS = 15, 200
TLS_PERIOD_MS = 2  # A send must be in flight at the moment when its connection ends.
ROUTE_POLL = 30  # Clients ask for routes at this interval, counted from their start.
LATEST_FAULT = 12  # Seconds after a route poll.
KEY_CYCLE = 7  # Seconds in which the slow ordered producer uses all 32 keys.
MIN_OBSERVATION, MAX_OBSERVATION = 4, 10
DRAIN_TIMEOUT = 75


class Row:
    """Rows take turns in strike, which is under full load, and overlap in finish."""

    def __init__(self, fault: Fault, replicas: int, probes: list[Probe], directory: Path,
                 broker_keys: Mapping[str, str]) -> None:
        self.fault, self.replicas = fault, replicas
        name = f"{fault.name}-{replicas}"
        keys = {**dict(fault.broker_keys), **broker_keys}
        self.deployment = Deployment(directory / name, replicas, fault.own_hosts, bool(fault.proxy_to), keys)
        self.sessions = [Session(probe, f"{probe.name}-{name}") for probe in probes
                         if probe.name == "java" or not fault.protected]
        if fault.protected:
            self.deployment.protect()
        self.window = (0.0, 0.0)
        self.next_poll = 0.0  # By this time every client has asked for routes again.

    def strike(self) -> None:
        """Starts everything, injects the fault and waits until the producers have recovered."""
        deployment = self.deployment.start()
        master = deployment.master()
        entry = deployment.followers()[0] if self.fault.proxy_to == "follower" else master
        if deployment.proxy:
            deployment.start_proxy(entry)
        for session in self.sessions:
            if self.fault.protected:
                deployment.create_protected_topic(session.topic)
            else:
                deployment.create_topic(session.topic, QUEUES, entry=deployment.proxy)
            deployment.await_route(session.topic, deployment.proxy or master)
        self._start_clients()
        begin = time.time()
        time.sleep(0.5)
        self._check_target(master, entry)
        self.fault.inject(deployment)
        injected = time.time()
        time.sleep(MIN_OBSERVATION)
        eventually(lambda: self._all(lambda h: h.producing(injected + 1)), MAX_OBSERVATION - MIN_OBSERVATION)
        self.window = (begin, time.time() - 0.1)
        self._command("period", str(SLOW_PERIOD_MS))

    def finish(self) -> list[Line]:
        """Sends every key again after the route poll, lets the consumers drain and judges them."""
        try:
            time.sleep(max(0, self.next_poll - time.time()))
            polled = time.time()
            wait("sends after the route poll", lambda: all(self._resumed(s, polled) for s in self.sessions))
            time.sleep(KEY_CYCLE)
            self._command("stop")
            eventually(lambda: self._all(lambda h: len(h.acked) + len(h.errors) >= len(h.sent)), MAX_OBSERVATION)
            eventually(lambda: self._all(lambda h: h.lost() == 0), DRAIN_TIMEOUT)
        finally:
            self.close()
        return [judge(self.fault, self.replicas, s.probe.name, s.finish(), self.window) for s in self.sessions]

    def close(self) -> None:
        """Ends the clients and the servers."""
        for session in self.sessions:
            with contextlib.suppress(RuntimeError, OSError):  # The probe may have exited.
                session.command("close")
        self.deployment.close()

    def _start_clients(self) -> None:
        """Returns when messages flow on all queues and the next route poll is far away."""
        last_poll = time.time()
        arguments = f"{TLS_PERIOD_MS} {USER} {PASSWORD}" if self.fault.protected else FAST_PERIOD_MS
        self._command("start", f"{self.deployment.namesrv.address} {arguments}")
        started = time.time()
        self.next_poll = started + ROUTE_POLL
        wait(
            "messages on all queues",
            lambda: self._all(lambda h: h.producing(started + 1) and h.consuming(started + 1, QUEUES)),
        )
        if time.time() - last_poll > LATEST_FAULT:
            time.sleep((self.next_poll - time.time()) % ROUTE_POLL)
            self.next_poll = time.time() + ROUTE_POLL

    def _check_target(self, master: Server, entry: Server) -> None:
        """Makes sure that the clients depend on the broker that the row is about."""
        if self.deployment.master() is not master:
            raise RuntimeError("the master changed before the fault")
        clients = len(self.sessions) * len(PRODUCERS + CONSUMERS)
        if (host := self.deployment.hosts.get(entry)) and host.connections(entry.port) < clients:
            raise RuntimeError(f"not all clients are connected to {entry.address}")

    def _resumed(self, session: Session, since: float) -> bool:
        producers = tuple(role for role in PRODUCERS if not may_block(self.fault, session.probe.name, role))
        return session.holds(lambda h: h.producing(since, producers))

    def _command(self, name: str, arguments: str = "") -> None:
        for session in self.sessions:
            session.command(name, arguments)

    def _all(self, condition: Callable[[History], bool]) -> bool:
        return all(session.holds(condition) for session in self.sessions)
