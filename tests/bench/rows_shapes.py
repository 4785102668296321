"""The loads of tests/bench/shapes: the drain of a backlog, and many producers with a consumer."""

import itertools
import json
import time

from tests.bench import pagecache, programs, steady
from tests.bench.broker import Broker, Measured
from tests.bench.model import CASTOR, JAVA, Load, Row, Scenario, figure
from tests.bench.steps import FILL_SECONDS, RECORD_BYTES, SLACK_SECONDS, Steps
from tests.lib import frames
from tests.lib.processes import output
from tests.lib.servers import Server

BACKLOG_TOPICS = 10
SETTLE_SECONDS = 2  # The broker finishes its writes, and the machine the eviction.
MAX_CACHED = 0.05  # The share of the backlog that may remain in the page cache.

_topics = (f"app{number}-" for number in itertools.count())


def shapes(steps: Steps, *arguments: str, seconds: float = FILL_SECONDS, entry: Server | None = None) -> dict:
    """Returns the figures of one run of tests/bench/shapes at the entry, by default the master."""
    address = (entry or steps.broker.master()).address
    return dict(json.loads(output(programs.shapes(), f"-addr={address}", f"-for={seconds}s", *arguments,
                                  seconds=seconds + SLACK_SECONDS)))


def _drain(steps: Steps, *more: str, topics: int = BACKLOG_TOPICS) -> dict:
    result = shapes(steps, "-drain", f"-topics={topics}", f"-pid={steps.broker.pid()}", *more, seconds=SLACK_SECONDS)
    if not result["finished"]:
        raise RuntimeError(f"the backlog was not drained in {SLACK_SECONDS} s")
    return result


def _evict(steps: Steps) -> None:
    log = steps.broker.broker.store / "commitlog"
    with pagecache.kept_from_host(2 * steps.timing.backlog * RECORD_BYTES):
        pagecache.evict_mapped(steps.broker.pid(), log)
        cached = pagecache.cached_bytes(list(log.iterdir()))
        if cached > MAX_CACHED * steps.timing.backlog * 1024:
            raise RuntimeError(f"{cached >> 20} MiB of {log} could not be evicted from the page cache")
        time.sleep(SETTLE_SECONDS)


def _read_log(steps: Steps) -> float:
    """Returns the seconds that it takes to read the whole log from the disk in order."""
    _evict(steps)
    left, buffer, began = steps.broker.broker.figure("commitLogMaxOffset"), bytearray(8 << 20), time.monotonic()
    for segment in sorted((steps.broker.broker.store / "commitlog").iterdir()):
        with segment.open("rb", buffering=0) as file:
            while left > 0 and (count := file.readinto(buffer)):
                left -= count
    return time.monotonic() - began


def fill_backlog(steps: Steps) -> None:
    """Sends a backlog of ten interleaved topics, unless the broker has it."""
    if not int(steps.broker.broker.call(frames.MAX_OFFSET, topic="t0", queueId=0).fields.get("offset", "0")):
        shapes(steps, "-producers=1", "-window=256", f"-topics={BACKLOG_TOPICS}", f"-n={steps.timing.backlog}")
        time.sleep(SETTLE_SECONDS)


def drain_restarted(steps: Steps) -> dict:
    """Drains the backlog from the page cache, after a restart of Castor."""
    if steps.broker.impl == CASTOR:  # Apache keeps running, because it would have to warm up again.
        steps.broker.broker.terminate()
        steps.broker.heal()
    return _drain(steps)


def drain_sparse(steps: Steps) -> dict:
    """Drains one topic of the backlog from the disk."""
    _evict(steps)
    return _drain(steps, topics=1)


def backlog(steps: Steps) -> dict:
    """Drains a backlog from the page cache, and then from the disk."""
    fill_backlog(steps)

    def window(_number: int) -> float:
        rates, end = [], time.monotonic() + steady.WINDOW_SECONDS
        while time.monotonic() < end:
            rates.append(_drain(steps, "-producers=1", "-rate=1000")["got"])
        return float(sum(rates) / len(rates))

    warm_up = steps.warm_peer("backlog", window)
    _drain(steps)  # An earlier round has evicted the backlog.
    cached = _drain(steps)["got"]
    restarted = drain_restarted(steps)["got"]
    sparse = drain_sparse(steps)
    disk = {"of_disk": _read_log(steps) / sparse["seconds"]} if steps.broker.impl == CASTOR else {}
    _evict(steps)
    beside = _drain(steps, "-producers=1", "-rate=1000")
    return warm_up | disk | {"cached": cached, "restarted": restarted, "sparse": sparse["got"], "beside": beside["got"],
                             "p99_ms": beside["p99_ms"]}


def application(steps: Steps, *more: str) -> dict:
    def run(seconds: float) -> dict:
        return shapes(steps, f"-topic={next(_topics)}", "-producers=64", "-consume", f"-warmup={steps.timing.warmup}s",
                      *more, seconds=seconds)

    warm_up = steps.warm_peer(" ".join(("application", *more)), lambda _: run(steady.WINDOW_SECONDS)["got"])
    return warm_up | {"rate": run(steps.timing.seconds)["got"]}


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


def _drained(key: str, title: str, aim: float | None) -> Row:
    return Row(f"backlog-{key}", title, "msg/s", figure("backlog", key), ("backlog",), True, aim=aim)


SCENARIOS = {
    "backlog": Scenario(warm=False, reuse=True),
    "application": Scenario(reuse=True, start=_start_with_tls),
}
LOADS = {
    "backlog": Load("backlog", run=backlog, quick=False),
    "application": Load("application", run=application, quick=False),
    "application-tls": Load("application", run=lambda steps: application(steps, "-tls"), quick=False),
}
ROWS = [
    _drained("cached", "a backlog in the page cache", 2),
    _drained("restarted", "the same after a restart of Castor", 2),
    _drained("sparse", "one of its ten topics from disk", 2),
    Row("backlog-disk", "one of ten topics from disk", "of the disk's rate through the log",
        figure("backlog", "of_disk"), ("backlog",), True, against=None, aim=1),
    _drained("beside", "all of it from disk, beside 1,000 sends a second", 2),
    Row("backlog-p99", "p99 of those sends", "ms", figure("backlog", "p99_ms"), ("backlog",), False, aim=2,
        absolute=True),
    Row("application", "64 producers and a consumer, JSON headers", "msg/s", figure("application", "rate"),
        ("application",), True, aim=5),
    Row("application-tls", "the same with TLS", "msg/s", figure("application-tls", "rate"), ("application-tls",), True,
        aim=4),
    Row("application-tls-kept", "one broker with TLS", "of the plain rate",
        lambda r: r["application-tls"]["rate"] / r["application"]["rate"], ("application", "application-tls"), True,
        against=None, aim=0.85),
]
