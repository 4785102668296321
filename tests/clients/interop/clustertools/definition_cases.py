"""Commands that change or show topics, consumer groups, users and rules."""
from tests.clients.interop.clustertools.world import ONLINE, QUEUES, TOPIC, World, names
from tests.lib import frames
from tests.lib.checks import check, expect

ALL_REQUEST_MODES, NO_PERMISSION = 402, 16
LOGICAL = "__syslo__global__"


def updateTopic(w: World) -> None:
    for _ in range(2):
        names(w.all("updateTopic", "-t", "Fifo", "-r", 3, "-w", 3, "-a", "+message.type=FIFO"), w.masters())
    w.await_queues("Fifo", (3, 6))
    w.on_each("the type", lambda b: w.topic(b, "Fifo").get("attributes"), {"message.type": "FIFO"})


def updateTopicList(w: World) -> None:
    topics = [{"topicName": name, "readQueueNums": 5, "writeQueueNums": 5, "perm": 6} for name in ("One", "Two")]
    names(w.all("updateTopicList", "-f", w.write_json("topics.json", topics)), w.masters())
    for name in "One", "Two":
        w.await_queues(name, (5, 6))


def updateTopicPerm(w: World) -> None:
    w.new_topic("Closed")
    names(w.all("updateTopicPerm", "-t", "Closed", "-p", 4), w.masters())
    w.await_queues("Closed", (QUEUES, 4))


def deleteTopic(w: World) -> None:
    w.new_topic("Doomed")
    w.all("deleteTopic", "-t", "Doomed").has("from NameServer success")
    w.await_queues("Doomed", None)
    w.on_each("the topic", lambda b: w.topic(b, "Doomed"), {})


def _leaders(w: World, topic: str) -> dict[str, int]:
    mappings = w.namesrv.call(frames.ROUTE, topic=topic).json().get("topicQueueMappingByBroker", {})
    return {name: len(info["currIdMap"]) for name, info in mappings.items() if info["currIdMap"]}


def updateStaticTopic(w: World) -> None:
    """rocketmq-streams creates its state topic with these two commands."""
    w.all("updateStaticTopic", "-t", "State", "-qn", 8).ok()
    w.all("updateTopic", "-t", "State", "-r", 8, "-w", 8).ok()
    w.await_queues("State", (8, 6))
    expect(_leaders(w, "State"), {"a": 4, "b": 4}, "logical queues")
    for queue in range(8):
        w.send("State", f"{LOGICAL}:{queue}", f"state-{queue}")
    for queue in range(8):
        expect(w.admin("@pull", "reader", "State", queue, 0).lines()[1:], [f"state-{queue}"], "messages")


def remappingStaticTopic(w: World) -> None:
    w.admin("updateStaticTopic", "-b", "a", "-t", "Moved", "-qn", 2).ok()
    w.until("the first mapping", lambda: expect(_leaders(w, "Moved"), {"a": 2}, "logical queues"))
    for queue in range(2):
        w.send("Moved", f"{LOGICAL}:{queue}", f"moved-{queue}")
    w.all("remappingStaticTopic", "-t", "Moved").ok()
    w.until("the second mapping", lambda: expect(_leaders(w, "Moved"), {"a": 1, "b": 1}, "logical queues"))
    for queue in range(2):
        expect(w.admin("@pull", "reader", "Moved", queue, 0).lines()[1:], [f"moved-{queue}"], "messages")


def updateSubGroup(w: World) -> None:
    names(w.all("updateSubGroup", "-g", "patient", "-r", 7), w.masters())
    w.on_each("the retries", lambda b: w.group(b, "patient").get("retryMaxTimes"), 7)


def updateSubGroupList(w: World) -> None:
    groups = [{"groupName": name, "retryMaxTimes": 3} for name in ("one", "two")]
    names(w.all("updateSubGroupList", "-f", w.write_json("groups.json", groups)), w.masters())
    w.on_each("the retries", lambda b: [w.group(b, name).get("retryMaxTimes") for name in ("one", "two")], [3, 3])


