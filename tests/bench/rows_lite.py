"""Lite topics: rates with 100,000 of them, and memory, start and failover with a million.

Two more rows show what they and the other kinds of topic cost a plain one.
"""

import functools
import time
from collections.abc import Callable

from tests.bench.broker import Broker
from tests.bench.model import ALL_ACK, JAVA, Load, Row, Scenario, figure, only_directory
from tests.bench.rows_quotas import against_before
from tests.bench.steady import WINDOW_SECONDS
from tests.bench.steps import FILL_SECONDS, SLACK_SECONDS, Steps, anonymous_mib
from tests.lib import frames
from tests.lib.checks import expect, wait
from tests.lib.servers import Server

PARENT, GROUP = "sessions", "bench-lite"
BEFORE = "6099607"  # The last release without lite topics, LMQs, compacted topics and retention by topic.
PLAIN_LOADS = {"plain-send": "send", "plain-pull": "pull --fill 5000"}
MESSAGES_PER_TOPIC, SMALL_BODY = 3, 64
# Apache's queues in files would need a mapping for each lite topic. Its other defaults pause a busy consumer.
APACHE_KEYS = {"enableLmq": "true", "enableMultiDispatch": "true", "storeType": "defaultRocksDB",
               "maxClientEventCount": 100_000, "liteEventFullDispatchDelayTime": 100, "liteEventCheckInterval": 100}


def _start(impl: str, directory: str, scenario: Scenario) -> Broker:
    return Broker(impl, directory, APACHE_KEYS if impl == JAVA else {}, scenario.heap)


