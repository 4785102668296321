"""The scenarios, loads and rows of the benchmark; model.py explains their fields.

Each module named rows_*.py in this folder adds its own SCENARIOS, LOADS and ROWS.
"""
import dataclasses
import importlib
import pathlib

from tests.bench.model import ACCESS_CONTROL, ALL_ACK, JAVA, NO_FLOOR, Load, Row, Scenario, figure

SCENARIOS = {
    "single": Scenario(reuse=True),
    "sync": Scenario(conf={"flushDiskType": "SYNC_FLUSH"}, once=True),
    # The smallest heap that Java's broker works with, and no page of it touched in advance.
    "idle": Scenario(heap="256m", warm=False),
    # Java's broker keeps a processor busy after its first transaction, so no other load shares it.
    "txn": Scenario(once=True),
    "signed": Scenario(conf=ACCESS_CONTROL, warm=False, once=True),
    "timer-pending": Scenario(warm=False, once=True),
    "group": Scenario(conf=ALL_ACK, heap="1g", group=3, reuse=True),
    "slave": Scenario(conf=ALL_ACK, heap="1g", group=2, classic=True, same_files=True, once=True),
    "group-pop": Scenario(conf=ALL_ACK | {"timerWheelEnable": "true"}, heap="1g", group=3, warm=False, once=True),
    "dledger": Scenario(conf={"enableDLegerCommitLog": "true"}, heap="1g", group=3, once=True),
}

# Loads of a scenario run in this order on one broker.
LOADS = {
    "send-64": Load("single", "send --inflight 64"),
    "delivery": Load("single", "latency --rate 1000", once=True),
    "pull": Load("single", "pull --batch 32"),
    # These two leave a broker with work in the background, so they come last.
    "pop": Load("single", "pop --ack each", quick=False, once=True),
    "timer-send": Load("single", "timer", quick=False, once=True),
    "signed": Load("signed", step="signed", quick=False),
    "signed-rules": Load("signed", step="signed_many_rules", quick=False),
    "txn": Load("txn", "txn", quick=False),
    "timer-1m": Load("timer-pending", step="million_timers", quick=False),
    "timer-10m": Load("timer-pending", step="ten_million_timers", quick=False),
    "sync-64": Load("sync", "send --inflight 64"),
    "group-64": Load("group", "send --inflight 64"),
    "slave-64": Load("slave", "send --inflight 64"),
    "leases": Load("group-pop", step="leases", quick=False),
    "dledger-64": Load("dledger", "send --inflight 64", quick=False),
    "first-ack": Load("idle", step="first_ack"),
    "memory": Load("idle", step="memory"),
}


def _rate(load, title, aim, against=JAVA):
    return Row(load, title, "msg/s", figure(load, "rate"), (load,), True, against=against, aim=aim)


def _cpu(load, title, aim):
    return Row(f"{load}-cpu", f"{title}: broker CPU", "µs/msg", figure(load, "broker_cpu_us"), (load,), False, aim=aim)


def _at_most(load, title, unit, key, aim, floor=None, name=None, against=None):
    """A row whose floor and aim are upper limits of Castor's own figure."""
    return Row(name or load, title, unit, figure(load, key), (load,), False, against=against, floor=floor, aim=aim,
               absolute=True)


