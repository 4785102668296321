"""The controller suite: three controllers elect among two Java brokers. The contract with its caller is in ../run.

The controllers are Castor's, or with --peer the Java ones; name server, brokers, clients and mqadmin are the official ones.
Cases run in their order: they tell one story.
"""
import signal
import time
from collections.abc import Callable

from tests.lib.checks import check, expect, until, wait
from tests.lib.clusters import BROKER_NAME, CLUSTER_NAME, CONTROLLER_KEYS, REPLICA_KEYS, SHORT_SPIN, Cluster
from tests.lib.mqadmin import MQAdmin
from tests.lib.servers import Server, start_all
from tests.lib.suites import Suite, main

TOPIC = "ControllerTopic"
CASES: list[Callable[["World"], None]] = []
case = CASES.append


class World:
    def __init__(self, quorum: Cluster) -> None:
        self.quorum = quorum
        # Clients of Apache's brokers learn of a new master only by polling.
        self.admin = MQAdmin(quorum, "-DclientIntervalMs=1000", "-Drocketmq.client.rebalance.waitInterval=1000")
        self.sent: set[str] = set()

    def leader(self) -> Server:
        return wait("a controller to lead", self.quorum.leader, 20)

    def send(self, text: str, seconds: int = 60) -> None:
        """Sends until it is acknowledged, as long as clients may take to find a new master."""
        until("an acknowledgement", lambda: self.admin("@send", "P", TOPIC, 0, "tag", text, text).ok(), seconds, 0.5)
        self.sent.add(text)

    def all_arrived(self) -> bool:
        return self.sent <= set(self.admin("@consumed", "C").lines())

    def await_successor(self, what: str, find: Callable[[], Server | None], old: Server, seconds: int) -> None:
        began = time.monotonic()
        wait(f"another {what}", lambda: find() not in (None, old), seconds)
        print(f"# another {what} after {time.monotonic() - began:.1f} s", flush=True)


@case
def metadata(w: World) -> None:
    for controller in w.quorum.controllers:
        result = w.admin("getControllerMetaData", "-a", controller.address)
        result.has("#ControllerGroup\tgroup1", f"#ControllerLeaderAddress\t{w.leader().address}")
        for other in w.quorum.controllers:
            result.has(f"#Peer:\tn{other.name[-1]}:{other.address}")


@case
def configuration(w: World) -> None:
    leader = w.leader().address
    w.admin("getControllerConfig", "-a", leader).has("controllerDLegerGroup", "enableElectUncleanMaster")
    for value in ("true", "false"):
        w.admin("updateControllerConfig", "-a", leader, "-k", "enableElectUncleanMaster", "-v", value).has("update controller config success")
        expect(w.admin("getControllerConfig", "-a", leader).pairs("=")["enableElectUncleanMaster"], value, "the changed value")
    w.admin("updateControllerConfig", "-a", leader, "-k", "configStorePath", "-v", "x").refused(16)
    if w.quorum.impl == "castor":  # Java's controllers cannot change their membership.
        peers = w.admin("getControllerConfig", "-a", leader).pairs("=")["controllerDLegerPeers"]
        for controller in w.quorum.controllers:
            w.admin("updateControllerConfig", "-a", controller.address, "-k", "controllerDLegerPeers",
                    "-v", peers).has("update controller config success")


@case
def a_master_is_elected_and_the_other_joins(w: World) -> None:
    w.quorum.await_in_sync(w.quorum.brokers)
    result = w.admin("getSyncStateSet", "-a", w.leader().address, "-b", BROKER_NAME)
    result.has(f"#MasterAddr\t{w.quorum.master().address}", "#MasterEpoch\t1", "#SyncStateSetNums\t2", "alive=true")
    expect(len([line for line in result.lines() if line.startswith("InSyncReplica")]), 2, "replicas in sync")
    w.admin("getSyncStateSet", "-a", w.leader().address, "-c", CLUSTER_NAME).has(f"#brokerName\t{BROKER_NAME}")


@case
def messages_pass(w: World) -> None:
    w.admin("updateTopic", "-c", CLUSTER_NAME, "-t", TOPIC, "-r", 1, "-w", 1).ok()
    w.admin("@producer", "P", "").ok()
    w.admin("@consumer", "C", TOPIC, "*").ok()
    for i in range(20):
        w.send(f"first-{i}")
    wait("the messages at the consumer", w.all_arrived, 60)


