"""Commands that look at messages, clients and progress, or move a consumer group."""
from tests.clients.interop.clustertools.world import (
    ALL_QUEUES,
    MESSAGES,
    OFFLINE,
    ONLINE,
    PER_QUEUE,
    PRODUCER,
    QUEUES,
    TOPIC,
    World,
)
from tests.lib import frames
from tests.lib.checks import check, expect


def statsAll(w: World) -> None:
    """It has no -c, but takes its addresses from the route, like the next."""
    def counted() -> None:
        row, = (row for row in w.admin("statsAll", "-t", TOPIC).table("#Topic") if row["Consumer Group"] == ONLINE)
        expect((int(row["InMsg24Hour"]), int(row["OutMsg24Hour"])), (MESSAGES, MESSAGES), "messages in and out")
        check(float(row["InTPS"]) > 0 and float(row["OutTPS"]) > 0, f"rates in {row}")
    w.until("the counts", counted)


def producerConnection_and_consumerConnection(w: World) -> None:
    """A producer sends heartbeats to one address of a group."""
    w.on_each("the producer", lambda b: w.admin("producer", "-b", b.address).ok().out.count(f"group ({PRODUCER})"), 1)
    for broker in w.brokers:
        w.admin("consumerConnection", "-g", ONLINE, "-b", broker.address).has(f"@{ONLINE}", TOPIC)
    w.admin("producerConnection", "-g", PRODUCER, "-t", TOPIC).has(f"@{PRODUCER}")


def topicStatus(w: World) -> None:
    """Here and below, -c makes the tool use the route of the topic that is named after the cluster."""
    rows = w.all("topicStatus", "-t", TOPIC).table("#Broker Name")
    expect([(row["Broker Name"], int(row["QID"]), int(row["Max Offset"])) for row in rows],
           [(name, queue, PER_QUEUE) for name, queue in ALL_QUEUES], "queues")


def queryMsgById(w: World) -> None:
    for key in "a0-1", "b1-2":
        w.all("queryMsgById", "-t", TOPIC, "-i", w.sent[key][1]).has(f"[{key}]", w.sent[key][0])


def queryMsgByKey(w: World) -> None:
    for key in "a0-1", "b1-2":
        rows = w.all("queryMsgByKey", "-t", TOPIC, "-k", key).table("#Message ID", r"\s+")
        expect([row["Message ID"] for row in rows], [w.sent[key][0]], f"messages of {key}")


def queryMsgByUniqueKey(w: World) -> None:
    for key in "a0-1", "b1-2":
        w.all("queryMsgByUniqueKey", "-t", TOPIC, "-i", w.sent[key][0]).has(f"[{key}]")


def consumerProgress(w: World) -> None:
    def consumed() -> None:
        result = w.all("consumerProgress", "-g", ONLINE, "-t", TOPIC)
        expect([(row["Broker Name"], int(row["QID"]), int(row["Consumer Offset"])) for row in result.table("#Topic")],
               [(name, queue, PER_QUEUE) for name, queue in ALL_QUEUES], "offsets")
        check(float(result.match(r"^Consume TPS: (\S+)")[1]) > 0, "there is no rate")
    w.until("the progress", consumed)


def skipAccumulatedMessage(w: World) -> None:
    w.all("skipAccumulatedMessage", "-g", OFFLINE, "-t", TOPIC).ok()
    w.on_each("the offsets", lambda b: w.offsets(b, OFFLINE), [PER_QUEUE] * QUEUES)


def resetOffsetByTime(w: World) -> None:
    w.all("resetOffsetByTime", "-g", OFFLINE, "-t", TOPIC, "-s", 0).ok()
    w.on_each("the offsets", lambda b: w.offsets(b, OFFLINE), [0] * QUEUES)


def clusterRT(w: World) -> None:
    """It sends to the topic that is named after each group."""
    result = w.all("clusterRT", "-a", 3, "-s", 8)
    check("InterruptedException" in result.cause(), f"the command has ended with {result.cause()}")
    for name, master in zip(w.NAMES, w.masters(), strict=True):
        check(any(line.split()[1:2] + line.split()[3:] == [name, "3", "0"] for line in result.out.splitlines()),
              f"no three sends to {name} in {result.out}")
        expect(w.ask(master, frames.MAX_OFFSET, topic=name, queueId=0).fields["offset"], "3", f"messages on {name}")
