"""A sample of each request, with what it needs beforehand, and how its answer and its effect are read."""
import functools
import struct
import time
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from tests.clients.fields import tables, variants
from tests.clients.fields.trial import Record, Trial, records
from tests.clients.fields.variants import Request, Variant
from tests.lib.checks import check, wait
from tests.lib.clusters import BROKER_NAME
from tests.lib.frames import Reply

BORN_MS = 1_700_000_000_000
COMMITS, SUSPENDS, HAS_FILTER = 1, 2, 4  # The flags of a pull.
PREPARED, COMMIT = 4, 8  # The flags of a transaction.
LEASE_MS, LONG_LEASE_MS = 4000, 300_000
# Apache looks at ended leases and at timers only now and then.
LEASE_SECONDS, TIMER_SECONDS = 16, 7
SHORT_NAMES = dict(zip(tables.header("SendMessage"), tables.header("SendMessageV2"), strict=True))


class Scene(NamedTuple):
    request: str
    sample: Callable[[Trial], Request]  # It also prepares the trial.
    answer: Callable[[Reply], object] = lambda _: None
    effect: Callable[[Trial], object] | None = None
    seconds: float = 1  # The effect shows after this time.
    body: str = ""  # It names the type of a JSON body.
    more: Iterable[Variant] = ()
    case: str = ""  # It tells the scenes of one request apart.
    is_lite: bool = False

    @property
    def name(self) -> str:
        return f"{self.request}/{self.case}" if self.case else self.request


def properties(**pairs: object) -> str:
    return "".join(f"{key}\x01{value}\x02" for key, value in pairs.items())


def message(t: Trial, tag: str = "a", **more: object) -> dict[str, object]:
    return {
        "producerGroup": t.group, "topic": t.topic, "defaultTopic": "TBW102", "defaultTopicQueueNums": 2, "queueId": 0,
        "sysFlag": 0, "bornTimestamp": BORN_MS, "flag": 7, "reconsumeTimes": 0, "unitMode": False, "batch": False,
        "maxReconsumeTimes": 16, "bname": BROKER_NAME,
        "properties": properties(TAGS=tag, KEYS="key", UNIQ_KEY=t.unique_key, WAIT="true", **more)}


def seed(t: Trial, is_lite: bool) -> None:
    """Gives a scene's topic three messages."""
    more = {"__LITE_TOPIC": "chat"} if is_lite else {}
    for number, tag in enumerate("aba"):
        t.must("SendMessage", f"m{number}".encode(), **message(Trial(t.site, t.topic), tag, **more))
    wait("the messages", lambda: len(read(t, t.topic)) == 3)


def queue(t: Trial) -> dict[str, object]:
    return {"topic": t.topic, "queueId": 0, "bname": BROKER_NAME}


def group_queue(t: Trial) -> dict[str, object]:
    return {"consumerGroup": t.group, **queue(t)}


def pull(t: Trial, flags: int, **more: object) -> dict[str, object]:
    return {**group_queue(t), "queueOffset": 0, "maxMsgNums": 32, "sysFlag": flags, "commitOffset": 1,
            "suspendTimeoutMillis": 100, "subVersion": BORN_MS, "expressionType": "TAG", **more}


def read(t: Trial, topic: str) -> list[Record]:
    found: list[Record] = []
    fields = pull(t, HAS_FILTER, consumerGroup="TOOLS_CONSUMER", topic=topic, subscription="*", maxMsgNums=500)
    while (reply := t.ask("PullMessage", **fields | {"queueOffset": len(found)})).ok:
        found += records(reply.body)
    return found


def described(found: Iterable[Record]) -> list[object]:
    return [(r.body, r.flag, r.sys_flag, r.born_ms, r.reconsume_times, r.properties.get("TAGS"),
             r.properties.get("KEYS")) for r in found]


_settled: dict[str, list[Record]] = {}  # The shared topics, which no trial changes once the first has observed one.


def stored(t: Trial) -> object:
    if t.topic not in _settled:
        _settled[t.topic] = read(t, t.topic)
    return described(r for r in _settled[t.topic] if t.token in r.body)


def retried(t: Trial) -> object:
    return [described(read(t, prefix + t.group)) for prefix in ("%RETRY%", "%DLQ%")]


def bodies(reply: Reply) -> list[str]:
    return sorted(r.body for r in records(reply.body))


def field(name: str) -> Callable[[Reply], object]:
    return lambda reply: reply.fields.get(name)


# Producers.

def send(t: Trial, **changes: object) -> Request:
    return Request(message(t) | changes, t.token.encode())


def short(request: Request) -> Request:
    return Request({SHORT_NAMES[key]: value for key, value in request.fields.items()}, request.body)