@case
def an_operator_names_the_master(w: World) -> None:
    target = w.quorum.followers()[0]
    result = w.admin("electMaster", "-a", w.leader().address, "-b", w.quorum.id_of(target), "-bn", BROKER_NAME,
                     "-c", CLUSTER_NAME)
    if w.quorum.impl == "castor":  # the tool cannot read what Java's controller answers
        result.has(f"#BrokerMasterAddr\t{target.address}", "#Broker\t2\t")
    wait(f"{target.name} to be master", lambda: w.quorum.elected() is target, 10)
    w.admin("electMaster", "-a", w.leader().address, "-b", 9, "-bn", BROKER_NAME, "-c", CLUSTER_NAME).refused(2012)
    w.quorum.await_in_sync(w.quorum.brokers)
    w.send("after-election")


@case
def a_killed_master_is_replaced(w: World) -> None:
    old = w.quorum.master()
    epoch = w.quorum.state()["masterEpoch"]
    old.end()
    w.await_successor("master", w.quorum.elected, old, 15)
    expect(w.quorum.state()["masterEpoch"], epoch + 1, "master epoch")
    for i in range(5):
        w.send(f"after-kill-{i}")
    old.start()
    w.quorum.await_in_sync(w.quorum.brokers)
    check(w.quorum.master() != old, "the killed broker took mastership back")
    wait("all acknowledged messages at the consumer", w.all_arrived, 90)


@case
def a_hung_master_is_replaced(w: World) -> None:
    """Its connections stay open and nothing comes over them."""
    old = w.quorum.master()
    old.send_signal(signal.SIGSTOP)
    w.await_successor("master", w.quorum.elected, old, 20)
    w.send("after-hang", 120)
    old.send_signal(signal.SIGCONT)
    w.quorum.await_in_sync(w.quorum.brokers)
    check(w.quorum.master() != old, "the master that hung took mastership back")
    wait("all acknowledged messages at the consumer", w.all_arrived, 90)


@case
def the_leading_controller_is_killed(w: World) -> None:
    before = w.quorum.state()
    old = w.leader()
    old.end()
    w.await_successor("leader", w.quorum.leader, old, 20)
    keys = "masterBrokerId", "masterEpoch", "syncStateSetEpoch"
    wait("the same state", lambda: {k: w.quorum.state().get(k) for k in keys} == {k: before[k] for k in keys}, 15)
    w.send("after-controller-kill")
    old.start()
    wait("the killed controller to know the leader", lambda: w.quorum.leader() is not None, 20)
    time.sleep(5)  # nobody may lose his office because a controller came back
    expect({k: w.quorum.state().get(k) for k in keys}, {k: before[k] for k in keys},
           "state after the return of a controller")


@case
def a_leader_that_is_stopped_hands_over(w: World) -> None:
    old = w.leader()
    code = old.end(signal.SIGTERM, 20)
    if w.quorum.impl == "castor":
        expect(code, 0, "exit code")
        check(w.quorum.leader() not in (None, old), "leadership was not handed over before the end")
    wait("another leader", lambda: w.quorum.leader() not in (None, old), 20)
    old.start()


@case
def broker_data_is_cleaned(w: World) -> None:
    leader, slave = w.leader().address, w.quorum.followers()[0]
    number = w.quorum.id_of(slave)
    clean = ["cleanBrokerMetadata", "-a", leader, "-c", CLUSTER_NAME, "-bn"]
    w.admin(*clean, BROKER_NAME, "-b", number).refused(2009)
    w.admin(*clean, "no-such-broker").refused(2009)
    slave.end()
    wait("the slave to be taken for dead", lambda: any(not r["alive"] for r in w.quorum.members()), 30)
    w.admin(*clean, BROKER_NAME, "-b", number).ok()
    known = [r["brokerId"] for r in w.quorum.members()]
    check(known and number not in known, f"replica {number} is still known: {known}")
    w.send("after-clean")


def run(suite: Suite) -> None:
    # On a busy machine Apache's broker can be silent for over 3 s after its first election.
    keys = {**REPLICA_KEYS, **SHORT_SPIN, "controllerHeartBeatTimeoutMills": 10000}
    with Cluster(suite.directory, "java", keys, 2, 3, CONTROLLER_KEYS) as quorum:
        quorum.impl = suite.impl
        for controller in quorum.controllers:
            controller.impl = suite.impl
        start_all(quorum.namesrv, *quorum.controllers)
        start_all(*quorum.brokers)
        suite.story(suite.select(CASES), World(quorum))


if __name__ == "__main__":
    main(run)
