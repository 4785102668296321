"""A name server, controllers and brokers as real processes.

    with single(directory).start() as cluster:
        cluster.create_topic("Orders", 4)
"""

import contextlib
import signal
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Self

from tests.lib import frames
from tests.lib.checks import until, wait
from tests.lib.frames import Fields
from tests.lib.servers import LOOPBACK, Server, start_all

BROKER_NAME, CLUSTER_NAME = "broker-a", "DefaultCluster"
SWITCH_SECONDS = 30

# A thread of Apache's broker spins through the first of these intervals, by default for 10 s.
SHORT_SPIN: Fields = {"transactionMetricFlushInterval": 500}
# It also spends a fifth of a core on saving its timers, which is of use only if they must survive a kill.
UNSAVED_TIMERS: Fields = {"timerFlushIntervalMs": 60_000}
# What else fills the disk of this machine is no reason to delete or refuse messages.
ANY_DISK: Fields = {"diskMaxUsedSpaceRatio": 100, "diskSpaceCleanForciblyRatio": 100, "diskSpaceWarningLevelRatio": 100}
TOLERANT: Fields = {**ANY_DISK, "waitTimeMillsInSendQueue": 5000}  # Nor is a loaded machine.
FEATURES: Fields = {
    "autoCreateTopicEnable": "true", "enablePropertyFilter": "true", "mappedFileSizeCommitLog": 64 << 20,
    # Sixteen retries take seconds. Levels 1 to 3 and the last one differ, so a test can tell which was taken.
    "messageDelayLevel": " ".join(["1s", "2s", "3s", *["1s"] * 14, "2s"]),
}
SMALL_SEGMENTS: Fields = {"mappedFileSizeCommitLog": 16 << 20}  # The default takes 1 GiB of disk per broker.
# With these two, Apache's brokers and controllers form a group and notice a loss within seconds.
REPLICA_KEYS: Fields = {
    **TOLERANT, **SMALL_SEGMENTS, "brokerId": -1, "allAckInSyncStateSet": "true",
    "timerWheelEnable": "false", "controllerHeartBeatTimeoutMills": 3000, "registerNameServerPeriod": 10000,
}
CONTROLLER_KEYS: Fields = {
    "mappedFileSize": 4 << 20, "scanNotActiveBrokerInterval": 1000, "scanInactiveMasterInterval": 1000}