def batch(t: Trial) -> Request:
    def entry(tag: str) -> bytes:
        body, text = (t.token + tag).encode(), properties(TAGS=tag).encode()
        rest = struct.pack(">iiii", 0, 0, 3, len(body)) + body + struct.pack(">h", len(text)) + text
        return struct.pack(">i", 4 + len(rest)) + rest

    return short(Request(message(t) | {"batch": True, "properties": properties(WAIT="true")}, entry("a") + entry("b")))


def reply_message(t: Trial) -> Request:
    join(t)
    return Request(message(t, MSG_TYPE="reply", REPLY_TO_CLIENT=t.client_id, CORRELATION_ID=t.token), t.token.encode())


def recall(t: Trial) -> Request:
    sent = t.must("SendMessage", t.token.encode(), **message(t, TIMER_DELIVER_MS=int(time.time() * 1000) + 5000))
    return Request({"producerGroup": t.group, "topic": t.topic, "recallHandle": sent.fields["recallHandle"],
                    "bname": BROKER_NAME})


def end_transaction(t: Trial) -> Request:
    half = message(t, TRAN_MSG="true", PGROUP=t.group) | {"sysFlag": PREPARED}
    sent = t.must("SendMessage", t.token.encode(), **half).fields
    return Request({
        "topic": t.topic, "producerGroup": t.group, "tranStateTableOffset": sent["queueOffset"],
        "commitLogOffset": int(sent["msgId"][-16:], 16), "commitOrRollback": COMMIT, "fromTransactionCheck": False,
        "msgId": t.unique_key, "transactionId": t.unique_key, "bname": BROKER_NAME})


# Members.

def subscription(t: Trial) -> dict[str, object]:
    return {"topic": t.topic, "subString": "a", "tagsSet": ["a"], "codeSet": [ord("a")], "subVersion": BORN_MS,
            "expressionType": "TAG", "classFilterMode": False}


def heartbeat(t: Trial) -> Request:
    consumer = {"groupName": t.group, "consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING",
                "consumeFromWhere": "CONSUME_FROM_FIRST_OFFSET", "subscriptionDataSet": [subscription(t)],
                "unitMode": False}
    return Request({}, {"clientID": t.client_id, "consumerDataSet": [consumer], "heartbeatFingerprint": 0,
                        "producerDataSet": [{"groupName": t.group}], "withoutSub": False})


def join(t: Trial) -> None:
    wait("the answer to a heartbeat", lambda: t.client.call("HeartBeat", heartbeat(t)).ok)
    wait("the membership", lambda: t.ask("GetConsumerConnectionList", consumerGroup=t.group).ok)


def as_member(sample: Callable[[Trial], Request], also_of_master: bool = False) -> Callable[[Trial], Request]:
    """Consumers send their heartbeats to every replica of a route, and the master divides the queues."""
    def joined(t: Trial) -> Request:
        if also_of_master and t.site.is_follower:
            t.must("HeartBeat", heartbeat(t).body)
        join(t)
        return sample(t)

    return joined


def client_ids(reply: Reply) -> list[str]:
    return [member.get("clientId", "") for member in reply.json().get("connectionSet", [])]


def members(t: Trial) -> object:
    return [client_ids(t.ask("GetConsumerConnectionList", consumerGroup=t.group)),
            client_ids(t.ask("GetProducerConnectionList", producerGroup=t.group))]


def membership(t: Trial) -> object:
    """Returns who has joined, and what a pull without a filter of its own then gets."""
    return members(t), bodies(t.client.call("PullMessage", Request(pull(t, 0))))


def locks(t: Trial, client_id: str) -> dict[str, object]:
    return {"clientId": client_id, "consumerGroup": t.group, "onlyThisBroker": False,
            "mqSet": [{"brokerName": BROKER_NAME, "queueId": 0, "topic": t.topic}]}


def unlock(t: Trial) -> Request:
    request = Request({"bname": BROKER_NAME}, locks(t, t.client_id))
    check(granted(t.client.call("LockBatchMQ", request)), f"{t.site.name} has not granted a free lock")
    return request


def granted(reply: Reply) -> int:
    return len(reply.json().get("lockOKMQSet", []))


def is_unlocked(t: Trial) -> object:
    return granted(t.ask("LockBatchMQ", locks(t, "other")))


def assignment(t: Trial) -> Request:
    return Request({}, {"clientId": t.client_id, "consumerGroup": t.group, "topic": t.topic,
                        "messageModel": "CLUSTERING", "strategyName": "AVG"})


def assigned(reply: Reply) -> object:
    return [(a["mode"], a["messageQueue"]["queueId"]) for a in reply.json().get("messageQueueAssignments") or []]


def check_config(t: Trial) -> Request:
    data = subscription(t) | {"expressionType": "SQL92", "subString": "price > 3"}
    return Request({}, {"clientId": t.client_id, "group": t.group, "namespace": "shop", "subscriptionData": data})


