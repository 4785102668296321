"""What held pulls and idle clients cost three replicas with default timeouts, and what a crowd does to an election."""

import contextlib
import statistics
import tempfile
import time
from collections.abc import Iterator
from typing import Any

from tests.bench import programs, rows_protected
from tests.bench.broker import Group
from tests.bench.model import CASTOR, Load, Row, Scenario, figure, only_directory
from tests.bench.pagecache import CGROUPS
from tests.bench.rows_definitions import is_idle
from tests.bench.rows_release import UNTUNED
from tests.lib import BIN, frames
from tests.lib.checks import check, wait
from tests.lib.processes import Process, output, processor_seconds
from tests.lib.servers import Server

QUEUES_PER_TOPIC = 10  # The program crowd assumes this number.
FEW_PULLS, MANY_PULLS, CLIENTS = 400, 40_000, 5_000
# Periodic work, which both sides have, decides the p99 of some turns. So it takes many pairs.
PAIRS = 7
IDLE_SECONDS, JOIN_SECONDS = 15, 180
# A new group writes its offsets and the note about its members within this time.
SETTLE_SECONDS = 15
# Within this time, the replicas have also saved those writes and compared their stores at a last mark.
LAST_MARK_SECONDS = SETTLE_SECONDS + 30
PERIOD_US = 100_000


def with_default_timeouts(impl: str, directory: str, scenario: Scenario) -> Group:
    """Returns three replicas that also take TLS."""
    key, certificate = f"{directory}/key.pem", f"{directory}/certificate.pem"
    output("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
           "-subj", "/CN=localhost", "-keyout", key, "-out", certificate)
    keys = {"tls.server.mode": "permissive", "tls.test.mode.enable": "false", "tls.server.keyPath": key,
            "tls.server.certPath": certificate}
    group = Group(impl, directory, keys, scenario.heap, 3)
    for broker in group.brokers:
        del broker.keys["controllerHeartBeatTimeoutMills"]
    return group


def protected(impl: str, directory: str, scenario: Scenario) -> Group:
    """Returns those with a cluster secret, as after `castor init`."""
    return rows_protected.with_secret(with_default_timeouts(impl, directory, scenario))


def define(group: Group, topics: int, consumer_groups: int) -> None:
    master = group.master()
    master.must(frames.CREATE_TOPICS, {"topicConfigList": [
        {"topicName": f"t{i}", "readQueueNums": QUEUES_PER_TOPIC, "writeQueueNums": QUEUES_PER_TOPIC, "perm": 6}
        for i in range(topics)]})
    master.must(frames.CREATE_GROUPS, {"groupConfigList": [{"groupName": f"g{i}"} for i in range(consumer_groups)]})


def await_crowd(process: Process, times: int) -> None:
    process.wait("answers to the whole crowd", lambda: process.log().count("ready") >= times, JOIN_SECONDS)


@contextlib.contextmanager
def crowd(group: Group, *flags: object) -> Iterator[Process]:
    """Runs the program crowd against the master, and waits until it is served."""
    addresses = ",".join(broker.address for broker in [group.master(), *group.followers()])
    folder = group.directory / f"crowd-{time.monotonic_ns()}"
    with Process(folder, programs.crowd(), "-addrs", addresses, *flags).launch() as process:
        await_crowd(process, 1)
        yield process


def idle_percent(server: Server) -> float:
    before = processor_seconds(server.process.pid)
    time.sleep(IDLE_SECONDS)
    return 100 * (processor_seconds(server.process.pid) - before) / IDLE_SECONDS