def setConsumeMode(w: World) -> None:
    names(w.all("setConsumeMode", "-g", "popper", "-t", TOPIC, "-m", "POP"), w.masters())
    w.on_each("the mode", lambda b: w.ask(b, ALL_REQUEST_MODES).json()["messageRequestModeMap"].get(TOPIC, {})
              .get("popper", {}).get("mode"), "POP")


def deleteSubGroup(w: World) -> None:
    w.all("updateSubGroup", "-g", "doomed").ok()
    w.all("skipAccumulatedMessage", "-g", "doomed", "-t", TOPIC).ok()
    names(w.all("deleteSubGroup", "-g", "doomed", "-r", "true"), w.masters())
    w.on_each("the group", lambda b: w.group(b, "doomed"), {})
    w.on_each("its offsets", lambda b: "doomed" in w.ask(b, frames.GROUPS_OF_TOPIC, topic=TOPIC).json()["groupList"],
              False)
    w.await_queues("%RETRY%doomed", None)


def exportMetadata(w: World) -> None:
    w.all("exportMetadata", "-f", w.admin.directory).has("success")
    data = frames.relaxed_json((w.admin.directory / "metadata.json").read_text())
    expect(data["topicConfigTable"][TOPIC]["writeQueueNums"], 2 * QUEUES, "the queues of both groups")
    check(ONLINE in data["subscriptionGroupTable"], "a consumer group is missing")


def _signs_in(w: World, password: str, want: bool) -> None:
    w.on_each("the user", lambda b: w.ask(b, frames.RUNTIME_INFO, "bob", password).ok, want)


def _may_read(w: World, topics: list[str]) -> None:
    w.on_each("the rules", lambda b: [topic for topic in (TOPIC, "Other") if w.ask(
        b, frames.MIN_OFFSET, "bob", "second", topic=topic, queueId=0).code != NO_PERMISSION], topics)


def createUser(w: World) -> None:
    """The tool repeats this and the following changes at each replica, and stops at the first error."""
    names(w.all("createUser", "-u", "bob", "-p", "first"), w.brokers)
    _signs_in(w, "first", True)
    w.all("createUser", "-u", "bob", "-p", "another").refused(NO_PERMISSION)
    _signs_in(w, "another", False)


def updateUser(w: World) -> None:
    names(w.all("updateUser", "-u", "bob", "-p", "second"), w.brokers)
    _signs_in(w, "second", True)
    _signs_in(w, "first", False)


def getUser(w: World) -> None:
    w.all("getUser", "-u", "bob").match(r"^bob +second +Normal +enable")


def listUser(w: World) -> None:
    expect({line.split()[0] for line in w.all("listUser").lines()} & {"root", "bob"}, {"root", "bob"}, "users")


def createAcl(w: World) -> None:
    _may_read(w, [])
    names(w.all("createAcl", "-s", "User:bob", "-r", f"Topic:{TOPIC}", "-a", "Get", "-d", "Allow"), w.brokers)
    _may_read(w, [TOPIC])


def updateAcl(w: World) -> None:
    names(w.all("updateAcl", "-s", "User:bob", "-r", "Topic:Other", "-a", "Get", "-d", "Allow"), w.brokers)
    _may_read(w, [TOPIC, "Other"])


def getAcl(w: World) -> None:
    w.all("getAcl", "-s", "User:bob").has(f"Topic:{TOPIC}", "Topic:Other")


def listAcl(w: World) -> None:
    w.all("listAcl").has("User:bob", f"Topic:{TOPIC}", "Topic:Other")


def deleteAcl(w: World) -> None:
    names(w.all("deleteAcl", "-s", "User:bob", "-r", f"Topic:{TOPIC}"), w.brokers)
    _may_read(w, ["Other"])
    names(w.all("deleteAcl", "-s", "User:bob"), w.brokers)
    _may_read(w, [])


def deleteUser(w: World) -> None:
    names(w.all("deleteUser", "-u", "bob"), w.brokers)
    _signs_in(w, "second", False)
