"""One row of the table: a new cluster, new clients and one fault."""

import abc
import contextlib
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.clients.failover.deployment import PASSWORD, QUEUES, USER, Deployment
from tests.clients.failover.faults import Fault
from tests.clients.failover.history import CONSUMERS, PRODUCERS, History
from tests.clients.failover.probes import Probe, Session
from tests.clients.failover.table import Line, judge, may_block
from tests.lib import recommended
from tests.lib.checks import check, eventually, wait
from tests.lib.clusters import Cluster

FAST_PERIOD_MS, SLOW_PERIOD_MS = 15, 200
TLS_PERIOD_MS = 2  # A send must be in flight at the moment when its connection ends.
ROUTE_POLL = 30  # Clients ask for routes at this interval, counted from their start.
LATEST_FAULT = 12  # Seconds after a route poll.
KEY_CYCLE = 7  # Seconds in which the slow ordered producer uses all 32 keys.
MIN_OBSERVATION, MAX_OBSERVATION = 4, 10
DRAIN_TIMEOUT = 75


class Row(abc.ABC):
    """Rows take turns in strike, which is under full load, and overlap in finish."""

    def __init__(self, fault: Fault, replicas: int, probes: list[Probe], cluster: Cluster, load: str) -> None:
        """load is what follows the name server in a probe's command `start`."""
        self.fault, self.replicas, self.cluster, self.load = fault, replicas, cluster, load
        self.sessions = [Session(probe, f"{probe.name}-{i}-{fault.name}-{replicas}") for i, probe in enumerate(probes)]
        self.clients = len(self.sessions) * len(PRODUCERS + CONSUMERS)
        self.window = (0.0, 0.0)
        self.next_poll = 0.0  # By this time every client has asked for routes again.

    @abc.abstractmethod
    def prepare(self) -> None:
        """Creates the topics."""

    @abc.abstractmethod
    def inject(self) -> None:
        """Makes sure that the clients depend on the broker that the row is about, and injects the fault."""

    def strike(self) -> None:
        """Starts everything, injects the fault and waits until the producers have recovered."""
        master = self.cluster.start().master()
        self.prepare()
        self._start_clients()
        begin = time.time()
        time.sleep(0.5)
        check(self.cluster.master() is master, "the master changed before the fault")
        self.inject()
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
        self.cluster.close()

    def _start_clients(self) -> None:
        """Returns when messages flow on all queues and the next route poll is far away."""
        last_poll = time.time()
        self._command("start", f"{self.cluster.namesrv.address} {self.load}")
        started = time.time()
        self.next_poll = started + ROUTE_POLL
        wait(
            "messages on all queues",
            lambda: self._all(lambda h: h.producing(started + 1) and h.consuming(started + 1, QUEUES)),
        )
        if time.time() - last_poll > LATEST_FAULT:
            time.sleep((self.next_poll - time.time()) % ROUTE_POLL)
            self.next_poll = time.time() + ROUTE_POLL

    def _resumed(self, session: Session, since: float) -> bool:
        producers = tuple(role for role in PRODUCERS if not may_block(self.fault, session.probe.name, role))
        return session.holds(lambda h: h.producing(since, producers))

    def _command(self, name: str, arguments: str = "") -> None:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda session: session.command(name, arguments), self.sessions))

    def _all(self, condition: Callable[[History], bool]) -> bool:
        return all(session.holds(condition) for session in self.sessions)


class HostsRow(Row):
    """A row on the recommended cluster."""

    def __init__(self, fault: Fault, probes: list[Probe], directory: Path, keys: Mapping[str, str]) -> None:
        self.hosts = recommended.Recommended(directory / f"{fault.name}-3", keys, fault.direct)
        if fault.direct:  # Only about every second consumer of Java 4.9 overlooks a closed connection.
            probes = probes + [probe for probe in probes if probe.name == "java4"]
        super().__init__(fault, 3, probes, self.hosts, f"{FAST_PERIOD_MS} {recommended.USER} {recommended.PASSWORD}")

    def prepare(self) -> None:
        for session in self.sessions:
            self.hosts.create_topic(session.topic, QUEUES)

    def inject(self) -> None:
        assert self.fault.inject_on_hosts
        self.hosts.check_clients(at_least=self.clients)
        self.fault.inject_on_hosts(self.hosts)


class DaemonsRow(Row):
    """A row on separate daemons."""

    def __init__(self, fault: Fault, replicas: int, probes: list[Probe], directory: Path,
                 keys: Mapping[str, str]) -> None:
        self.deployment = Deployment(directory / f"{fault.name}-{replicas}", replicas, fault.own_hosts,
                                     bool(fault.proxy_to), {**dict(fault.broker_keys), **keys})
        if fault.protected:
            self.deployment.protect()
        load = f"{TLS_PERIOD_MS} {USER} {PASSWORD}" if fault.protected else str(FAST_PERIOD_MS)
        super().__init__(fault, replicas, probes, self.deployment, load)

    def prepare(self) -> None:
        deployment, master = self.deployment, self.deployment.master()
        self.entry = deployment.followers()[0] if self.fault.proxy_to == "follower" else master
        if deployment.proxy:
            deployment.start_proxy(self.entry)
        for session in self.sessions:
            if self.fault.protected:
                deployment.create_protected_topic(session.topic)
            else:
                deployment.create_topic(session.topic, QUEUES, entry=deployment.proxy)
            deployment.await_route(session.topic, deployment.proxy or master)

    def inject(self) -> None:
        assert self.fault.inject
        if host := self.deployment.hosts.get(self.entry):
            check(host.connections(self.entry.port) >= self.clients, f"not all clients are at {self.entry.address}")
        self.fault.inject(self.deployment)
