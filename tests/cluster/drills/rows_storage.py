"""Disks that are full or slow, and stores that are damaged."""

import mmap
import re
import shutil
import struct
import time
from pathlib import Path

from tests.cluster.drills import shop
from tests.cluster.drills.cluster import DISK, Site
from tests.cluster.drills.stock import AT_ANY_HOUR, GROUP, SMALL_SEGMENTS, TOPIC, Stock, await_deletion
from tests.cluster.drills.table import drill
from tests.lib import frames
from tests.lib.checks import check, expect, wait
from tests.lib.hosts import Host

FOR_AN_HOUR = {**SMALL_SEGMENTS, **AT_ANY_HOUR, "fileReservedTime": 1}


def store_of(host: Host) -> Path:
    return host.directory / "data/store"


@drill("CastorDiskAlmostFull", keys=SMALL_SEGMENTS)
def old_messages_fill_the_disks(site: Site) -> None:
    stock = Stock(site).send(30)
    stock.arrives()
    site.pass_time(180)
    stock.send(1)
    for host in site.hosts.values():
        site.resize_disk(host, DISK // 4)
        site.fill_disk(host, 81)
    site.shop.expires = True
    site.finding().run("castor config set", "-yes", HOURS=2)
    site.all_is_well()
    stock.arrives()


@drill("CastorDiskAlmostFull")
def other_files_fill_all_disks(site: Site) -> None:
    files = [site.fill_disk(host, 99) for host in site.hosts.values()]
    site.finding("cannot take sends: %vdisk")
    wait("a refusal", lambda: site.shop.refusal)
    finding = site.finding("back at 85 percent")
    finding.says("remove other programs' files")
    for file in files:
        file.unlink()
    check("fileReservedTime" not in site.seen, "the status advises a shorter retention, which frees nothing")


@drill("CastorReplicaLacksSegments",
       keys={**SMALL_SEGMENTS, "diskMaxUsedSpaceRatio": 60, "diskSpaceCleanForciblyRatio": 70})
def one_disk_is_too_small(site: Site) -> None:
    stock, follower = Stock(site).send(20), site.followers()[0]
    host = site.hosts[follower.ip]
    site.fill_disk(host, 75)
    finding = site.finding()
    check("unexpired segments" in finding.run("castor status"), "the status counts no segments")
    finding.says("more room")
    site.resize_disk(host, DISK * 2)
    wait("the segments", lambda: follower.figure("commitLogMinOffset") == 0)
    stock.arrives()


@drill("CastorRetentionHeld", keys=SMALL_SEGMENTS)
def timers_pin_full_disks(site: Site) -> None:
    stock = Stock(site).send(20, TIMER_DELIVER_MS=int(time.time() + 1200) * 1000)
    site.shop.expires = True
    for host in site.hosts.values():
        site.fill_disk(host, 88)
    site.await_status("timers")
    site.pass_time(6)
    finding = site.finding()
    finding.says("Enlarge the disk")
    for host in site.hosts.values():
        site.resize_disk(host, DISK * 2)
    finding.run("castor status -wait")
    site.pass_time(15)
    stock.arrives()


def damage_second_message(host: Host) -> None:
    with (store_of(host) / "commitlog" / ("0" * 20)).open("r+b") as file, mmap.mmap(file.fileno(), 0) as log:
        log[wait("the message", lambda: log.find(b"stock order 1.") + 1)] ^= 1


@drill("CastorLogDamaged", keys=SMALL_SEGMENTS)
def only_a_stopped_host_has_a_message_intact(site: Site) -> None:
    stock, (stopped, other) = Stock(site).send(10), site.follower_hosts()
    site.all_is_well()
    stopped.terminate()
    for host in other, site.master_host():
        damage_second_message(host)
    check(1 not in stock.pull(), "a damaged message has arrived")
    site.finding().says("Start the stopped replicas")
    stopped.launch()
    stock.arrives()


@drill("CastorMessageGivenUp", "CastorLogDamaged", keys=FOR_AN_HOUR)
def all_copies_of_a_message_are_damaged(site: Site) -> None:
    stock = Stock(site).send(10)
    for host in site.hosts.values():
        damage_second_message(host)
    for _ in range(4):  # The wait for a repair begins anew with another master, or if nobody reads.
        stock.pull()
        site.pass_time(6)
    stock.arrives(but={1})
    check(TOPIC in site.finding("CastorLogDamaged").run("castor missed list"), "the message is not listed")
    finding = site.finding()
    check(TOPIC in finding.run("castor missed list"), "the message is not listed")
    finding.run("castor missed dismiss", "-yes")
    site.await_status(r"(?s)\A(?!.*CastorMessageGivenUp)")
    site.finding("CastorLogDamaged").says("until its segment expires")
    site.shop.works()
    site.shop.expires = True
    site.pass_time(60)


@drill("CastorStoreUnusable")
def a_script_moves_a_file_on_all_hosts(site: Site) -> None:
    files = [store_of(host) / "state.db" for host in site.hosts.values()]
    for file in files:
        file.rename(file.with_suffix(".moved"))
    finding = site.finding()
    check("state.db" in finding.run("castor doctor", code=1), "the doctor names no file")
    finding.says("move it back")
    for file in files:
        if not file.exists():
            file.with_suffix(".moved").rename(file)


@drill("CastorStoreUnusable", keys=FOR_AN_HOUR)
def all_hosts_lose_a_file(site: Site) -> None:
    stock, master = Stock(site).send(10, TIMER_DELAY_SEC=1), site.master_host()
    stock.arrives()
    site.shop.expires = True
    site.pass_time(61)
    await_deletion(site, 2)
    stock.send(2)
    for host in *site.follower_hosts(), master:
        host.terminate()
    for host in site.hosts.values():
        shutil.rmtree(store_of(host) / "projections/timers")
        host.launch()
    finding = site.finding(f"CastorStoreUnusable: {master.name}")
    finding.says("stop one broker that is in sync")
    master.terminate()
    finding.run("castor store accept-loss")
    master.launch()
    site.shop.works()
    stock.arrives()


def sealed(data: bytes) -> bytes:
    """Puts the CRC-32C before a value, as state.db does."""
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return struct.pack(">I", crc ^ 0xFFFFFFFF) + data


def falsify_offset(host: Host, old: int, new: int) -> None:
    """Changes the stock's consumer offset under valid checksums, as faulty memory would."""
    file = store_of(host) / "state.db"
    data = file.read_bytes()
    rows = re.findall(b"(?s).{6}%b.%b\0%c" % (GROUP.encode(), TOPIC.encode(), 2 * old), data)
    right = next(row for row in rows if sealed(row[4:]) == row)
    wrong = sealed(right[4:-1] + bytes([2 * new]))
    change = int.from_bytes(wrong[:4], "big") - int.from_bytes(right[:4], "big")
    for ledger in set(re.findall(b"(?s)ledger(.{20})", data)):
        count, total = struct.unpack(">qq", ledger[4:])
        data = data.replace(ledger, sealed(struct.pack(">qq", count, total + change)))
    file.write_bytes(data.replace(right, wrong))


@drill("CastorReplicasDiffer")
def each_replica_has_another_offset(site: Site) -> None:
    Stock(site).send(3).arrives()
    site.shop.works()
    followers = site.follower_hosts()
    for offset, host in enumerate(followers):
        host.terminate()
        falsify_offset(host, 3, offset)
    for host in followers:
        host.launch()
    for host in followers:
        site.await_in_sync(site.brokers)
        finding = site.finding(f"CastorReplicasDiffer: {host.name}")
        finding.run("castor backup", FILE=f"{host.name}.backup")
        finding.says(f"move {store_of(host)} aside")
        host.terminate()
        store_of(host).rename(host.directory / "data/aside")
        host.launch()
    site.all_is_well()
    reply = site.hand_over().must(frames.QUERY_OFFSET, consumerGroup=GROUP, topic=TOPIC, queueId=0)
    expect(reply.fields["offset"], "3", "the offset on a former follower")


@drill("CastorSlowSends")
def the_replicas_link_is_too_slow(site: Site) -> None:
    site.shell("castor topic create Scans && ip link set lo mtu 1500 && tc qdisc add dev lo root handle 1: htb && "
               "tc class add dev lo parent 1: classid 1:1 htb rate 40mbit && "
               f"tc filter add dev lo parent 1: u32 match ip sport {site.broker.port + 1} 0xffff flowid 1:1")

    def is_reported() -> bool:
        site.pass_time(2)
        for _ in range(2):
            shop.send(site.app(), "Scans", bytes(3_500_000))
        return "CastorSlowSends" in site.await_status("")

    wait("the alert", is_reported, 180)
    finding = site.finding()
    finding.run("castor bundle")
    finding.says("the network")
    site.shell("tc qdisc del dev lo root")
    finding.says("five minutes")
    site.pass_time(6)