ROWS = [
    _rate("send-64", "one broker, 64 in flight", 6),
    _cpu("send-64", "one broker, 64 in flight", 10),
    _rate("sync-64", "both with SYNC_FLUSH, 64 in flight", 5),
    _rate("pull", "pull, 32 per request", 5),
    _cpu("pull", "pull, 32 per request", 1),
    _rate("txn", "transactions, 64 in flight", 5),
    _rate("timer-send", "timer messages, 64 in flight", 5),
    _at_most("timer-1m", "timer lateness p99, 1 million pending", "ms", "p99_ms", 10, name="timer-lateness"),
    _at_most("timer-1m", "memory with 1 million timers, anonymous", "MiB", "anonymous_mib", 64, floor=256),
    _at_most("timer-10m", "memory with 10 million timers, anonymous", "MiB", "anonymous_mib", 64, floor=256),
    _rate("pop", "pop 32, ack each", 5),
    _at_most("leases", "1 million popped: master's anonymous memory", "MiB", "mib", 64, floor=256,
             name="leases-memory"),
    _at_most("leases", "1 million popped: kill -9 to the next pop", "s", "seconds", 0.3, name="leases-failover"),
    _rate("signed", "signed sends, 64 in flight", 5),
    Row("signed-kept", "rate kept with 10,000 rules", "of 10 rules",
        lambda r: r["signed-rules"]["rate"] / r["signed"]["rate"], ("signed", "signed-rules"), True, against=None,
        aim=0.9),
    _at_most("delivery", "delivery by long poll, p99", "ms", "p99_ms", 1, against=JAVA),
    _rate("group-64", "three replicas, 64 in flight", 10),
    _cpu("group-64", "three replicas, 64 in flight", 12),
    _rate("slave-64", "SYNC_MASTER and a slave, the same files, 64 in flight", 8),
    # Apache's rate on these files is so low, for no known reason, that a ratio would mislead.
    _rate("dledger-64", "three brokers, DLedger files, 64 in flight", None, against=None),
    _at_most("memory", "idle memory, anonymous", "MiB", "anonymous_mib", 25, against=JAVA),
    _at_most("memory", "idle memory, resident", "MiB", "resident_mib", None, name="memory-resident", against=JAVA),
    _at_most("first-ack", "start to first acknowledgement", "s", "seconds", 0.1, against=JAVA),
]

for _file in sorted(pathlib.Path(__file__).parent.glob("rows_*.py")):
    _module = importlib.import_module(f"tests.bench.{_file.stem}")
    if _taken := SCENARIOS.keys() & _module.SCENARIOS.keys() or LOADS.keys() & _module.LOADS.keys():
        raise ValueError(f"{_file.name} redefines {', '.join(sorted(_taken))}")
    SCENARIOS |= _module.SCENARIOS
    LOADS |= _module.LOADS
    ROWS += _module.ROWS

# These loads also run on the model of a cloud disk, where their rates have only the common floor.
ON_CLOUD_DISKS = [name for name in LOADS if name.startswith(("application", "protected", "kind-", "tools"))
                  or name in ("lone", "grpc")]
for _name in ON_CLOUD_DISKS:
    _load = LOADS[_name]
    SCENARIOS[f"cloud-{_load.scenario}"] = dataclasses.replace(SCENARIOS[_load.scenario], cloud=True)
    LOADS[f"cloud-{_name}"] = dataclasses.replace(_load, scenario=f"cloud-{_load.scenario}", quick=False)


def _on_cloud_disks(row: Row) -> Row:
    def value(results: dict) -> float:
        return row.value({load: results[f"cloud-{load}"] for load in row.loads})

    return dataclasses.replace(row, name=f"cloud-{row.name}", title=f"cloud disks: {row.title}", value=value,
                               loads=tuple(f"cloud-{load}" for load in row.loads),
                               floor=row.floor if row.floor == NO_FLOOR else None, aim=row.aim and min(row.aim, 3))


ROWS += [_on_cloud_disks(row) for row in ROWS if row.unit == "msg/s" and set(row.loads) <= set(ON_CLOUD_DISKS)]


@dataclasses.dataclass(frozen=True)
class Timing:
    """How long and how much. Seconds and messages."""
    rounds: int
    seconds: float
    warmup: float      # before each load
    broker_warmup: float
    idle: float
    fill: int          # messages of a pull's topic
    backlog: int = 1_000_000  # messages
    repeat_all: bool = False  # Loads that usually run once have all rounds too.
    steady: bool = True  # Other products run each load until their rate is steady, and otherwise get no ratio.


FULL = Timing(rounds=3, seconds=4, warmup=1, broker_warmup=5, idle=5, fill=500_000)
QUICK = Timing(rounds=1, seconds=2, warmup=1, broker_warmup=3, idle=1, fill=50_000, backlog=100_000, steady=False)