def _few(steps: Steps) -> int:
    """Returns 100,000, or a tenth of it in a quick run."""
    return int(steps.timing.fill // 5)


def _fill(steps: Steps, parent: str, topics: int, messages: int, size: int) -> None:
    result = steps.castor(FILL_SECONDS, "lite-send", "-t", parent, "--topics", topics, "--messages", messages,
                          "--size", size, "--inflight", 256, "--coalesce", "--seconds", FILL_SECONDS)
    expect(result["messages"], messages, "stored messages")


def _consume(steps: Steps, group: str, topics: int, messages: int, seconds: float, *flags: str) -> dict:
    return steps.castor(seconds, "lite-pop", "-t", PARENT, "--group", group, "--topics", topics,
                        "--messages", messages, "--seconds", seconds, *flags)


def _rates(steps: Steps) -> dict[str, float]:
    """Filling, and a first group, let Java compile its paths. The measured sends go to lite topics that exist."""
    topics, seconds = _few(steps), steps.timing.broker_warmup
    messages = MESSAGES_PER_TOPIC * topics
    _fill(steps, PARENT, topics, messages, 1024)
    wait("the dispatch", lambda: steps.broker.broker.figure("dispatchBehindBytes") == 0)
    _consume(steps, "warm", topics, messages, seconds)
    warm_up = steps.warm_peer(
        "lite-pop", lambda n: _consume(steps, f"warm-{n}", topics, messages, WINDOW_SECONDS)["rate"])
    pop = _consume(steps, GROUP, topics, messages, seconds)
    send = steps.bench(PARENT, f"lite-send --topics {topics}")
    steady = warm_up.get("steady", True) and send.get("steady", True)
    return {"pop": pop["rate"], "send": send["rate"], "steady": steady}


def _consumed_million(steps: Steps) -> None:
    """Sends a message to each lite topic, and lets a wildcard group consume them all."""
    topics = 10 * _few(steps)
    _fill(steps, PARENT, topics, topics, SMALL_BODY)
    expect(_consume(steps, GROUP, topics, topics, SLACK_SECONDS, "--wildcard")["messages"], topics, "consumed messages")


def _delivers_after(master: Server, stop: Callable[[], object], begin: Callable[[], object],
                    current: Callable[[], Server | None]) -> float:
    """Returns the seconds from begin until a client that subscribed before stop gets a waiting message."""
    change = {"action": "COMPLETE_ADD", "clientId": "probe", "group": GROUP, "topic": PARENT, "liteTopicSet": []}
    master.must(frames.LITE_SUBSCRIPTION, {"subscriptionSet": [change]})
    master.must(frames.SEND, b"probe", a="castor-bench", b=PARENT, c="TBW102", d=4, e=0, f=0, g=1, h=0,
                i="__LITE_TOPIC\x01session-00000007\x02")
    stop()
    began = time.monotonic()
    begin()
    wait("a delivery", lambda: (broker := current()) and broker.call(
        frames.POP_LITE, clientId="probe", consumerGroup=GROUP, topic=PARENT, maxMsgNum=1, invisibleTime=60_000,
        pollTime=0, bornTime=0).ok, SLACK_SECONDS, pause=0.005)
    return time.monotonic() - began


def _million(steps: Steps) -> dict[str, float]:
    few, broker = _few(steps), steps.broker.broker
    _fill(steps, "few", few, few, SMALL_BODY)
    few_rate = steps.bench("few", f"lite-send --topics {few} --size {SMALL_BODY}")["rate"]
    _consumed_million(steps)
    mib = steps.memory()["anonymous_mib"]
    start = _delivers_after(broker, lambda: broker.terminate(SLACK_SECONDS), broker.launch, lambda: broker)
    mib = max(mib, anonymous_mib(broker.process.pid))
    many_rate = steps.bench(PARENT, f"lite-send --topics {10 * few} --size {SMALL_BODY}")["rate"]
    return {"mib": mib, "start_s": start, "few": few_rate, "many": many_rate, "kept": many_rate / few_rate}


def _failover(steps: Steps) -> dict[str, float]:
    _consumed_million(steps)
    steps.broker.check_in_sync()
    master = steps.broker.master()
    return {"seconds": _delivers_after(master, lambda: None, master.end, steps.broker.elected)}


SCENARIOS = {
    "lite": Scenario(warm=False, once=True, start=_start),
    "lite-1m": Scenario(warm=False, once=True),
    "lite-group": Scenario(conf=ALL_ACK, group=3, warm=False, once=True),
    **{name: Scenario(warm=False, once=True, start=only_directory) for name in PLAIN_LOADS},
}
LOADS = {
    **{name: Load(name, run=functools.partial(against_before, commit=BEFORE, load=load, turns=120, seconds=0.25),
                  quick=False)
       for name, load in PLAIN_LOADS.items()},
    "lite": Load("lite", run=_rates, quick=False),
    "lite-1m": Load("lite-1m", run=_million, quick=False),
    "lite-group": Load("lite-group", run=_failover, quick=False),
}
ROWS = [
    Row("lite-send", "100,000 lite topics: send, 64 in flight", "msg/s", figure("lite", "send"), ("lite",), True,
        floor=1.5, aim=5),
    Row("lite-pop", "100,000 lite topics: receive 32, ack each", "msg/s", figure("lite", "pop"), ("lite",), True,
        floor=1.5, aim=5),
    Row("lite-memory", "1 million lite topics: anonymous memory", "MiB", figure("lite-1m", "mib"), ("lite-1m",), False,
        against=None, floor=400, aim=100),
    Row("lite-start", "1 million lite topics: start after a clean stop, to a delivery", "s",
        figure("lite-1m", "start_s"), ("lite-1m",), False, against=None, floor=10, aim=1),
    Row("lite-failover", "1 million lite topics: kill -9 to a delivery by the new master", "s",
        figure("lite-group", "seconds"), ("lite-group",), False, against=None, floor=5, aim=1),
    Row("lite-kept", "send rate kept with 1 million lite topics", "of 100,000", figure("lite-1m", "kept"),
        ("lite-1m",), True, against=None, floor=0.6, aim=0.9),
    *(Row(name, f"plain {load.split()[0]} rate, against {BEFORE}", "times", figure(name, "ratio"), (name,), True,
          against=None, floor=0.95, aim=1) for name, load in PLAIN_LOADS.items()),
]
