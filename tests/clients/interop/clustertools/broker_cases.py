"""Commands that look at brokers, or change their settings and roles."""
import re

from tests.clients.interop.clustertools.world import ONLINE, PER_QUEUE, TOPIC, World, names
from tests.lib import frames
from tests.lib.checks import check, expect
from tests.lib.servers import Server

COLD_READS = 2003


def clusterList(w: World) -> None:
    rows = w.all("clusterList").table("#Cluster Name")
    expect({row["Addr"]: (row["Broker Name"], row["BID"] == "0") for row in rows},
           {b.address: (b.keys["brokerName"], b in w.masters()) for b in w.brokers}, "replicas")


def brokerStatus(w: World) -> None:
    shown = re.findall(r"^(\S+) +commitLogMaxOffset *: [1-9]", w.all("brokerStatus").ok().out, re.MULTILINE)
    expect(sorted(shown), sorted(b.address for b in w.brokers), "replicas")


def haStatus(w: World) -> None:
    result = w.all("haStatus")
    names(result, w.masters())
    expect(re.findall(r"^#InSyncSlaveNum\t(\d+)$", result.out, re.MULTILINE), ["2", "2"], "replicas in sync")


def getSyncStateSet(w: World) -> None:
    result = w.all("getSyncStateSet", "-a", w.controller_addresses())
    names(result, w.brokers)
    expect(re.findall(r"^#SyncStateSetNums\t(\d+)$", result.out, re.MULTILINE), ["3", "3"], "replicas in sync")


def getBrokerEpoch(w: World) -> None:
    result = w.all("getBrokerEpoch")
    names(result, w.brokers)
    check(result.out.count("#Epoch: ") >= len(w.brokers), f"epochs in {result.out}")


def getBrokerConfig(w: World) -> None:
    ports = re.findall(r"^listenPort +=  (\d+)$", w.all("getBrokerConfig").ok().out, re.MULTILINE)
    expect(sorted(map(int, ports)), sorted(b.port for b in w.brokers), "replicas")


def updateBrokerConfig(w: World) -> None:
    names(w.all("updateBrokerConfig", "-k", "fileReservedTime", "-v", 100), w.masters())
    expect([w.setting(master, "fileReservedTime") for master in w.masters()], ["100", "100"], "the masters")
    names(w.all("updateBrokerConfig", "-k", "fileReservedTime", "-v", 200, "-a", "true"), w.brokers)
    w.on_each("the setting", lambda b: w.setting(b, "fileReservedTime"), "200")


def setCommitLogReadAheadMode(w: World) -> None:
    for mode, want in (1, "false"), (0, "true"):
        names(w.all("setCommitLogReadAheadMode", "-m", mode), w.brokers)
        w.on_each("the setting", lambda b: w.setting(b, "dataReadAheadEnable"), want)


def _cold_limit(w: World, broker: Server) -> object:
    return w.ask(broker, COLD_READS).json()["configTable"].get(ONLINE)


def updateColdDataFlowCtrGroupConfig(w: World) -> None:
    w.all("updateColdDataFlowCtrGroupConfig", "-g", ONLINE, "-v", 54321).has("success")
    w.on_each("the limit", lambda b: _cold_limit(w, b), 54321)


def getColdDataFlowCtrInfo(w: World) -> None:
    expect(w.all("getColdDataFlowCtrInfo").ok().out.count("54321"), len(w.brokers), "replicas with the limit")


def removeColdDataFlowCtrGroupConfig(w: World) -> None:
    w.all("removeColdDataFlowCtrGroupConfig", "-g", ONLINE).has("success")
    w.on_each("the limit", lambda b: _cold_limit(w, b), None)


def exportConfigs(w: World) -> None:
    w.all("exportConfigs", "-f", w.admin.directory).has("success")
    data = frames.relaxed_json((w.admin.directory / "configs.json").read_text())
    expect(data["clusterScale"], {"namesrvSize": 1, "masterBrokerSize": 2, "slaveBrokerSize": 4}, "servers")
    expect(sorted(data["brokerConfigs"]), list(w.NAMES), "groups")


def exportMetrics(w: World) -> None:
    w.all("exportMetrics", "-f", w.admin.directory).has("success")
    data = frames.relaxed_json((w.admin.directory / "metrics.json").read_text())
    expect(sorted(data["evaluateReport"]), list(w.NAMES), "groups")
    for name, report in data["evaluateReport"].items():
        check("JAVA%V5_5_1" in report["runtimeVersion"]["clientInfo"], f"the clients of {name} in {report}")


def getBrokerLiteInfo(w: World) -> None:
    w.new_topic("Parent", "-a", "+message.type=LITE")
    expect(w.all("getBrokerLiteInfo", "-d").ok().out.count("Parent"), len(w.NAMES), "groups with the parent topic")


def _nothing_is_lost(w: World) -> None:
    w.on_each("the messages", lambda b: [w.ask(b, code, topic=TOPIC, queueId=0).fields.get("offset")
                                         for code in (frames.MIN_OFFSET, frames.MAX_OFFSET)], ["0", str(PER_QUEUE)])


def cleanExpiredCQ_and_deleteExpiredCommitLog_and_cleanUnusedTopic(w: World) -> None:
    """Nothing is old enough to go."""
    for command in "cleanExpiredCQ", "deleteExpiredCommitLog", "cleanUnusedTopic":
        w.all(command).match("^success")
    _nothing_is_lost(w)


def exportPopRecord_and_rocksDBConfigToJson_and_checkRocksdbCqWriteProgress(w: World) -> None:
    """These concern RocksDB, and do what they do on Apache's broker without it."""
    names(w.all("exportPopRecord", "-d", "false"), w.brokers)
    w.all("rocksDBConfigToJson", "-t", "topics").has("done")
    w.all("checkRocksdbCqWriteProgress", "-t", TOPIC).has(*(f"{name} check" for name in w.NAMES))
    _nothing_is_lost(w)


def switchTimerEngine(w: World) -> None:
    """There is one engine."""
    w.all("switchTimerEngine", "-e", "F").has("success")
    w.all("switchTimerEngine", "-e", "R").refused(29)


def _id_of(w: World, broker: Server) -> object:
    record = w.record(str(broker.keys["brokerName"]))
    replicas = record["inSyncReplicas"] + record["notInSyncReplicas"]
    return next((r["brokerId"] for r in replicas if r["brokerAddress"] == broker.address), None)


def electMaster(w: World) -> None:
    other, new = w.master_of("a"), next(b for b in w.replicas("b") if b is not w.master_of("b"))
    w.all("electMaster", "-a", w.controller_addresses(), "-bn", "b", "-b", _id_of(w, new)).has(new.address)
    w.until("the route", lambda: expect(w.routed("b").get("0"), new.address, "the master"))
    expect(w.master_of("a").name, other.name, "the master of the other group")
    _nothing_is_lost(w)


def cleanBrokerMetadata(w: World) -> None:
    gone = next(b for b in w.replicas("b") if b is not w.master_of("b"))
    number = _id_of(w, gone)
    gone.terminate()
    w.until("the removal", lambda: w.all(
        "cleanBrokerMetadata", "-a", w.controller_addresses(), "-bn", "b", "-b", number).has("success"))
    expect([b.name for b in w.brokers if _id_of(w, b) is None], [gone.name], "replicas that the controller lacks")
