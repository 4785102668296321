"""Brokers of either implementation, and the official client's load on them."""
import collections
import re
from pathlib import Path

from tests.lib import builds, frames
from tests.lib.checks import until, wait
from tests.lib.clusters import SHORT_SPIN, Cluster
from tests.lib.drivers import Driver
from tests.lib.servers import Server

TOPIC = "Load"
SEGMENT = 1 << 20
TEST_KEYS = {
    "mappedFileSizeCommitLog": SEGMENT, "maxHashSlotNum": 1000, "maxIndexNum": 100000,
    "messageDelayLevel": " ".join(["2s"] * 18), "transactionTimeOut": 2000, "transactionCheckInterval": 1000,
    "waitTimeMillsInSendQueue": 5000, "osPageCacheBusyTimeOutMills": 5000, **SHORT_SPIN,
}


def start_broker(w: Cluster, impl: str, name: str, **keys: object) -> Server:
    return w.add_broker(impl, {**TEST_KEYS, "brokerName": name, **keys}).start()


def await_slaves(master: Server, count: int) -> None:
    wait(f"{count} slaves", lambda: master.call(frames.HA_STATUS).json().get("inSyncSlaveNums") == count)


def create_topic(w: Cluster, broker: Server) -> None:
    wait("the registration", lambda: broker.address.encode() in w.namesrv.call(frames.CLUSTER_INFO).body)
    until("the topic", lambda: broker.create_topic(TOPIC, 2))
    mode = {"topic": TOPIC, "consumerGroup": "pop", "mode": "POP", "popShareQueueNum": 0}
    until("the request mode", lambda: broker.must(frames.SET_REQUEST_MODE, mode))


class Load:
    """Runs Load.java with a pulling and a popping consumer."""

    def __init__(self, w: Cluster) -> None:
        command = builds.java(w.directory / "load", "Load", Path(__file__).with_name("Load.java"), heap="384m")
        command.insert(1, "-Drocketmq.client.rebalance.waitInterval=1000")
        self.world, self.driver = w, w.enter_context(Driver(w.directory / "load", *command, w.namesrv.address))

    def begin(self, master: Server) -> None:
        """Starts the load on the master's group and on a second one."""
        second = self.world.add_broker("castor", {**TEST_KEYS, "brokerName": "b", "enableControllerMode": "false"})
        second.keys.pop("controllerAddr", None)
        create_topic(self.world, second.start())
        self.begin_on(master)

    def begin_on(self, broker: Server) -> None:
        create_topic(self.world, broker)
        for command in "consume pull", "consume pop", "resume":
            self.ask(command)

    def ask(self, command: str = "") -> collections.Counter[str]:
        counts = re.findall(r"([\w-]+)=(\d+)", self.driver(*command.split()))
        return collections.Counter({name: int(n) for name, n in counts})

    def await_more(self, name: str, count: int = 50) -> None:
        """Waits for further acknowledgements by a broker name, or for a send status."""
        target = self.ask()[name] + count
        wait(f"{count} more of {name}", lambda: self.ask()[name] >= target)

    def audit(self, new_group: str) -> None:
        """Checks that every consumer, a new one too, receives all acknowledged messages."""
        self.ask("pause")
        self.ask(f"consume {new_group}")
        try:
            wait("all messages", lambda: not any(name.startswith("missing") for name in self.ask()), 60)
        finally:
            print(f"# {new_group}: {dict(self.ask('resume'))}", flush=True)
