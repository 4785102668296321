"""One follower of three pauses or is lost. The groups have default settings, but for those that are named here."""

import json
import signal
import sys
from functools import partial
from pathlib import Path

from tests.bench import followers
from tests.bench.model import Load, Row, Scenario, figure, only_directory
from tests.bench.steps import Steps
from tests.failover import hosts
from tests.lib import REPOSITORY
from tests.lib.clusters import Cluster, default_group
from tests.lib.processes import output

DEFAULT = {"mappedFileSizeCommitLog": 256 << 20}
MAJORITY = DEFAULT | {"allAckInSyncStateSet": "false", "inSyncReplicas": 2}
DLEDGER = MAJORITY | {"enableDLegerCommitLog": "true"}
SETTLE_SECONDS = 8  # By default a slow follower delays sends until it has left the SyncStateSet.
WINDOWS = 2  # A fault is measured over so many measuring times, which hold several pauses or an election.


def _start(_impl: str, directory: str, scenario: Scenario) -> Cluster:
    return default_group(Path(directory), scenario.conf).start()


def _paused(settle: float, steps: Steps) -> dict[str, float]:
    return followers.paused(steps.broker, steps.timing.warmup, settle, WINDOWS * steps.timing.seconds)


def _lost_host(steps: Steps) -> dict[str, float]:
    """A stopped process, like a lost host, neither answers nor closes its connections."""
    return followers.lost(steps.broker, lambda _, follower: follower.send_signal(signal.SIGSTOP),
                          WINDOWS * steps.timing.seconds)


def _lost_link(steps: Steps) -> dict[str, float]:
    """The group runs in namespaces that end with the process of cutlink.py."""
    return json.loads(output(*hosts.UNSHARE, sys.executable, "-m", "tests.bench.cutlink", steps.broker,
                             json.dumps(DLEDGER), WINDOWS * steps.timing.seconds, cwd=REPOSITORY, seconds=300))


def _row(name: str, title: str, unit: str, load: str, key: str, floor: float | None, aim: float | None) -> Row:
    return Row(name, title, unit, figure(load, key), (load,), False, against=None, floor=floor, aim=aim)


def _paused_rows(load: str, mode: str, floor_ms: float) -> list[Row]:
    title = f"a follower pauses, {mode}: p99 to the consumer"
    return [_row(load, title, "ms", load, "p99_ms", floor_ms, None),
            _row(f"{load}-slowdown", f"{title}, against the healthy group", "times", load, "slowdown", None, 1.2)]


def _lost_rows(load: str, what: str) -> list[Row]:
    title = f"a follower's {what} is lost, majority"
    return [_row(f"{load}-gap", f"{title}: longest gap", "s", load, "gap_s", 0.2, 0.02),
            _row(f"{load}-failed", f"{title}: failed sends", "count", load, "failed", 0, 0)]


SCENARIOS = {
    "paused-majority": Scenario(conf=MAJORITY, warm=False, once=True, start=_start),
    "paused-default": Scenario(conf=DEFAULT, warm=False, once=True, start=_start),
    "lost-host": Scenario(conf=DLEDGER, warm=False, once=True, start=_start),
    "lost-link": Scenario(warm=False, once=True, start=only_directory),
}
LOADS = {
    "paused-majority": Load("paused-majority", run=partial(_paused, 0), quick=False),
    "paused-default": Load("paused-default", run=partial(_paused, SETTLE_SECONDS), quick=False),
    "lost-host": Load("lost-host", run=_lost_host, quick=False),
    "lost-link": Load("lost-link", run=_lost_link, quick=False),
}
ROWS = [
    *_paused_rows("paused-majority", "majority", 30),
    *_paused_rows("paused-default", "default, settled", 50),
    *_lost_rows("lost-host", "host"),
    *_lost_rows("lost-link", "link to the master"),
]
