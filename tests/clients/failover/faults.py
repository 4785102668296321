"""The faults of the table and their floors."""

import signal
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from math import inf

from tests.clients.failover.deployment import Deployment
from tests.lib.recommended import Recommended

SHORT_KEEPER_SECONDS = 6


@dataclass(frozen=True)
class Fault:
    """A fault and the worst that clients may see of it. Gaps are in seconds."""

    name: str
    title: str
    inject: Callable[[Deployment], None] | None  # The fault on separate daemons.
    consumer_gap: float
    producer_gap: float = inf
    ordered_gap: float = inf
    producer_failures: float = 0
    # The ordered producer has one send in flight, which may fail when a broker stops.
    ordered_failures: float = 1
    stops_every_broker: bool = False
    # Client connections end with requests unanswered.
    breaks_connections: bool = False
    own_hosts: bool = False
    # The replica to which HAProxy connects clients: "master", "follower", or "" for no groupAddress.
    proxy_to: str = ""
    needs_third_replica: bool = False
    # The brokers demand TLS and a user, and the servers a cluster secret. Only the Java client takes part.
    protected: bool = False
    broker_keys: tuple[tuple[str, str], ...] = ()
    # The fault on the recommended cluster, where the row with three replicas runs unless --plain is given.
    inject_on_hosts: Callable[[Recommended], object] | None = None
    direct: bool = False  # That cluster has no groupAddress, so the clients are connected to the master.
    # A consumer's longer gap fails the run on any machine.
    consumer_limit: float = inf
    # HAProxy ends the clients' TLS connections without a reset, which Java 4.9 can overlook: a known limit.
    ends_quietly: bool = False


def _kill(deployment: Deployment) -> None:
    deployment.master().send_signal(signal.SIGKILL)


def _terminate(deployment: Deployment) -> None:
    deployment.master().terminate()


def _outlast_keeper(deployment: Deployment) -> None:
    _terminate(deployment)
    time.sleep(SHORT_KEEPER_SECONDS)


def _freeze(deployment: Deployment) -> None:
    deployment.master().send_signal(signal.SIGSTOP)


def _kill_follower(deployment: Deployment) -> None:
    deployment.followers()[0].send_signal(signal.SIGKILL)


def _restart_all(deployment: Deployment) -> None:
    # Starting with the master is the worst order: mastership moves at least twice.
    for broker in [deployment.master(), *deployment.followers()]:
        broker.terminate()
        deployment.await_in_sync([other for other in deployment.brokers if other is not broker])
        broker.start()
        deployment.await_in_sync(deployment.brokers)


def _drain_all(cluster: Recommended) -> None:
    for broker in [cluster.master(), *cluster.followers()]:
        cluster.drain(broker.ip)
        cluster.heal()


def _crash_follower(cluster: Recommended) -> None:
    """Crashes the follower to which the group's address does not lead."""
    clients = cluster.balancer.connections()
    cluster.hosts[min(cluster.followers(), key=lambda broker: clients[broker.ip]).ip].end()


def _crash_entry(cluster: Recommended) -> None:
    """Crashes the host to which the clients are connected."""
    clients = cluster.balancer.connections()
    cluster.hosts[max(clients, key=lambda ip: clients[ip])].end()


def _lose_host(deployment: Deployment) -> None:
    deployment.hosts[deployment.master()].drop_packets()


def _cut_link(deployment: Deployment) -> None:
    master, follower = deployment.hosts[deployment.master()], deployment.hosts[deployment.followers()[0]]
    master.drop_packets_to(follower)
    follower.drop_packets_to(master)


def _host_fault(name: str, title: str, proxy_to: str, gap: float) -> Fault:
    return Fault(
        name,
        title,
        _lose_host,
        consumer_gap=gap,
        producer_gap=gap,
        ordered_gap=gap,
        producer_failures=inf,
        ordered_failures=inf,
        breaks_connections=proxy_to != "follower",
        own_hosts=True,
        proxy_to=proxy_to,
    )


def _tls_fault(name: str, title: str, inject: Callable[[Deployment], None], proxy_to: str = "") -> Fault:
    return Fault(name, title, inject, consumer_gap=4, ordered_failures=0, own_hosts=bool(proxy_to), proxy_to=proxy_to,
                 protected=True)


FAULTS = (
    Fault("kill", "kill -9 of the master", _kill, consumer_gap=4, producer_gap=1, breaks_connections=True,
          inject_on_hosts=Recommended.kill_master),
    Fault("kill-direct", "kill -9 of the master, with TLS clients connected to it", None, consumer_gap=4,
          producer_failures=inf, ordered_failures=inf, breaks_connections=True,
          inject_on_hosts=Recommended.kill_master, direct=True, consumer_limit=5),
    Fault("kill-entry", "kill -9 of the follower behind groupAddress, with TLS", None, consumer_gap=4,
          producer_failures=inf, ordered_failures=inf, breaks_connections=True,
          inject_on_hosts=_crash_entry, consumer_limit=5, ends_quietly=True),
    Fault("term", "SIGTERM of the master", _terminate, consumer_gap=4, inject_on_hosts=Recommended.terminate_master),
    Fault("rolling", "rolling restart", _restart_all, consumer_gap=4, stops_every_broker=True,
          inject_on_hosts=_drain_all),
    _tls_fault("rolling-tls", "rolling restart with TLS", _restart_all),
    _tls_fault("rolling-tls-group", "rolling restart with TLS and groupAddress", _restart_all, "master"),
    replace(
        _tls_fault("keeper-tls", "end of the port keeper with TLS and groupAddress", _outlast_keeper, "master"),
        broker_keys=(("portKeeperMillis", str(SHORT_KEEPER_SECONDS * 1000)),),
    ),
    Fault("stop", "SIGSTOP of the master", _freeze, consumer_gap=6, producer_gap=3, breaks_connections=True,
          inject_on_hosts=Recommended.stop_master),
    Fault("replica", "kill -9 of a replica that is not master", _kill_follower, consumer_gap=2, ordered_failures=0,
          inject_on_hosts=_crash_follower),
    _host_fault("host", "master's host lost, with groupAddress", "master", 8),
    _host_fault("host-indirect", "master's host lost, groupAddress leads to another replica", "follower", 8),
    _host_fault("host-bare", "master's host lost, without groupAddress", "", inf),
    Fault(
        "link",
        "link cut between the master and the replica behind groupAddress",
        _cut_link,
        consumer_gap=10,
        producer_gap=3,
        ordered_gap=3,
        ordered_failures=0,
        own_hosts=True,
        proxy_to="follower",
        needs_third_replica=True,
    ),
)
