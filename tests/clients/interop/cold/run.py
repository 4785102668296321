"""The cold suite: cold storage and cold-read flow control with the official Java client and mqadmin.

The contract with the caller is in ../run. The cases run concurrently, each with its own brokers and
bucket. They share one SeaweedFS process, so `weed` must be on PATH.
"""

import shutil
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.clients.interop.cold.bucket import SeaweedFS
from tests.clients.interop.cold.fixture import CLUSTER, SYSTEM_BUSY, TOPIC, Case, local_segments, log_of, status
from tests.lib import REPOSITORY
from tests.lib.checks import check, eventually, expect, wait
from tests.lib.clusters import BROKER_NAME
from tests.lib.processes import output
from tests.lib.servers import LOOPBACK, Server
from tests.lib.suites import Suite, main


def conformance(case: Case) -> None:
    """The Go tests of an object store pass on a real S3 server."""
    case.weed.create_bucket("cold")
    endpoint = f"http://{LOOPBACK}:{case.weed.ports['s3']}"
    env = {"CASTOR_TEST_S3_ENDPOINT": endpoint, "CASTOR_TEST_S3_SECRET": case.weed.secret}
    command = ["go", "test", "-count=1", "-v", "-run=TestS3Server", "./store/cold/objstore"]
    printed = output(*command, cwd=REPOSITORY, env=env, seconds=None)
    check("--- PASS: TestS3Server " in printed, printed)


def folder(case: Case) -> None:
    """One broker moves a CommitLog that spans two folders to a third."""
    archive = case.directory / "archive"
    disks = [case.directory / "broker0" / "store" / f"commitlog{i}" for i in range(2)]
    broker = case.start_single({"coldStorePath": str(archive), "storePathCommitLog": ",".join(map(str, disks))})
    case.fill_segment(broker)
    case.fill_segment(broker)
    check(all(any(disk.glob("0*")) for disk in disks), "a folder has no segment")
    check_uploads_fail(broker, "must exist", 0)
    archive.mkdir()
    case.await_cold(broker)
    case.check_objects(broker)
    case.check_reads("folder", broker)
    case.limit_groups()
    case.check_flow_control(broker)
    for mode, value in (1, "false"), (0, "true"):
        command = ("setCommitLogReadAheadMode", *CLUSTER, "-m", mode)
        expect(case.java(*command).has("success").out, case.admin(*command), "the output of the two tools")
        case.java("getBrokerConfig", "-b", broker.address).match(rf"^dataReadAheadEnable += +{value}")
    case.check_retention(broker)


def check_uploads_fail(broker: Server, cause: str, first_local: int) -> None:
    """Checks that the log names the cause, and that retention keeps the local segments."""
    wait(f"{cause!r} in the log", lambda: cause in log_of(broker))
    check(status(broker, "coldStoreFailing") is True, "the status shows no failure")
    check(not eventually(lambda: local_segments(broker)[0] != first_local, 1), "a segment was deleted")


def restart_with_secret(case: Case, broker: Server, secret: str) -> None:
    """Kills a broker and starts it with another secret key."""
    broker.end()
    broker.start(objectStoreSecretKey=secret)
    wait("the restart", lambda: status(broker, "commitLogMaxOffset") > 0)
    case.await_route(broker)


def wrong_credentials(case: Case) -> None:
    """One broker on S3 runs with a wrong secret key for a while, and loses nothing."""
    broker = case.start_single(case.s3_keys)
    case.fill_segment(broker)
    case.await_cold(broker)
    first_local = local_segments(broker)[0]
    restart_with_secret(case, broker, "mistyped-secret")
    case.fill_segment(broker)
    check_uploads_fail(broker, "check the access key", first_local)
    case.java("@pull", "denied", TOPIC, 0, 0).refused(SYSTEM_BUSY)
    case.check_objects(broker)
    restart_with_secret(case, broker, case.weed.secret)
    case.await_cold(broker)
    case.check_objects(broker)
    case.check_reads("s3", broker)
    shown = log_of(broker) + case.java("getBrokerConfig", "-b", broker.address).ok().out
    check(case.weed.secret not in shown and "mistyped-secret" not in shown, "a secret key is shown")