def held_pulls(steps: Any) -> dict[str, float]:
    """Compares sends beside few and many pulls in alternating runs."""
    group = steps.broker
    define(group, MANY_PULLS // QUEUES_PER_TOPIC, 1)

    def p99() -> float:
        time.sleep(1)  # The broker notices that the connections of the last run have closed.
        wait("the end of earlier work", lambda: is_idle(group.brokers))
        return float(steps.bench("paced", "send --rate 500")["p99_ms"])

    with crowd(group, "-pulls", MANY_PULLS):
        time.sleep(LAST_MARK_SECONDS)
        percent = idle_percent(group.master())
    ratios = []
    for _ in range(PAIRS):
        with crowd(group, "-pulls", MANY_PULLS):
            many = p99()
        with crowd(group, "-pulls", FEW_PULLS):
            few = p99()
        ratios.append(many / few)
    return {"percent": percent, "slowdown": statistics.median(ratios), "many_ms": many, "few_ms": few}


def idle_clients(steps: Any) -> dict[str, float]:
    """The builds run one after the other, because each would keep the processors awake for the other."""
    figures = []
    for build in programs.release(UNTUNED), BIN:
        group = with_default_timeouts(CASTOR, tempfile.mkdtemp(dir=steps.broker), Scenario())
        group.use_build(build)
        with group:
            figures.append(cost_of_idle_clients(group))
    before, now = figures
    return now | {"of_release": now["percent"] / before["percent"]}


def cost_of_idle_clients(group: Group) -> dict[str, float]:
    """Measures the master's processor time, and what the clients add to the growth of its log."""
    define(group, CLIENTS // QUEUES_PER_TOPIC, CLIENTS // QUEUES_PER_TOPIC)
    master = group.master()
    with crowd(group, "-clients", CLIENTS):
        time.sleep(LAST_MARK_SECONDS)
        end = master.figure("commitLogMaxOffset")
        percent = idle_percent(master)
        return {"percent": percent, "log": (master.figure("commitLogMaxOffset") - end) / IDLE_SECONDS}


@contextlib.contextmanager
def quarter_of_a_processor(server: Server) -> Iterator[None]:
    """Limits a running server by a cgroup of either version. That needs root."""
    unified = (CGROUPS / "cgroup.controllers").exists()
    cgroup = (CGROUPS if unified else CGROUPS / "cpu") / f"castor-bench-{server.process.pid}"
    cgroup.mkdir()
    try:
        (cgroup / ("cpu.max" if unified else "cpu.cfs_quota_us")).write_text(str(PERIOD_US // 4))
        (cgroup / "cgroup.procs").write_text(str(server.process.pid))
        yield
    finally:
        for pid in (cgroup / "cgroup.procs").read_text().split():
            (cgroup.parent / "cgroup.procs").write_text(pid)
        cgroup.rmdir()


def crowded_group(steps: Any, *flags: str) -> dict[str, float]:
    """All clients connect at once, and again after their master is killed. That explains one election."""
    group = steps.broker
    define(group, CLIENTS // QUEUES_PER_TOPIC, CLIENTS // QUEUES_PER_TOPIC)
    first = group.state()
    with contextlib.ExitStack() as stack:
        for broker in group.brokers:
            stack.enter_context(quarter_of_a_processor(broker))
        began = time.monotonic()
        clients = stack.enter_context(crowd(group, "-clients", CLIENTS, *flags))
        join_seconds = time.monotonic() - began
        time.sleep(SETTLE_SECONDS)
        set_changes = group.state()["syncStateSetEpoch"] - first["syncStateSetEpoch"]
        joins = clients.log().count("ready")
        group.kill_master()
        await_crowd(clients, joins + 1)
        time.sleep(SETTLE_SECONDS)
        check(len(group.in_sync()) == 2, "a live replica has left the SyncStateSet")
        elections = group.state()["masterEpoch"] - first["masterEpoch"] - 1
    return {"elections": elections, "set_changes": set_changes, "join_s": join_seconds}


RUNS = {
    "held-pulls": held_pulls, "idle-clients": idle_clients, "crowd": crowded_group,
    "crowd-tls": lambda steps: crowded_group(steps, "-tls"),
}
STARTS: dict[str, Any] = {"crowd-tls": protected, "idle-clients": only_directory}
SCENARIOS = {name: Scenario(warm=False, once=True, start=STARTS.get(name, with_default_timeouts)) for name in RUNS}
LOADS = {name: Load(name, run=run, quick=False) for name, run in RUNS.items()}


def row(name: str, load: str, title: str, unit: str, key: str, floor: float | None,
        aim: float | None = None) -> Row:
    return Row(name, title, unit, figure(load, key), (load,), False, against=None, floor=floor, aim=aim)


ROWS = [
    row("held-pulls-idle", "held-pulls", "40,000 held pulls: the idle master", "% of a processor", "percent", None,
        1),
    row("held-pulls-p99", "held-pulls", "40,000 held pulls: a send's p99, against 400", "times", "slowdown", 2, 1.2),
    row("clients-idle", "idle-clients", "5,000 idle clients: the master", "% of a processor", "percent", None, 10),
    row("clients-idle-release", "idle-clients", f"5,000 idle clients: the master, against {UNTUNED}", "times",
        "of_release", 0.7, 0.3),
    row("clients-log", "idle-clients", "5,000 idle clients: growth of the log", "B/s", "log", 0),
    row("clients-crowd", "crowd", "5,000 clients at once, a quarter of a processor for each broker", "elections",
        "elections", 0),
    row("clients-crowd-tls", "crowd-tls", "the same with TLS", "elections", "elections", 0),
    row("clients-crowd-tls-set", "crowd-tls", "the same: changes of the SyncStateSet", "changes", "set_changes", 0),
]