class Cluster(contextlib.ExitStack):
    """Owns its servers and whatever else is entered into it. keys are for every broker.

    With enableDLegerCommitLog, the brokers listen on the ports of the controllers, which are not started.
    """

    def __init__(self, directory: Path, impl: str = "castor", keys: Fields = {}, brokers: int = 1,
                 controllers: int = 0, controller_keys: Fields = {}, ip: str = LOOPBACK) -> None:
        super().__init__()
        self.directory, self.impl, self.keys, self.ip = directory.absolute(), impl, keys, ip
        # A protected cluster has a super user with its password, and variables for clients and for Castor's tools.
        self.super_user: tuple[str, str] | None = None
        self.client_env: dict[str, str] = {}
        self.tool_env: dict[str, str] = {}
        self.dledger = keys.get("enableDLegerCommitLog") == "true"
        self.namesrv = self.add("namesrv", "namesrv", {})
        self.controllers = [self.add(f"controller{i}", "controller", controller_keys) for i in range(controllers)]
        self.peers = ";".join(f"n{i}-{c.address}" for i, c in enumerate(self.controllers))
        for i, controller in enumerate(self.controllers):
            controller.keys |= {"controllerDLegerGroup": "group1", "controllerDLegerPeers": self.peers,
                                "controllerDLegerSelfId": f"n{i}", "controllerStorePath": controller.store}
        self.brokers: list[Server] = []
        for _ in range(brokers):
            self.add_broker()

    def add(self, name: str, kind: str, keys: Fields, impl: str = "", ip: str = "") -> Server:
        """Returns a new server, which is not started."""
        return self.enter_context(Server(self.directory / name, kind, impl or self.impl, keys, ip or self.ip))

    def add_broker(self, impl: str = "", keys: Fields = {}, ip: str = "") -> Server:
        number = len(self.brokers)
        broker = self.add(f"broker{number}", "broker", {}, impl, ip)
        broker.keys |= {**ANY_DISK, "brokerName": BROKER_NAME, "brokerIP1": broker.ip, "brokerIP2": broker.ip,
                        "haListenPort": broker.port + 1, "namesrvAddr": self.namesrv.address,
                        "storePathRootDir": broker.store}
        if self.dledger:
            broker.keys |= {"dLegerGroup": BROKER_NAME, "dLegerPeers": self.peers, "dLegerSelfId": f"n{number}"}
        elif self.controllers:
            broker.keys |= {"enableControllerMode": "true", "controllerAddr": self.controller_addresses()}
        broker.keys |= {**self.keys, **keys}
        self.brokers.append(broker)
        return broker

    def add_proxy(self, keys: Fields, impl: str = "", name: str = "proxy") -> Server:
        """The proxy serves gRPC on its port, and remoting on the next."""
        return self.add(name, "proxy", {"namesrvAddr": self.namesrv.address, **keys}, impl)

    def controller_addresses(self) -> str:
        return ";".join(controller.address for controller in self.controllers)

    @property
    def broker(self) -> Server:
        """The first broker, which is usually the only one."""
        return self.brokers[0]

    def start(self) -> Self:
        """Starts the servers and waits until they serve. If that fails, it ends them."""
        try:
            self.heal()
        except BaseException as error:
            self.__exit__(type(error), error, None)
            raise
        return self

    def heal(self) -> None:
        """Resumes or starts every server, and waits until all brokers are in sync and routed."""
        for servers in [self.namesrv, *([] if self.dledger else self.controllers)], self.brokers:
            for server in servers:
                if server.running:
                    server.send_signal(signal.SIGCONT)
            start_all(*(server for server in servers if not server.running))
        if self.controllers and not (self.dledger and self.impl == "java"):
            self.await_in_sync(self.brokers)
        if not self.controllers or self.dledger:
            addresses = {broker.address for broker in self.brokers}
            wait("the registration", lambda: "0" in (route := self.routed()) and set(route.values()) == addresses)
        elif "groupAddress" not in self.keys:
            wait("the route of all brokers", lambda: self.routed() == self.wanted_route())

    def stop(self) -> None:
        """Ends the brokers and the name server. Castor's must end well. Java's take 17 s to, and are killed."""
        for server in *self.brokers, self.namesrv:
            if server.running and server.impl == "castor":
                server.terminate(30)
            elif server.running and (code := server.end()) != -signal.SIGKILL:
                raise RuntimeError(f"{server.name} had ended with {code}")

    def restart(self) -> None:
        """Kills the only broker and starts it again."""
        self.broker.end()
        self.heal()

    def pass_to(self, impl: str) -> None:
        """Stops a single cluster, and starts the other implementation on its store."""
        self.stop()
        if self.broker.impl == "castor":
            self.broker.export()
        self.impl = self.namesrv.impl = self.broker.impl = impl
        self.heal()

    def create_topic(self, topic: str, queues: int, attributes: str = "", entry: Server | None = None) -> str:
        """Creates a topic at the entry, by default that of clients, and waits for its route."""
        broker = entry or self.entry()
        until(f"the creation of {topic}", lambda: broker.create_topic(topic, queues, attributes))
        return self.await_route(topic)

    def await_route(self, topic: str, master: Server | None = None) -> str:
        """Waits until a topic has a route, which names the master if one is given."""
        def routed() -> bool:
            groups = self.namesrv.call(frames.ROUTE, topic=topic).json().get("brokerDatas", [])
            return any(not master or group["brokerAddrs"].get("0") == master.address for group in groups)

        wait(f"the route of {topic}", routed)
        return topic

    def routed(self, name: str = BROKER_NAME) -> dict[str, str]:
        """Returns the name server's addresses of a group, by broker id."""
        table = self.namesrv.call(frames.CLUSTER_INFO).json().get("brokerAddrTable", {})
        return dict(table.get(name, {}).get("brokerAddrs", {}))

    def wanted_route(self) -> dict[str, str]:
        master = self.state().get("masterBrokerId")
        return {str(0 if r["brokerId"] == master else r["brokerId"]): r["brokerAddress"] for r in self.members()}

    def leader(self) -> Server | None:
        """Returns the running controller that one of them calls leader."""
        running = {controller.address: controller for controller in self.controllers if controller.running}
        named = (c.call(frames.CONTROLLER_METADATA).fields.get("controllerLeaderAddress") for c in running.values())
        return next((running[address] for address in named if address in running), None)

    def state(self) -> dict[str, Any]:
        """Returns the controllers' record of the group, which is empty while they have no leader."""
        for controller in self.controllers:
            if answer := controller.call(frames.SYNC_STATE, [BROKER_NAME]).json():
                return dict(answer.get("replicasInfoTable", {}).get(BROKER_NAME, {}))
        return {}

    def members(self) -> list[dict[str, Any]]:
        state = self.state()
        return [*state.get("inSyncReplicas", []), *state.get("notInSyncReplicas", [])]

    def id_of(self, broker: Server) -> int:
        """Returns a broker's id. One that has lost its disk also has a former id, which is dead."""
        known = [r for r in self.members() if r["brokerAddress"] == broker.address]
        return int(max(known, key=lambda r: r["alive"])["brokerId"])

    def elected(self) -> Server | None:
        """Returns the master, if there is one now."""
        address = self.state().get("masterAddress") if self.controllers else self.broker.address
        return next((broker for broker in self.brokers if broker.address == address), None)

    def master(self) -> Server:
        return wait("a master", self.elected)

    def entry(self) -> Server:
        """Returns the broker's address that the routes give to clients."""
        return self.master()

    def followers(self) -> list[Server]:
        master = self.master()
        return [broker for broker in self.brokers if broker is not master]

    def in_sync(self) -> list[Server]:
        """Returns the live members of the SyncStateSet."""
        addresses = {r["brokerAddress"] for r in self.state().get("inSyncReplicas", []) if r["alive"]}
        return [broker for broker in self.brokers if broker.address in addresses]

    def await_in_sync(self, brokers: Sequence[Server]) -> None:
        wait(f"the SyncStateSet {[b.name for b in brokers]}", lambda: set(self.in_sync()) == set(brokers))

    def successor(self, old: Server, seconds: float = SWITCH_SECONDS) -> Server:
        """Waits until another broker is master, and returns it."""
        return wait("another master", lambda: new if (new := self.elected()) is not old else None, seconds)

    def kill_master(self) -> Server:
        """This and the next two return the new master once the name server knows it."""
        return self._replace_master(lambda old: old.end())

    def stop_master(self) -> Server:
        return self._replace_master(lambda old: old.send_signal(signal.SIGSTOP))

    def hand_over(self, to: Server | None = None) -> Server:
        def elect(old: Server) -> None:
            other = to or next(broker for broker in self.in_sync() if broker is not old)
            wait("a leader", self.leader).must(frames.ELECT_MASTER, clusterName=CLUSTER_NAME, brokerName=BROKER_NAME,
                                               brokerId=self.id_of(other), designateElect="true", invokeTime=0)

        return self._replace_master(elect)

    def _replace_master(self, fault: Callable[[Server], object]) -> Server:
        old = self.master()
        fault(old)
        new = self.successor(old)
        wait("the route of the new master", lambda: self.routed().get("0") == new.address, SWITCH_SECONDS)
        return new