def outage(case: Case) -> None:
    """The bucket refuses connections, then hangs, and then returns."""
    broker = case.start_single(case.s3_keys | {"coldStoreReadTimeout": "500"})
    case.fill_segment(broker)
    case.await_cold(broker)
    first_local, old = local_segments(broker)[0], case.sent[1]
    case.relay.close()
    consumers = case.start_consumers("waiting", broker)
    for begin in case.relay.close, case.relay.hang:
        begin()
        recent = len(case.sent)
        case.fill_segment(broker)
        expect(case.pull("reader", recent)[0], f"m{recent}", "a local message")
        case.java("@pull", "reader", TOPIC, 0, 0).refused(SYSTEM_BUSY)
        case.java("@search", "reader", TOPIC, 0, old.before_ms).refused(SYSTEM_BUSY)
        check_uploads_fail(broker, "cold storage cannot be updated", first_local)
        for group in consumers:
            expect(case.java("@consumed", group).lines(), [], f"the messages of {group}")
            progress = case.java("consumerProgress", "-g", group, "-t", TOPIC)
            progress.match(rf"^{TOPIC} +{BROKER_NAME} +0 +{len(case.sent)} +0 ")
    case.relay.restore()
    for group in consumers:
        case.finish_consumer(group)
    case.await_cold(broker)
    case.check_objects(broker)


def failover(case: Case) -> None:
    """The master dies in the middle of an upload, returns with an empty disk, and is promoted."""
    old = case.start_group()
    group, survivors = case.group, case.group.followers()
    case.fill_segment(old)
    case.await_cold(*group.brokers)
    case.limit_groups()
    case.relay.trap = b"partNumber=2"
    case.fill_segment(old)
    wait("the second part of an upload", case.relay.trapped.is_set)
    wait("the first part, which is sent beside it", lambda: case.weed.unfinished_parts(case.bucket))
    for broker in group.brokers:
        case.check_objects(broker)
    old.end()

    master = group.successor(old, 60)
    case.await_route(master)
    case.await_cold(*survivors)
    case.check_objects(master)
    wait("the removal of the first part", lambda: not case.weed.unfinished_parts(case.bucket))
    case.check_reads("survivor", master)
    case.check_flow_control(master)

    shutil.rmtree(old.store)
    for broker in survivors:  # They go on deleting at any hour.
        case.admin("updateBrokerConfig", "-b", broker.address, "-k", "diskMaxUsedSpaceRatio", "-v", 1)
    far_hour = f"{(time.localtime().tm_hour + 12) % 24:02}"
    case.admin("updateBrokerConfig", "-b", master.address, "-k", "deleteWhen", "-v", far_hour)
    old.start(deleteWhen=far_hour, diskMaxUsedSpaceRatio=100)  # It keeps every segment that it copies.
    group.await_in_sync(group.brokers)
    number = group.id_of(old)
    case.admin("electMaster", "-a", group.controllers[0].address, *CLUSTER, "-bn", BROKER_NAME, "-b", number)
    case.await_route(old)
    wait("the queues of the cold messages", lambda: status(old, "coldStoreRestoring") is False)
    case.check_reads("newcomer", old)
    expect(local_segments(old)[0], local_segments(master)[0], "the new replica's first segment")
    case.check_objects(old)
    check_lost_objects(case, old)
    case.check_retention(*survivors)


def check_lost_objects(case: Case, master: Server) -> None:
    """An object is replaced by the only replica that has its segment. Another is lost for good."""
    before = len(case.sent)
    case.fill_segment(master)
    case.await_cold(*(b for b in case.group.brokers if b is not master))
    mended = case.delete_object(case.sent[-1])
    wait("the repeated upload", lambda: mended in case.keys())
    master.end()
    case.await_route(case.group.successor(master, 60))
    expect(case.pull("mended", before)[0], f"m{before}", "a message of the replaced object")

    lost = case.delete_object(case.sent[0])
    wait("the scrub", lambda: status(case.group.master(), "coldStoreBadObjects") == 1)
    case.java("queryMsgByKey", "-t", TOPIC, "-k", case.sent[-1].body).has(case.sent[-1].unique_id)
    master.start()  # No object is given up while a replica that may have its segment is away.
    case.group.await_in_sync(case.group.brokers)
    case.admin("giveUpColdObject", "-b", case.group.master().address, "-k", lost)
    wait("a moved offset", lambda: "OFFSET_ILLEGAL 40" in case.java("@pull", "behind", TOPIC, 0, 0).out)
    expect(case.pull("behind", 40)[0], "m40", "the first message after the lost object")


def play(steps: Callable[[Case], None], directory: Path, weed: SeaweedFS) -> None:
    with Case(directory / steps.__name__, weed) as case:
        steps(case)


def run(suite: Suite) -> None:
    """No case applies to the Java broker."""
    if suite.castor and (cases := suite.select([failover, outage, folder, wrong_credentials, conformance])):
        with SeaweedFS(suite.directory / "seaweedfs") as weed, ThreadPoolExecutor(2) as pool:
            list(pool.map(lambda steps: suite.case(steps.__name__, play, steps, suite.directory, weed), cases))


if __name__ == "__main__":
    main(run)