# Pulls.

def committed(t: Trial) -> object:
    reply = t.ask("QueryConsumerOffset", **group_queue(t), setZeroIfNotFound=False)
    return reply.fields["offset"] if reply.ok else None


def query_offset(t: Trial) -> Request:
    t.must("UpdateConsumerOffset", **group_queue(t), commitOffset=2)
    return Request(group_queue(t) | {"setZeroIfNotFound": True})


def send_back(t: Trial) -> Request:
    first = read(t, t.topic)[0]
    return Request({"offset": first.log_offset, "group": t.group, "delayLevel": 1, "originTopic": t.topic,
                    "originMsgId": first.properties["UNIQ_KEY"], "unitMode": False, "maxReconsumeTimes": 16,
                    "bname": BROKER_NAME})


def pulled(reply: Reply) -> object:
    return bodies(reply), reply.fields.get("nextBeginOffset")


# Pops.

def poll(t: Trial, **more: object) -> dict[str, object]:
    return {**group_queue(t), "pollTime": 3000, "bornTime": int(time.time() * 1000), "order": False,
            "expType": "TAG", "exp": "*", **more}


def pop(t: Trial, **more: object) -> dict[str, object]:
    return poll(t, maxMsgNums=32, invisibleTime=LONG_LEASE_MS, initMode=0) | more


def prompt_pop(t: Trial, **more: object) -> dict[str, object]:
    """It does not wait. Its time lies ahead, because Apache refuses a pop that a loaded machine has delayed."""
    return pop(t, pollTime=0, bornTime=int(time.time() * 1000) + 60_000, **more)


def popped(reply: Reply) -> object:
    return bodies(reply), reply.fields.get("invisibleTime") if reply.ok else None


def lease(t: Trial, order: bool = False) -> dict[str, str]:
    """Pops the first message."""
    duration = LONG_LEASE_MS if order else LEASE_MS
    return t.must("PopMessage", **prompt_pop(t, maxMsgNums=1, invisibleTime=duration, order=order)).fields


def ack(t: Trial, order: bool = False, **more: object) -> Request:
    receipt = "0 {popTime} {invisibleTime} {reviveQid} 0 {broker} 0 0".format(**lease(t, order), broker=BROKER_NAME)
    return Request({**group_queue(t), "extraInfo": receipt, "offset": 0, **more})


def batch_ack(t: Trial) -> Request:
    got = lease(t)
    return Request({}, {"brokerName": BROKER_NAME, "acks": [{
        "b": "AQ==", "c": t.group, "it": LEASE_MS, "pt": int(got["popTime"]), "q": 0, "r": "0",
        "rq": int(got["reviveQid"]), "so": 0, "t": t.topic}]})


def visible(t: Trial, order: bool = False) -> object:
    return bodies(t.ask("PopMessage", **prompt_pop(t, order=order)))


def subscribe_lite(t: Trial) -> Request:
    return Request({}, {"subscriptionSet": [{
        "action": "COMPLETE_ADD", "clientId": t.client_id, "group": t.group, "topic": t.topic,
        "liteTopicSet": ["chat"], "version": 1, "offsetOption": {"type": "OFFSET", "value": 1}}]})


def lite_poll(t: Trial) -> dict[str, object]:
    return {"clientId": t.client_id, "consumerGroup": t.group, "topic": t.topic, "maxMsgNum": 32, "pollTime": 2000,
            "invisibleTime": LONG_LEASE_MS, "bornTime": int(time.time() * 1000), "attemptId": t.token}


def pop_lite(t: Trial) -> Request:
    check(t.client.call("LiteSubscriptionCtl", subscribe_lite(t)).code in (0, 3), f"{t.site.name} has not subscribed")
    return Request(lite_poll(t))


def plain(fields: Callable[..., dict[str, Any]], **more: object) -> Callable[[Trial], Request]:
    return lambda t: Request(fields(t) | more)


def of_group(t: Trial) -> dict[str, object]:
    return {"consumerGroup": t.group}