class TwoGroups(Cluster):
    """One controller, and two groups of three replicas of Castor. The first replica of each begins as its master."""

    NAMES, REPLICAS = ("a", "b"), 3

    def __init__(self, directory: Path, keys: Fields = {}) -> None:
        keys = {**TOLERANT, **SMALL_SEGMENTS, "controllerHeartBeatTimeoutMills": 10000, **keys}
        super().__init__(directory, keys=keys, brokers=0, controllers=1)
        for name in self.NAMES * self.REPLICAS:
            self.add_broker(keys={"brokerName": name})

    def heal(self) -> None:
        for servers in [self.namesrv, *self.controllers], self.brokers[:len(self.NAMES)]:
            start_all(*(server for server in servers if not server.running))
        wait("the first replicas", lambda: all(self.record(name).get("masterAddress") for name in self.NAMES))
        start_all(*(broker for broker in self.brokers if not broker.running))
        wait("all replicas", lambda: all(
            len(self.record(name).get("inSyncReplicas", [])) == len(self.routed(name)) == self.REPLICAS
            for name in self.NAMES))

    def record(self, name: str) -> dict[str, Any]:
        """Returns the controller's record of a group."""
        table = self.controllers[0].call(frames.SYNC_STATE, [name]).json().get("replicasInfoTable", {})
        return dict(table.get(name, {}))

    def replicas(self, name: str) -> list[Server]:
        return [broker for broker in self.brokers if broker.keys["brokerName"] == name]

    def master_of(self, name: str) -> Server:
        return wait(f"a master of {name}", lambda: next(
            (b for b in self.brokers if b.address == self.record(name).get("masterAddress") and b.running), None))


def single(directory: Path, impl: str = "castor", keys: Fields = {}) -> Cluster:
    """Returns one broker with short delays. Unless its `with` block fails, the servers must stop cleanly."""
    cluster = Cluster(directory, impl, {**TOLERANT, **FEATURES, "traceTopicEnable": "true", **keys})
    cluster.push(lambda error, *_: None if error else cluster.stop())
    return cluster


def group(directory: Path, impl: str = "castor", keys: Fields = {}) -> Cluster:
    """Returns three controllers and three replicas with short delays, all of which confirm each message."""
    keys = {**REPLICA_KEYS, **FEATURES, "minInSyncReplicas": 2, "inSyncReplicas": 2, **keys}
    return Cluster(directory, impl, keys, 3, 3, CONTROLLER_KEYS)


def default_group(directory: Path, keys: Fields = {}) -> Cluster:
    """Returns three controllers and three replicas of Castor with default settings, but for their segments."""
    return Cluster(directory, "castor", {**SMALL_SEGMENTS, **keys}, 3, 3)
