"""Cold storage that fails, loses objects or has wrong settings."""

import functools
import re
from collections.abc import Callable

from tests.cluster.drills.bucket import Bucket
from tests.cluster.drills.cluster import Site
from tests.cluster.drills.stock import AT_ANY_HOUR, SMALL_SEGMENTS, Stock, await_deletion
from tests.cluster.drills.table import Step, drill
from tests.lib.checks import check, expect, wait
from tests.lib.servers import LOOPBACK

bucket = functools.cache(Bucket)  # Each drill has a process of its own.


def use_bucket(site: Site) -> None:
    for host in site.hosts.values():
        with (host.directory / "castor.conf").open("a") as file:
            print("coldStorePath=s3://cold", f"objectStoreEndpoint=http://{LOOPBACK}:{bucket().server_port}",
                  "objectStoreRegion=here", "objectStoreAccessKey=drill", "objectStoreSecretKey=drill-secret",
                  sep="\n", file=file)


def cold_drill(*findings: str, local_hours: int = 0) -> Callable[[Step], Step]:
    return drill(*findings, keys={**SMALL_SEGMENTS, **AT_ANY_HOUR, "fileReservedTime": local_hours}, prepare=use_bucket)


def cold_stock(site: Site) -> Stock:
    """Returns messages of which three segments are only in the bucket."""
    stock = Stock(site).send(14)
    await_deletion(site, 3)
    return stock


@cold_drill("CastorColdStorageFailing", "it is failing on")
def the_bucket_denies_access(site: Site) -> None:
    stock = cold_stock(site)
    bucket().denies = True
    stock.send(4)
    expect(stock.pull(), set(), "the messages during the outage")
    site.finding("it is failing on").says("AccessDenied")
    finding = site.finding()
    check("AccessDenied" in finding.run("castor doctor", code=1), "the doctor names no cause")
    bucket().denies = False
    stock.arrives()
    await_deletion(site, 4)
    site.finding().says("two minutes")
    site.pass_time(3)


@cold_drill("CastorColdStorageUnchecked")
def the_bucket_hangs(site: Site) -> None:
    stock, host = cold_stock(site), site.follower_hosts()[0]
    host.terminate()
    with bucket().gate:
        host.launch()
        site.await_in_sync(site.brokers)
        site.await_status("not checked yet")
        site.pass_time(11)
        finding = site.finding("makes no progress")
        check("has not answered" in finding.run("castor doctor", code=1), "the doctor names no cause")
    stock.arrives()


@cold_drill("CastorColdStorageBehind")
def the_rate_of_uploads_lacks_its_unit(site: Site) -> None:
    site.shell("castor config set coldStoreUploadBytesPerSecond=256 -yes")
    stock = Stock(site).send(14)
    site.await_status("; 3.")  # That many MiB wait for their upload.
    site.pass_time(16)
    site.finding().run("castor config set")
    await_deletion(site, 3)
    stock.arrives()


@cold_drill("CastorColdObjectLost", "cannot read %d of the objects")
def objects_are_deleted(site: Site) -> None:
    stock = cold_stock(site)
    site.hand_over()  # The finding begins with the first host, which must not be the master.
    first, second = bucket().key(0), bucket().key(1)
    saved, lost = bucket().objects.pop(first), bucket().objects.pop(second)
    site.finding("cannot read 2 of the objects").says(first)
    site.finding().says("Put back")
    bucket().objects[first] = saved
    site.finding(f"-k {second}").run("castor admin giveUpColdObject", "--yes")
    stock.arrives(but=set(map(int, re.findall(rb"stock order (\d+)\.", lost))))
    for number in re.findall(rb"(?<!stock )order (\d+)\.", lost):
        site.shop.acknowledged.pop(int(number), None)
    site.finding("castor missed dismiss").run("castor missed dismiss", "-yes")


@cold_drill("CastorColdObjectArchived")
def a_lifecycle_rule_archives_an_object(site: Site) -> None:
    stock = cold_stock(site)
    bucket().archived.add(key := bucket().key(1))
    finding = site.finding()
    check(key in finding.run("castor doctor", code=1), "the doctor names no object")
    finding.says("Restore the objects")
    bucket().archived.clear()
    stock.arrives()
    check("giveUp" not in site.seen, "the status advises giving up an object that can be restored")


@cold_drill("CastorColdStorageDamage", local_hours=1)
def an_object_is_overwritten(site: Site) -> None:
    stock = Stock(site).send(10)
    wait("the uploads", lambda: site.master().figure("coldStoreSegments") == 2)
    key = bucket().key(0)
    bucket().objects[key] = bytes(len(bucket().objects[key]))
    site.finding().run("castor bundle")
    site.finding().says("after an hour")
    site.pass_time(62)
    await_deletion(site, 2)
    stock.arrives()


@cold_drill("CastorColdRetentionDiffers", "on %s, %v")
def one_replica_has_a_shorter_retention(site: Site) -> None:
    stock = cold_stock(site)
    host = site.follower_hosts()[0]
    with (host.directory / "castor.conf").open("a") as file:
        print("coldStoreReservedTime=1", "coldStoreDeleteAll=true", sep="\n", file=file)
    host.terminate()
    host.launch()
    site.finding().run("castor config set", "-yes")
    site.await_status("kept for 720 hours")
    stock.arrives()
