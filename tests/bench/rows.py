"""The scenarios, loads and rows of the benchmark; model.py explains their fields.

Each module named rows_*.py in this folder adds its own SCENARIOS, LOADS and ROWS.
"""
import dataclasses
import importlib
import pathlib

from tests.bench.model import ALL_ACK, JAVA, JETSTREAM, RABBITMQ, Load, Row, Scenario, figure

ACCESS_CONTROL = {
    "authenticationEnabled": "true", "authorizationEnabled": "true",
    "initAuthenticationUser": '{"username":"root","password":"benchmark"}',
    "authenticationMetadataProvider":
        "org.apache.rocketmq.auth.authentication.provider.LocalAuthenticationMetadataProvider",
    "authorizationMetadataProvider":
        "org.apache.rocketmq.auth.authorization.provider.LocalAuthorizationMetadataProvider",
}

SCENARIOS = {
    "async": Scenario(),
    "sync": Scenario(conf={"flushDiskType": "SYNC_FLUSH"}),
    # The smallest heap that Java's broker works with, and no page of it touched in advance.
    "idle": Scenario(heap="256m", warm=False),
    # Java's broker keeps a processor busy after its first transaction, so no other load shares it.
    "txn": Scenario(),
    "signed": Scenario(conf=ACCESS_CONTROL, warm=False),
    "timer": Scenario(),
    "timer-pending": Scenario(warm=False, once=True),
    "big": Scenario(warm=False, once=True),
    "group": Scenario(conf=ALL_ACK, heap="1g", group=3),
    "group-sync": Scenario(conf=ALL_ACK | {"flushDiskType": "SYNC_FLUSH"}, heap="1g", group=3),
    "pair": Scenario(conf=ALL_ACK, heap="1g", group=2, classic=True),
    "slave": Scenario(conf=ALL_ACK, heap="1g", group=2, classic=True, same_files=True),
    "group-pop": Scenario(conf=ALL_ACK | {"timerWheelEnable": "true"}, heap="1g", group=3, warm=False),
    "dledger": Scenario(conf={"enableDLegerCommitLog": "true"}, heap="1g", group=3),
    "container": Scenario(warm=False),
    "group-idle": Scenario(conf=ALL_ACK, heap="256m", group=3, warm=False),
}

# Loads of a scenario run in this order on one broker.
LOADS = {
    "send-64": Load("async", "send --inflight 64"),
    "coalesce": Load("async", "send --inflight 64 --coalesce"),
    "send-1": Load("async", "send --inflight 1"),
    "conns-64": Load("async", "send --inflight 1 --conns 64"),
    "delivery": Load("async", "latency --rate 1000"),
    "pull": Load("async", "pull --batch 32"),
    "pop": Load("async", "pop --ack each", quick=False),
    "pop-batch": Load("async", "pop --ack batch", quick=False),
    "java-client": Load("async", step="java_client", quick=False),
    # Last, since it leaves the disk thousands of files to write, and next to what it is compared with.
    "queues-8": Load("async", "send --inflight 64 --queues 8", quick=False),
    "queues": Load("async", "send --inflight 64 --queues 10000", quick=False),
    "signed": Load("signed", step="signed", quick=False),
    "signed-rules": Load("signed", step="signed_many_rules", quick=False),
    "txn": Load("txn", step="transactions", quick=False),
    "timer-send": Load("timer", step="timer_send", quick=False),
    "timer-1m": Load("timer-pending", step="million_timers", quick=False),
    "timer-10m": Load("timer-pending", step="ten_million_timers", quick=False),
    "sync-1": Load("sync", "send --inflight 1"),
    "sync-64": Load("sync", "send --inflight 64"),
    "group-64": Load("group", "send --inflight 64"),
    "group-coalesce": Load("group", "send --inflight 64 --coalesce", quick=False),
    "group-1": Load("group", "send --inflight 1"),
    "group-sync-64": Load("group-sync", "send --inflight 64", quick=False),
    "slave-64": Load("slave", "send --inflight 64"),
    "pair-64": Load("pair", "send --inflight 64", quick=False),
    "leases": Load("group-pop", step="leases", quick=False),
    "dledger-64": Load("dledger", "send --inflight 64", quick=False),
    "container-memory": Load("container", step="container_memory"),
    "group-idle": Load("group-idle", step="idle"),
    "first-ack": Load("idle", step="first_ack"),
    "memory": Load("idle", step="memory"),
    "restart": Load("big", step="restart", quick=False),
}


def _rate(load, title, aim, floor=None, name=None, against=JAVA):
    return Row(name or load, title, "msg/s", figure(load, "rate"), (load,), True, against=against, floor=floor, aim=aim)


def _cpu(load, title, aim):
    return Row(f"{load}-cpu", f"{title}: broker CPU", "µs/msg", figure(load, "broker_cpu_us"), (load,), False, aim=aim)


def _less(load, title, unit, *path, name=None, aim=1, bound=None, against=JAVA):
    """A row where less is better. bound is an aim for Castor's own figure."""
    return Row(name or load, title, unit, figure(load, *path), (load,), False, against=against, aim=bound or aim,
               absolute=bound is not None)


