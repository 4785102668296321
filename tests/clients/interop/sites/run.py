"""The official Java client in zone mode, beside a read-only replica, while the master is killed."""
import os

from tests.clients.interop.masterslave.servers import Load, await_slaves, start_broker
from tests.lib.checks import wait
from tests.lib.clusters import Cluster
from tests.lib.servers import start_all
from tests.lib.suites import Suite, main


def zone_clients(w: Cluster) -> None:
    os.environ.update(ROCKETMQ_ZONE="edge", ROCKETMQ_ZONE_MODE="true")
    load = Load(w)
    start_all(w.namesrv, *w.controllers)
    keys = {"minInSyncZones": 2, "portKeeperMillis": 0, "watchdogTimeoutMillis": 0,
            "controllerHeartBeatTimeoutMills": 10000}
    preferred = start_broker(w, "castor", "a", brokerZone="east", brokerElectionPriority=0,
                             returnToPreferredMaster="true", preferredMasterDelay=0, **keys)
    neighbour = start_broker(w, "castor", "a", brokerZone="east", **keys)
    start_broker(w, "castor", "a", brokerZone="west", **keys)
    reader = start_broker(w, "castor", "a", asyncLearner="true", **keys)  # Its zone comes from the environment.
    await_slaves(preferred, 2)
    load.begin_on(reader)
    load.await_more("a")
    preferred.end()
    await_slaves(neighbour, 1)
    load.await_more("a")
    await_slaves(preferred.start(), 2)
    load.await_more("a")
    load.audit("late")
    wait("pulls served by the read-only replica", lambda: reader.figure("msgGetTotalTodayNow") >= 150)


def run(suite: Suite) -> None:
    with Cluster(suite.directory, brokers=0, controllers=1) as w:
        suite.case("zone_clients", zone_clients, w)


if __name__ == "__main__":
    main(run)
