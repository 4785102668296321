"""Three replicas with TLS, at the master's address and at a follower's, and the time that they spend under locks."""

import concurrent.futures
import re
import secrets
import time
from collections.abc import Callable

from tests.bench import rows_shapes
from tests.bench.broker import Group
from tests.bench.model import ALL_ACK, CASTOR, Load, Row, Scenario, figure
from tests.bench.steps import Steps
from tests.lib.checks import check
from tests.lib.processes import output, processor_seconds
from tests.lib.servers import Server

DIAGNOSTICS, PROFILE_SECONDS = 1914, 4
# These functions hold a lock of the whole broker, or are only called under one.
LOCKS = {
    "append": r"commitlog\.\(\*Log\)\.appendEntriesLocked$",
    "advance": r"store\.\(\*Store\)\.advanceOnce$",
    "pop": r"consume/(pop|delivery)\..*\.(\w+Locked|\w+AndUnlock|claim|Settle|applyChanges|arrivedIn|tick|expire)$"
           r"|pop/lease\.\(\*Planner",
}


def with_secret(group: Group) -> Group:
    """Castor's servers also encrypt what they send to each other, as after `castor init`. Apache's cannot."""
    if group.impl == CASTOR:
        secret = group.directory / "cluster.secret"
        secret.write_text(secrets.token_hex(32))
        for server in *group.servers, *group.brokers:  # The benchmark's own requests prove nothing.
            server.keys |= {"clusterSecretFile": secret, "clusterAuthMode": "permissive"}
    return group


def protect(group: Group) -> Group:
    rows_shapes.offer_tls(group)
    return with_secret(group)


def start(impl: str, directory: str, scenario: Scenario) -> Group:
    return protect(Group(impl, directory, ALL_ACK | scenario.conf, scenario.heap, 3))


def rate(steps: Steps) -> dict:
    return rows_shapes.application(steps, "-tls")


def at_follower(steps: Steps) -> dict[str, float]:
    """Compares the two addresses in turns. The times are those of 1,000 sends a second."""
    master, follower = steps.broker.master(), steps.broker.followers()[0]

    def run(entry: Server, *load: str) -> dict:
        return rows_shapes.shapes(steps, "-tls", "-consume", "-topic=follower", "-warmup=0.5s", *load,
                                  seconds=steps.timing.seconds / 4, entry=entry)

    turns = master, follower, follower, master
    first, second, third, fourth = (run(entry, "-producers=64")["got"] for entry in turns)
    master_ms, follower_ms = (run(entry, "-producers=1", "-rate=1000")["delivery_ms"] for entry in (master, follower))
    check(master_ms > 0 and follower_ms > 0, "the consumer has received nothing")
    return {"kept": (second + third) / (first + fourth), "master_ms": master_ms, "follower_ms": follower_ms}


def under_locks(steps: Steps, load: Callable[[float], float]) -> dict[str, float]:
    """Profiles the master during a load, which returns its rate. The result has the percentage under each lock, and
    the rate at which the busiest of them would always be held."""
    master = steps.broker.master()
    profile = master.directory / "cpu.pprof"
    with concurrent.futures.ThreadPoolExecutor() as pool:
        running = pool.submit(load, PROFILE_SECONDS + 1.5)
        time.sleep(1)
        before = processor_seconds(master.process.pid)
        profile.write_bytes(master.must(DIAGNOSTICS, f"cpu {PROFILE_SECONDS}s".encode()).body)
        processors = (processor_seconds(master.process.pid) - before) / PROFILE_SECONDS
        messages = running.result()
    shares = {}
    for lock, functions in LOCKS.items():
        report = output("go", "tool", "pprof", "-top", "-nodefraction=0", f"-focus={functions}", profile)
        shares[lock] = float(re.findall(r"accounting for \S+ ([\d.]+)%", report)[0])
    return shares | {"ceiling": messages / (processors * max(shares.values()) / 100)}


def send_locks(steps: Steps) -> dict[str, float]:
    def load(seconds: float) -> float:
        return float(rows_shapes.shapes(steps, "-tls", "-topic=locks", "-producers=64", seconds=seconds)["sent"])

    shares = under_locks(steps, load)
    return shares | {"both": shares["append"] + shares["advance"]}


def pop_locks(steps: Steps) -> dict[str, float]:
    topic = f"pop{time.monotonic_ns()}"

    def load(seconds: float) -> float:
        return float(steps.castor(seconds, "pop", "-t", topic, "--fill", "5000", "--seconds", str(seconds))["rate"])

    return under_locks(steps, load)


def _own(name: str, title: str, unit: str, load: str, key: str, more_is_better: bool, floor: float | None = None,
         aim: float | None = None) -> Row:
    return Row(name, title, unit, figure(load, key), (load,), more_is_better, against=None, floor=floor, aim=aim)


SCENARIOS = {"protected": Scenario(heap="1g", group=3, reuse=True, start=start)}
LOADS = {name: Load("protected", run=run, quick=False) for name, run in (
    ("protected", rate), ("follower", at_follower), ("send-locks", send_locks), ("pop-locks", pop_locks))}
ROWS = [
    Row("protected", "three replicas with TLS, 64 producers and a consumer", "msg/s", figure("protected", "rate"),
        ("protected",), True, aim=4),
    _own("follower-kept", "three replicas with TLS, at a follower's address", "of the master's rate", "follower",
         "kept", True, 0.66, 0.9),
    _own("follower-time", "median time to the consumer, at a follower", "ms", "follower", "follower_ms", False, aim=1),
    _own("follower-time-master", "the same at the master", "ms", "follower", "master_ms", False, aim=1),
    _own("locks-send", "the master's time under the append and advance locks", "%", "send-locks", "both", False,
         aim=8),
    _own("locks-append", "of that, under the append lock", "%", "send-locks", "append", False),
    _own("locks-send-ceiling", "estimated ceiling of sends", "msg/s", "send-locks", "ceiling", True),
    _own("locks-pop", "pops with acks: the master's time under POP's mutex", "%", "pop-locks", "pop", False),
    _own("locks-pop-ceiling", "estimated ceiling of pops", "msg/s", "pop-locks", "ceiling", True),
]