RECEIPT = list(variants.of_receipt())
SCENES = [
    Scene("SendMessage", send, field("queueId"), stored),
    Scene("SendMessageV2", lambda t: short(send(t)), field("queueId"), stored),
    Scene("SendMessage", lambda t: send(t, topic=t.group), effect=lambda t: described(read(t, t.group)), case="first"),
    Scene("SendMessage", lambda t: send(t, topic=f"%RETRY%{t.group}", reconsumeTimes=3), effect=retried, case="retry"),
    Scene("SendBatchMessage", batch, field("queueId"), stored, more=list(variants.of_batch())),
    Scene("SendReplyMessage", reply_message, effect=lambda t: t.client.pushed),
    Scene("SendReplyMessageV2", lambda t: short(reply_message(t)), effect=lambda t: t.client.pushed),
    Scene("RecallMessage", recall, effect=stored, seconds=TIMER_SECONDS),
    Scene("EndTransaction", end_transaction, effect=stored),

    Scene("GetRouteInfoByTopic", lambda t: Request({"topic": t.topic}), lambda r: len(r.json().get("queueDatas", []))),
    Scene("HeartBeat", heartbeat, effect=membership, body="HeartbeatData"),
    Scene("UnregisterClient", as_member(lambda t: Request(
        {"clientID": t.client_id, "producerGroup": t.group, "consumerGroup": t.group})), effect=members),
    Scene("GetConsumerListByGroup", as_member(plain(of_group), also_of_master=True), Reply.json),
    Scene("GetConsumerConnectionList", as_member(plain(of_group)), client_ids),
    Scene("GetProducerConnectionList", as_member(lambda t: Request({"producerGroup": t.group})), client_ids),
    Scene("CheckClientConfig", check_config, body="CheckClientRequestBody"),
    Scene("QueryAssignment", as_member(assignment, also_of_master=True), assigned,
          body="QueryAssignmentRequestBody"),
    Scene("LockBatchMQ", lambda t: Request({"bname": BROKER_NAME}, locks(t, t.client_id)), granted, is_unlocked,
          body="LockBatchRequestBody"),
    Scene("UnlockBatchMQ", unlock, effect=is_unlocked, body="UnlockBatchRequestBody"),

    Scene("PullMessage", lambda t: Request(pull(t, HAS_FILTER, subscription="a")), pulled),
    Scene("PullMessage", lambda t: Request(pull(t, COMMITS | HAS_FILTER, subscription="a")), pulled, committed,
          case="commit"),
    Scene("PullMessage", as_member(lambda t: Request(pull(t, SUSPENDS))), pulled, case="member"),
    Scene("LitePullMessage", lambda t: Request(pull(t, HAS_FILTER, subscription="a")), pulled),
    Scene("ConsumerSendMsgBack", send_back, effect=retried, seconds=3),
    Scene("UpdateConsumerOffset", plain(group_queue, commitOffset=2), effect=committed),
    Scene("QueryConsumerOffset", query_offset, field("offset")),
    Scene("GetMaxOffset", plain(queue, committed=True), field("offset"),
          more=list(variants.of_members("frame", variants.FRAME))),
    Scene("GetMinOffset", plain(queue), field("offset")),
    Scene("SearchOffsetByTimestamp", plain(queue, timestamp=3 * BORN_MS, boundaryType="LOWER"), field("offset")),
    Scene("GetEarliestMsgStoreTime", plain(queue), lambda reply: int(reply.fields.get("timestamp", 0)) > 0),
    Scene("QueryMessage", lambda t: Request(
        {"topic": t.topic, "key": "key", "maxNum": 32, "beginTimestamp": 0, "endTimestamp": 3 * BORN_MS}), bodies),
    Scene("ViewMessageByID", lambda t: Request({"topic": t.topic, "offset": read(t, t.topic)[0].log_offset}), bodies),

    Scene("PopMessage", plain(pop, exp="a"), popped),
    Scene("PeekMessage", plain(group_queue, maxMsgNums=32), bodies),
    Scene("Notification", plain(poll), field("hasMsg")),
    Scene("PollingInfo", plain(group_queue), field("pollingNum")),
    Scene("AckMessage", ack, effect=visible, seconds=LEASE_SECONDS, more=RECEIPT),
    Scene("AckMessage", functools.partial(ack, order=True), effect=functools.partial(visible, order=True),
          more=RECEIPT, case="ordered"),
    Scene("BatchAckMessage", batch_ack, effect=visible, seconds=LEASE_SECONDS, body="BatchAckMessageRequestBody"),
    Scene("ChangeMessageInvisibleTime", functools.partial(ack, invisibleTime=LONG_LEASE_MS, suspend=False),
          effect=visible, seconds=LEASE_SECONDS, more=RECEIPT),
    Scene("LiteSubscriptionCtl", subscribe_lite, body="LiteSubscriptionCtlRequestBody", is_lite=True,
          effect=lambda t: bodies(t.client.call("PopLiteMessage", Request(lite_poll(t))))),
    Scene("PopLiteMessage", pop_lite, popped, is_lite=True),
]
# These stand among the requests of clients in the broker's table.
WITHOUT_SCENE = {
    "KeepConsumer": "Only Castor's proxy sends it.",
    "PrepareGroups": "Only Castor's followers send it.",
    "ResumeCheckHalfMessage": "Only tools send it.",
    "GetAllProducerInfo": "It has no fields.",
}
