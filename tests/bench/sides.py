"""Starts the servers of a scenario's implementations, and lets them take turns."""

import contextlib
import os
import signal
import tempfile
from collections.abc import Iterator
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

from tests.bench import cloud_disk
from tests.bench.broker import Broker, Group
from tests.bench.loop import BareLoop
from tests.bench.model import JAVA, LOOP, SLOW_TO_START, Scenario
from tests.bench.rows_grpc import Proxied


class Sides(contextlib.ExitStack):
    """Owns the servers that outlast a turn."""

    def __init__(self, parent: Path, scenario: Scenario) -> None:
        super().__init__()
        self.parent, self.scenario = parent, scenario
        self.kept: dict[str, Any] = {}

    @contextlib.contextmanager
    def turn(self, impl: str) -> Iterator[Any]:
        """Yields running servers. They are new, unless the scenario reuses those that are slow to start."""
        os.sync()  # The turn before may have left its messages in the page cache.
        if not (self.scenario.reuse and impl in SLOW_TO_START):
            with self._run(impl) as servers:
                yield servers
            return
        if impl not in self.kept:
            self.kept[impl] = self.enter_context(self._run(impl))
        _set_resting(self.kept[impl], False)
        try:
            yield self.kept[impl]
        finally:
            _set_resting(self.kept[impl], True)

    @contextlib.contextmanager
    def _run(self, impl: str) -> Iterator[Any]:
        with contextlib.ExitStack() as stack:
            directory = stack.enter_context(
                tempfile.TemporaryDirectory(prefix=f"bench-{impl}-", dir=self.parent, ignore_cleanup_errors=True))
            count = (self.scenario.group or 1) if self.scenario.cloud else 0
            stores = [Path(directory, f"broker{number}", "store") for number in range(count)]
            disks = [stack.enter_context(cloud_disk.empty(store)) for store in stores]
            servers = stack.enter_context(_servers(impl, directory, self.scenario))
            for disk in disks:
                disk.limit()
                stack.callback(disk.limit, cloud_disk.UNLIMITED)
            yield servers


def _servers(impl: str, directory: str, scenario: Scenario) -> AbstractContextManager:
    if scenario.start:
        return scenario.start(impl, directory, scenario)
    if impl == LOOP:
        return BareLoop(directory, scenario.group or 1)
    if scenario.group:
        classic = scenario.same_files or scenario.classic and impl == JAVA
        return Group(impl, directory, scenario.conf, scenario.heap, scenario.group, classic)
    return Broker(impl, directory, scenario.conf, scenario.heap)


def _set_resting(servers: Broker | Group | Proxied, resting: bool) -> None:
    """Keeps Apache's idle servers, which poll and spin, from taking the processors of another side."""
    cluster = servers.site if isinstance(servers, Proxied) else servers
    if len(cluster.brokers) == 1:
        cluster.broker.send_signal(signal.SIGSTOP if resting else signal.SIGCONT)
        return
    for server in *cluster.brokers, *cluster.controllers:  # A stopped group would elect another master.
        server.set_nice(19 if resting else 0)
