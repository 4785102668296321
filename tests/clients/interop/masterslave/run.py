"""Masters and slaves under the official Java client, and migrations from and to Apache RocketMQ.

LONG=1 adds the way back and controller mode. ROCKETMQ_CONF, the conf folder of Apache's distribution,
adds its 2m-* samples.
"""
import os
import signal
import time
from collections.abc import Callable
from pathlib import Path

from tests.clients.interop.masterslave.servers import SEGMENT, Load, await_slaves, create_topic, start_broker
from tests.lib import frames
from tests.lib.checks import check, until, wait
from tests.lib.clusters import Cluster
from tests.lib.servers import Server
from tests.lib.suites import LONG, Suite, main

Keys = dict[str, object]
SLAVE: Keys = {"brokerRole": "SLAVE", "brokerId": 1}
MASTER: Keys = {"brokerRole": "SYNC_MASTER", "brokerId": 0}


def await_segments(master: Server) -> None:
    wait("a second segment", lambda: master.figure("commitLogMaxOffset") > SEGMENT)


def await_copy(slave: Server) -> None:
    wait("a complete copy of the Java master", lambda: slave.status("javaCopyAgeMillis"))


def migrate_classic(w: Cluster) -> None:
    load = Load(w)
    old = start_broker(w, "java", "a", **MASTER)
    load.begin(old)
    await_segments(old)
    new = start_broker(w, "castor", "a", enableJavaReplication="true", **SLAVE)
    await_copy(new)
    new.end()
    await_copy(new.start())
    until("the new key", lambda: old.must(frames.UPDATE_CONFIG, b"inSyncReplicas=2"))
    load.await_more("a")
    old.end()
    new.end(signal.SIGTERM)
    new.start(**MASTER)
    load.await_more("a")
    load.audit("on-castor")


def way_back(w: Cluster) -> None:
    load = Load(w)
    castor = start_broker(w, "castor", "a", enableJavaReplication="true", inSyncReplicas=2, **MASTER)
    apache = start_broker(w, "java", "a", **SLAVE)
    load.begin(castor)
    await_segments(castor)
    load.await_more("a")
    load.audit("on-castor")
    load.ask("pause")
    wait("the metadata on the Java slave", lambda: b'"Load"' in apache.call(frames.ALL_TOPICS).body)
    load.ask("resume")
    load.await_more("a")
    castor.end(signal.SIGTERM)
    load.ask("pause")
    apache.end(signal.SIGTERM)
    apache.start(**MASTER)
    load.ask("resume")
    load.await_more("a")
    load.audit("on-apache")


def migrate_with_controller(w: Cluster) -> None:
    load = Load(w)
    controller = w.controllers[0]
    controller.impl = "java"
    controller.start(mappedFileSize=4 << 20)
    keys: Keys = {"allAckInSyncStateSet": "true", "minInSyncReplicas": 1, "controllerHeartBeatTimeoutMills": 10000}
    old = start_broker(w, "java", "a", **keys)
    load.begin(old)
    await_segments(old)
    keys |= {"enableJavaReplication": "true", "portKeeperMillis": 0, "watchdogTimeoutMillis": 0}
    new = start_broker(w, "castor", "a", **keys)
    await_copy(new)
    spare = start_broker(w, "castor", "a", **keys)
    await_copy(spare)

    def kill_master(*members: Server) -> None:
        """Kills the master if the controller has just these replicas in sync."""
        record = controller.must(frames.SYNC_STATE, ["a"]).json()["replicasInfoTable"]["a"]
        by_address = {member.address: member for member in members}
        check({r["brokerAddress"] for r in record["inSyncReplicas"]} == set(by_address), str(record))
        by_address[record["masterAddress"]].end()

    # The manual kills the master, because electMaster lets a Java master confirm records that its successor lacks.
    until("three replicas in sync", lambda: kill_master(old, new, spare))
    load.await_more("a")
    until("two replicas in sync", lambda: kill_master(new, spare))
    load.await_more("a")
    load.audit("on-castor")


def acting_master(w: Cluster) -> None:
    load = Load(w)
    keys: Keys = {"enableSlaveActingMaster": "true", "enableRemoteEscape": "true", "inSyncReplicas": 2}
    master, slave = start_broker(w, "castor", "a", **MASTER, **keys), start_broker(w, "castor", "a", **SLAVE, **keys)
    await_slaves(master, 1)
    load.begin(master)
    load.await_more("a", 100)
    master.end()
    began = time.monotonic()
    wait("the acting master", lambda: slave.status("brokerActive") == "true")
    print(f"# the slave acts after {time.monotonic() - began:.1f} s")
    load.audit("without-master")
    master.start()
    load.await_more("a")
    load.audit("with-master")


def from_file(w: Cluster, file: Path) -> Server:
    """Starts a broker whose file has only its paths and addresses replaced."""
    broker = w.add_broker()
    del broker.keys["brokerName"]
    text = broker.configure().read_text()
    broker.conf.write_text(f"{file.read_text()}\n{text}")
    return broker.start()


def samples(w: Cluster) -> None:
    folders = sorted(Path(os.environ["ROCKETMQ_CONF"]).glob("2m-*"))
    check(folders, "ROCKETMQ_CONF has no 2m-* folder")
    for folder in folders:
        brokers = {file.stem: from_file(w, file) for file in folder.glob("*.properties")}
        for name, broker in brokers.items():
            if not name.endswith("-s"):
                await_slaves(broker, int(f"{name}-s" in brokers))
                create_topic(w, broker)
        for broker in brokers.values():
            broker.end(signal.SIGTERM)
        print(f"# {folder.name}: {len(brokers)} brokers", flush=True)


def play(case: Callable[[Cluster], None], directory: Path) -> None:
    with Cluster(directory, brokers=0, controllers=int(case is migrate_with_controller)) as w:
        w.namesrv.start(supportActingMaster="true")
        case(w)


def run(suite: Suite) -> None:
    cases = [migrate_classic, acting_master, *([way_back, migrate_with_controller] if LONG else [])]
    for case in suite.select(cases + [samples] * ("ROCKETMQ_CONF" in os.environ)):
        suite.case(case.__name__, play, case, suite.directory / case.__name__)


if __name__ == "__main__":
    main(run)
