"""Sends, and receives with acks, over gRPC. Each product's proxy stands in front of its own broker."""

import contextlib
import dataclasses
import functools
import itertools
import statistics
from collections.abc import Callable, Iterator
from pathlib import Path

from tests.bench import programs, steady
from tests.bench.model import JAVA, Load, Row, Scenario, figure
from tests.bench.steps import Steps
from tests.clients.interop.grpc.proxied import BROKER_KEYS, TRACE_TOPIC, create, proxy
from tests.lib import clusters, frames
from tests.lib.processes import output
from tests.lib.servers import Server

MESSAGES, MAX_WINDOWS, TIMEOUT_SECONDS, TRACE_WINDOWS = 30_000, 14, 300, 3
KEY_TURNS = 5

_topics = (f"grpc{number}" for number in itertools.count())


@dataclasses.dataclass
class Proxied:
    site: clusters.Cluster
    entry: Server
    windows: list[dict[str, float]] = dataclasses.field(default_factory=list)

    def load(self, step: str, topic: str, count: int, *flags: object) -> float:
        return float(output(programs.grpc_load(), step, self.entry.address, topic, count, *flags,
                            seconds=TIMEOUT_SECONDS))

    def window(self) -> dict[str, float]:
        topic = create(self.site, next(_topics))
        self.windows.append({step: self.load(step, topic, MESSAGES) for step in ("send", "receive")})
        return self.windows[-1]

    def backlog(self, keys: int) -> str:
        """Returns a new FIFO topic of four queues, whose messages have this many keys."""
        topic = create(self.site, next(_topics), "FIFO")
        self.load("send", topic, MESSAGES, "-keys", keys)
        return topic

    def receive_in_order(self, topic: str, order: str, count: int, *flags: object) -> float:
        """Returns the rate of a new consumer group."""
        group = next(_topics)
        self.site.master().must(frames.CREATE_GROUP, {
            "groupName": group, "consumeMessageOrderly": True, "attributes": {"+order.by": order}})
        return self.load("receive", topic, count, "-group", group, *flags)


@contextlib.contextmanager
def start(impl: str, directory: str, _scenario: Scenario) -> Iterator[Proxied]:
    with clusters.single(Path(directory), impl, BROKER_KEYS) as site:
        entry = proxy(site)
        entry.jvm = ["-Xms1g", "-Xmx1g"]
        site.broker.jvm = [*entry.jvm, "-XX:MaxDirectMemorySize=512m", "-XX:+UseSerialGC"]
        site.start()
        entry.start()
        site.await_route("TBW102")
        yield Proxied(site, entry)


def rates(steps: Steps) -> dict[str, float]:
    """Apache's proxy goes on getting faster for many minutes, so its figures are those of its best windows."""
    servers = steps.broker
    if servers.site.impl != JAVA:
        servers.window()
        return dict(servers.window())
    windows = servers.windows
    while len(windows) < MAX_WINDOWS and not all(
            steady.is_steady([window[step] for window in windows]) for step in ("send", "receive")):
        servers.window()
    return {step: max(window[step] for window in windows) for step in ("send", "receive")} | {"windows": len(windows)}


def with_traces(steps: Steps) -> dict[str, float]:
    """A second proxy, which writes traces, takes turns with the first. The figures compare their best windows."""
    site = steps.broker.site
    entry = proxy(site, "tracing-proxy")
    entry.configure(grpcTraceTopic=site.await_route(TRACE_TOPIC))
    sides = [Proxied(site, entry.start()), Proxied(site, steps.broker.entry)]
    for side in sides * TRACE_WINDOWS:
        side.window()
    entry.end()
    figures: dict[str, float] = {}
    for step in ("send", "receive"):
        traced, plain = (max(window[step] for window in side.windows) for side in sides)
        figures |= {step: traced / plain, f"{step}-rate": traced, f"{step}-base": plain}
    return figures


def in_turns(base: Callable[[], float], **others: Callable[[], float]) -> dict[str, float]:
    """Returns the median rate of each side, and the median of its ratios to the base of the same turn."""
    turns = [({name: side() for name, side in others.items()}, base()) for _ in range(KEY_TURNS)]
    figures = {"base": statistics.median(rate for _, rate in turns)}
    for name in others:
        figures[name] = statistics.median(sides[name] / rate for sides, rate in turns)
        figures[f"{name}-rate"] = statistics.median(sides[name] for sides, _ in turns)
    return figures


def stuck_keys(steps: Steps) -> dict[str, float]:
    others = MESSAGES * 85 // 100  # A tenth of the messages are those of the stuck keys.
    receive = functools.partial(steps.broker.receive_in_order, steps.broker.backlog(1_000), "key", others)
    return in_turns(receive, stuck=lambda: receive("-stuck", 100))


def slow_consumers(steps: Steps) -> dict[str, float]:
    receive = functools.partial(steps.broker.receive_in_order, steps.broker.backlog(10_000))
    slow = ("-receivers", 64, "-work", "10ms")
    return in_turns(lambda: receive("queue", 640, *slow), batches=lambda: receive("key", 16_000, *slow),
                    singly=lambda: receive("key", 4_000, *slow, "-batch", 1))


SCENARIOS = {"grpc": Scenario(warm=False, reuse=True, start=start), "grpc-traces": Scenario(warm=False, start=start),
             "grpc-keys": Scenario(warm=False, start=start)}
LOADS = {"grpc": Load("grpc", run=rates, quick=False), "grpc-traces": Load("grpc-traces", run=with_traces, quick=False),
         "grpc-stuck": Load("grpc-keys", run=stuck_keys, quick=False),
         "grpc-slow": Load("grpc-keys", run=slow_consumers, quick=False)}
TITLES = {"send": "gRPC sends", "receive": "gRPC receives with acks"}
ROWS = [
    Row(f"grpc-{step}", title, "msg/s", figure("grpc", step), ("grpc",), True, aim=4)
    for step, title in TITLES.items()
] + [
    Row(f"grpc-traces-{step}", f"{title} with traces, against without", "times", figure("grpc-traces", step),
        ("grpc-traces",), True, against=None, floor=0.8, aim=0.9)
    for step, title in TITLES.items()
] + [
    Row("grpc-keys-stuck", "Other keys beside 100 stuck ones, against none", "times", figure("grpc-stuck", "stuck"),
        ("grpc-stuck",), True, against=None, floor=0.8, aim=0.95),
    Row("grpc-keys-slow", "64 slow consumers of 4 queues by key, against by queue", "times",
        figure("grpc-slow", "batches"), ("grpc-slow",), True, against=None, floor=8, aim=15),
    Row("grpc-keys-slow-singly", "64 slow consumers by key, one message at a time, against by queue", "times",
        figure("grpc-slow", "singly"), ("grpc-slow",), True, against=None, aim=15),
]
