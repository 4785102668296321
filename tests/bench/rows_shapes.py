"""The loads of applications, from tests/bench/shapes: one producer, and many with a consumer."""

import itertools
import json

from tests.bench import programs, steady
from tests.bench.broker import Broker, Group, Measured
from tests.bench.model import ALL_ACK, JAVA, NO_FLOOR, UNSYNCED, Load, Row, Scenario, figure
from tests.bench.steps import FILL_SECONDS, SLACK_SECONDS, Steps
from tests.lib.processes import output
from tests.lib.servers import Server

_topics = (f"app{number}-" for number in itertools.count())


def shapes(steps: Steps, *arguments: str, seconds: float = FILL_SECONDS, entry: Server | None = None) -> dict:
    """Returns the figures of one run of tests/bench/shapes at the entry, by default the master."""
    address = (entry or steps.broker.master()).address
    return dict(json.loads(output(programs.shapes(), f"-addr={address}", f"-for={seconds}s", *arguments,
                                  seconds=seconds + SLACK_SECONDS)))


def application(steps: Steps, *more: str) -> dict:
    def run(seconds: float) -> dict:
        return shapes(steps, f"-topic={next(_topics)}", "-producers=64", "-consume", f"-warmup={steps.timing.warmup}s",
                      *more, seconds=seconds)

    warm_up = steps.warm_peer(" ".join(("application", *more)), lambda _: run(steady.WINDOW_SECONDS)["got"])
    rate = run(steps.timing.seconds)["got"]
    if isinstance(steps.broker, Group):
        steps.broker.check_in_sync()
    return warm_up | {"rate": rate}


def offer_tls(servers: Measured) -> None:
    """Lets the brokers of either product take TLS, with an RSA certificate."""
    key, certificate = servers.directory / "key.pem", servers.directory / "certificate.pem"
    output("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=localhost", "-keyout", key,
           "-out", certificate)
    keys = {"tls.server.mode": "permissive", "tls.test.mode.enable": "false", "tls.server.keyPath": key,
            "tls.server.certPath": certificate}
    for broker in servers.brokers:
        if servers.impl == JAVA:
            broker.jvm = [*broker.jvm, *(f"-D{name}={value}" for name, value in keys.items())]
        else:
            broker.keys |= keys


def _start_with_tls(impl: str, directory: str, scenario: Scenario) -> Broker:
    servers = Broker(impl, directory, {}, scenario.heap)
    offer_tls(servers)
    return servers


def _rate(name: str, title: str, floor: float | None, aim: float | None) -> Row:
    return Row(name, title, "msg/s", figure(name, "rate"), (name,), True, floor=floor, aim=aim)


def _unsynced(name: str, title: str, aim: float | None = None) -> Row:
    return Row(f"{name}-unsynced", title, "msg/s", figure(name, "rate"), (name,), True, against=UNSYNCED, aim=aim)


SCENARIOS = {
    "application": Scenario(reuse=True, start=_start_with_tls),
    "application-group": Scenario(conf=ALL_ACK, heap="1g", group=3, reuse=True),
}
LOADS = {
    "application": Load("application", run=application, quick=False),
    "application-tls": Load("application", run=lambda steps: application(steps, "-tls"), quick=False),
    "lone": Load("application", run=lambda steps: application(steps, "-producers=1"), quick=False),
    "application-group": Load("application-group", run=application, quick=False),
}
ROWS = [
    _rate("application", "64 producers and a consumer, JSON headers", 1.2, 3),
    _rate("application-tls", "the same with TLS", None, 3),
    _rate("application-group", "the same on three replicas, without TLS", 1.5, 5),
    _rate("lone", "one producer and a consumer", NO_FLOOR, None),  # It waits for the disk, which Apache's does not.
    _unsynced("application", "64 producers and a consumer"),
    _unsynced("application-group", "the same on three replicas", 0.8),
    _unsynced("lone", "one producer and a consumer"),
    Row("application-tls-kept", "one broker with TLS", "of the plain rate",
        lambda r: r["application-tls"]["rate"] / r["application"]["rate"], ("application", "application-tls"), True,
        against=None, aim=0.85),
]