ROWS = [
    _rate("send-64", "async flush, 64 in flight", 6, floor=3),
    _cpu("send-64", "async flush, 64 in flight", 10),
    _rate("coalesce", "async flush, 64 in flight, coalesced writes", 20),
    _rate("send-1", "1 in flight", 2),
    _rate("conns-64", "64 connections × 1", 3),
    _rate("sync-64", "SYNC_FLUSH, 64 in flight", 5),
    _rate("sync-1", "SYNC_FLUSH, 1 in flight", 5),
    _rate("pull", "pull, 32 per request", 5, floor=2),
    _cpu("pull", "pull, 32 per request", 1),
    _rate("txn", "transactions, 64 in flight", 1.5),
    _cpu("txn", "transactions, 64 in flight", 1),
    _rate("timer-send", "timer messages, 64 in flight", 1.5),
    _less("timer-1m", "timer lateness p99, 1 million pending", "ms", "p99_ms", name="timer-lateness", bound=200),
    _less("timer-1m", "memory with 1 million timers, anonymous", "MiB", "anonymous_mib", bound=256),
    _less("timer-10m", "memory with 10 million timers, anonymous", "MiB", "anonymous_mib", bound=256),
    _rate("pop", "pop 32, ack each", 5),
    _rate("pop-batch", "pop 32, one batch ack", 5),
    _less("leases", "1 million popped: master's anonymous memory", "MiB", "mib", name="leases-memory", bound=64),
    _less("leases", "1 million popped: kill -9 to the next pop", "s", "seconds", name="leases-failover", bound=0.3),
    _rate("queues", "64 in flight on 10,000 queues", 1),
    Row("queues-kept", "rate kept with 10,000 queues", "of 8 queues", lambda r: r["queues"]["rate"] / r["queues-8"]["rate"],
        ("queues", "queues-8"), True, absolute=True, aim=0.6),
    _rate("signed", "signed sends, 64 in flight", 2),
    Row("signed-kept", "rate kept with 10,000 rules", "of 10 rules",
        lambda r: r["signed-rules"]["rate"] / r["signed"]["rate"], ("signed", "signed-rules"), True, absolute=True,
        aim=0.9),
    _rate("java-client", "official client's benchmark, 64 threads", 1),
    _less("delivery", "delivery by long poll, p99", "ms", "p99_ms", bound=1),
    _rate("group-64", "three replicas, 64 in flight", 10, floor=4),
    _cpu("group-64", "three replicas, 64 in flight", 12),
    _rate("group-1", "three replicas, 1 in flight", 7),
    _rate("group-sync-64", "three replicas, SYNC_FLUSH on each, 64 in flight", 4),
    _rate("group-sync-64", "three replicas, SYNC_FLUSH on each, 64 in flight", 8, floor=4, name="rabbitmq",
          against=RABBITMQ),
    _rate("group-64", "three replicas, 64 in flight", 4, floor=1.8, name="jetstream", against=JETSTREAM),
    _rate("group-coalesce", "three replicas, 64 in flight, both clients combine writes", None,
          name="jetstream-coalesce", against=JETSTREAM),
    _rate("slave-64", "SYNC_MASTER and a slave, the same files, 64 in flight", 2.5),
    _rate("dledger-64", "three brokers, the same DLedger files, 64 in flight", 2.5),
    _rate("pair-64", "two replicas against SYNC_MASTER and a slave, 64 in flight", 6),
    _less("group-idle", "three replicas, idle: memory of all, anonymous", "MiB", "anonymous_mib", name="group-memory", bound=200),
    _less("group-idle", "three replicas, idle: CPU of all", "% of one", "cpu_percent", name="group-idle", bound=2),
    _less("container-memory", "idle memory of each further broker in a container", "MiB", "anonymous_mib", bound=20,
          against=None),
    _less("memory", "idle memory, anonymous", "MiB", "anonymous_mib", bound=25),
    _less("first-ack", "start to first acknowledgement", "s", "seconds", bound=0.1),
    _less("restart", "restart after kill -9 over a large log", "s", "seconds", aim=10),
]

for _file in sorted(pathlib.Path(__file__).parent.glob("rows_*.py")):
    _module = importlib.import_module(f"tests.bench.{_file.stem}")
    if _taken := SCENARIOS.keys() & _module.SCENARIOS.keys() or LOADS.keys() & _module.LOADS.keys():
        raise ValueError(f"{_file.name} redefines {', '.join(sorted(_taken))}")
    SCENARIOS |= _module.SCENARIOS
    LOADS |= _module.LOADS
    ROWS += _module.ROWS


@dataclasses.dataclass(frozen=True)
class Timing:
    """How long and how much. Seconds and messages."""
    rounds: int
    seconds: float
    warmup: float      # before each load
    broker_warmup: float
    idle: float
    fill: int          # messages of a pull's topic
    log_gib: float     # of the large log
    restarts: int


FULL = Timing(rounds=3, seconds=4, warmup=1, broker_warmup=15, idle=5, fill=500_000, log_gib=6, restarts=3)
QUICK = Timing(rounds=1, seconds=2, warmup=1, broker_warmup=3, idle=1, fill=50_000, log_gib=0.5, restarts=1)
