"""Sends, and receives with acks, over gRPC. Each product's proxy stands in front of its own broker."""

import contextlib
import dataclasses
import itertools
from collections.abc import Iterator
from pathlib import Path

from tests.bench import programs, steady
from tests.bench.model import JAVA, Load, Row, Scenario, figure
from tests.bench.steps import Steps
from tests.interop.grpc.proxied import BROKER_KEYS, TRACE_TOPIC, create, proxy
from tests.lib import clusters
from tests.lib.processes import output
from tests.lib.servers import Server

MESSAGES, MAX_WINDOWS, TIMEOUT_SECONDS, TRACE_WINDOWS = 30_000, 14, 300, 3

_topics = (f"grpc{number}" for number in itertools.count())


@dataclasses.dataclass
class Proxied:
    site: clusters.Cluster
    entry: Server
    windows: list[dict[str, float]] = dataclasses.field(default_factory=list)

    def window(self) -> dict[str, float]:
        topic = create(self.site, next(_topics))
        self.windows.append({
            step: float(output(programs.grpc_load(), step, self.entry.address, topic, MESSAGES,
                               seconds=TIMEOUT_SECONDS))
            for step in ("send", "receive")})
        return self.windows[-1]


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
    figures = {}
    for step in ("send", "receive"):
        traced, plain = (max(window[step] for window in side.windows) for side in sides)
        figures[step] = traced / plain
    return figures


SCENARIOS = {"grpc": Scenario(warm=False, reuse=True, start=start), "grpc-traces": Scenario(warm=False, start=start)}
LOADS = {"grpc": Load("grpc", run=rates, quick=False), "grpc-traces": Load("grpc-traces", run=with_traces, quick=False)}
TITLES = {"send": "gRPC sends", "receive": "gRPC receives with acks"}
ROWS = [
    Row(f"grpc-{step}", title, "msg/s", figure("grpc", step), ("grpc",), True, floor=2.5, aim=4)
    for step, title in TITLES.items()
] + [
    Row(f"grpc-traces-{step}", f"{title} with traces, against without", "times", figure("grpc-traces", step),
        ("grpc-traces",), True, against=None, floor=0.8, aim=0.9)
    for step, title in TITLES.items()
]
