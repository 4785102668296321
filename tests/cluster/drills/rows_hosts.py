"""Hosts, replicas and controllers that fail."""

import os
import signal
import threading
import time
import uuid
from pathlib import Path

from tests.cluster.drills.cluster import Site
from tests.cluster.drills.table import drill, drill_in_test
from tests.lib.checks import check, expect, wait
from tests.lib.hosts import Host
from tests.lib.processes import output
from tests.lib.recommended import HOSTS

NEW_HOST = "127.0.0.5"


def part_of(host: Host, name: str) -> int:
    """Returns the process id of one of a host's servers."""
    return int(output("pgrep", "--parent", host.process.pid, "--full", f"castor (chaos-)?{name} "))


def has_three_controllers(site: Site) -> None:
    site.await_status(r"controllers\n(  \S+ +\S+ +(leader|follower) .*\n){3}")


def replace(site: Site, new: str) -> None:
    finding = site.finding("CastorProcessDown: host ")
    finding.run("castor init", NEW_HOST=new)
    finding.says("install the new host's folder")
    site.add_host(site.folder / new).launch()
    finding.run("castor host replace", NEW_HOST=new)


@drill("CastorProcessDown", "the master's loss would leave %d in sync", rescue=True)
def the_masters_host_crashes(site: Site) -> None:
    host = site.master_host()
    host.close()
    site.before_the_remedy()
    site.finding("cannot fail over: the master's loss")
    site.finding().says("Start the host")
    host.launch()


@drill("CastorProcessDown", rescue=True)
def a_host_is_lost(site: Site) -> None:
    site.master_host().close()
    site.before_the_remedy()
    site.finding("castor host replace")
    replace(site, NEW_HOST)
    has_three_controllers(site)


@drill("CastorProcessDown")
def a_proxy_is_lost(site: Site) -> None:
    os.kill(part_of(site.master_host(), "proxy"), signal.SIGSTOP)
    finding = site.finding()
    check("host replace" not in finding.text, finding.text)
    finding.run("castor admin forgetProxy")


def cut_the_power_of_all(site: Site) -> None:
    for host in site.hosts.values():
        host.signal_all(signal.SIGSTOP)
    for host in site.hosts.values():
        host.close()
    (site.directory / "boot").write_text(f"{uuid.uuid4()}\n")
    output("mount", "--bind", site.directory / "boot", Path("/proc/sys/kernel/random/boot_id"))
    site.finding()
    site.finding("CastorProcessDown").says("Start the host")
    for host in site.hosts.values():
        host.launch()


@drill("no name server responds")
def all_hosts_lose_power(site: Site) -> None:
    cut_the_power_of_all(site)


@drill("no name server responds", "CastorUncleanElection", keys={"flushDiskType": "ASYNC_FLUSH"})
def hosts_without_syncs_lose_power(site: Site) -> None:
    last = max(site.shop.acknowledged)
    cut_the_power_of_all(site)
    finding = site.finding("CastorUncleanElection")
    site.shop.works()
    check("Orders" in finding.run("castor find", KEY=f"order-{last}"), "the last order was not found")
    finding.run("castor missed dismiss -all")


@drill("CastorControllersHaveNoLeader", "no controller leader reports the broker group", rescue=True)
def two_hosts_are_stopped(site: Site) -> None:
    stopped = site.follower_hosts()
    for host in stopped:
        host.close()
    site.before_the_remedy()
    site.next_step("start the controllers")
    for host in stopped:
        host.launch()


@drill("CastorControllersHaveNoLeader", "there is no master", rescue=True)
def two_hosts_lose_their_disks(site: Site) -> None:
    lost = site.master_host(), site.follower_hosts()[0]
    for host in lost:
        site.lose_disk(host)
    for host in lost:
        host.launch()
    site.before_the_remedy()
    site.next_step("reviveQuorum").run("castor admin reviveQuorum")
    site.next_step("--acceptLoss").run("mqadmin electMaster")
    has_three_controllers(site)


@drill("CastorControllersHaveNoLeader", "CastorSingleCopy", "no healthy in-sync replica can take over", rescue=True)
def two_hosts_are_lost(site: Site) -> None:
    for host in site.master_host(), site.follower_hosts()[0]:
        host.close()
    site.before_the_remedy()
    site.next_step("reviveQuorum").run("castor admin reviveQuorum")
    site.next_step("--acceptLoss").run("mqadmin electMaster")
    site.next_step("minInSyncReplicas=1").run("castor config set", "-yes")
    site.shop.works()
    single = site.finding("only its master has")
    single.says("Start another replica")
    for new in NEW_HOST, "127.0.0.6":
        replace(site, new)
    has_three_controllers(site)
    single.run("castor config set minInSyncReplicas=2", "-yes")


def in_two_sites(site: Site) -> None:
    for ip, zone in zip(HOSTS, ("east", "east", "west"), strict=True):
        with (site.folder / ip / "castor.conf").open("a") as file:
            print(f"brokerZone={zone}\nminInSyncZones=2", file=file)


@drill("CastorControllersHaveNoLeader", "fewer zones in sync", prepare=in_two_sites, rescue=True)
def a_site_is_lost(site: Site) -> None:
    east = [site.hosts[ip] for ip in HOSTS[:2]]
    for host in east:
        site.lose_disk(host)
    site.before_the_remedy()
    expect("reviveQuorum" in site.await_status("site revive"), False, "a second command")
    revival = site.next_step("site revive").run("castor site revive")
    check("has every acknowledged message" in revival, revival)
    site.shop.works()
    finding = site.finding("CastorProcessDown")
    check("host replace" not in finding.text, finding.text)
    finding.says("Start the host")
    for host in east:
        host.launch()
    has_three_controllers(site)
    site.finding("fewer zones in sync than minInSyncZones").run("castor site switch")


def init_in_two_sites(site: Site) -> None:
    site.shell("castor init {}@east {}@east {}@west".format(*HOSTS))


@drill("CastorControllersHaveNoLeader", "the quorum lacks", "on each that was fenced", prepare=init_in_two_sites,
       rescue=True)
def the_first_site_returns_with_its_disks(site: Site) -> None:
    east = [site.hosts[ip] for ip in HOSTS[:2]]
    site.shell("castor site switch west && castor site switch east")
    for host in east:
        host.close()
    site.before_the_remedy()
    site.await_status(r"\nnot healthy: \d+ problems, 1 alert\b")
    site.next_step("site revive").run("castor site revive")
    site.shop.works()
    finding = site.next_step("on each that was fenced")
    finding.says("start the hosts")
    for host in east:
        check(host.launch().process.wait(60) and "castor site rejoin" in host.log(), f"{host.name} was not fenced")
        finding.run("castor site rejoin", "-c", str(host.directory / "castor.conf"))
        host.launch()
    has_three_controllers(site)
    wait("the master's return", lambda: site.master_host() in east)
    expect("masterZone" in site.await_status("all is well"), False, "a note on masterZone")


@drill("CastorSiteBehind", "CastorGroupRefusesSends", "goes on in the site", prepare=init_in_two_sites, rescue=True)
def the_far_site_is_lost(site: Site) -> None:
    west = site.hosts[HOSTS[2]]
    west.close()
    site.before_the_remedy()
    site.next_step("castor site revive").run("castor site revive")
    site.shop.works()
    site.finding("goes on in the site")
    site.finding("the site west is at least").says("Start the host")
    west.launch()


@drill("CastorGroupRefusesSends", "CastorReplicaOutOfSync", "CastorProcessNotReady")
def a_firewall_stops_replication(site: Site) -> None:
    port = site.broker.port + 1
    rule = "INPUT", "-p", "tcp", "--dport", port, "-j", "REJECT", "--reject-with", "tcp-reset"
    output("iptables", "-A", *rule)
    site.finding("cannot take sends")
    site.finding("replicas out of sync")
    finding = site.finding(f"connect to its master at %s:{port}")
    output("iptables", "-D", *rule)
    finding.run("castor status -wait")


@drill("CastorProcessDown")
def a_followers_disk_hangs(site: Site) -> None:
    host = site.follower_hosts()[0]
    site.control(host, "disk", "hung")
    site.finding().says("read its log")
    wait("the cause in the log", lambda: "disk hangs" in host.log())
    site.control(host, "disk", "")


@drill("CastorReplicaSlow", "is drained, and its servers raise no alerts", "cannot fail over until it is back",
       "ends the drain")
def a_follower_lacks_processor_time(site: Site) -> None:
    host = site.follower_hosts()[0]
    watchdog, mended = part_of(host, "broker"), threading.Event()
    pid = int(output("pgrep", "--parent", watchdog, "--full", "chaos-broker"))

    def starve() -> None:
        while not mended.wait(0.05):
            os.kill(pid, signal.SIGSTOP)
            time.sleep(0.4)
            os.kill(pid, signal.SIGCONT)

    threading.Thread(target=starve, daemon=True).start()
    site.shop.pause = 0.05
    finding = site.finding()
    finding.run("castor host drain")
    site.await_status("\nall is well; ")
    finding.says("its processors")
    mended.set()
    site.shop.pause = 0.5
    host.terminate()
    finding = site.finding("cannot fail over until it is back")
    finding.says("start it if it is stopped")
    host.launch()
    finding.run("castor host resume")


@drill("CastorClockSkew")
def the_masters_clock_is_wrong(site: Site) -> None:
    host = site.master_host()
    site.control(host, "clock", "100h")
    finding = site.finding()
    finding.says(f"The clock of {host.name}:")
    finding.says("Correct that clock")
    site.control(host, "clock", "0h")


@drill("CastorFrequentElections")
def masters_keep_crashing(site: Site) -> None:
    for _ in range(6):
        old = site.master()
        epoch = site.state()["masterEpoch"]
        os.kill(part_of(site.hosts[old.ip], "broker"), signal.SIGKILL)
        wait("an election", lambda: site.state().get("masterEpoch", 0) > epoch)
        site.await_in_sync(site.brokers)
    site.finding().run("castor bundle")
    site.pass_time(16)


drill_in_test("CastorSavedMessages", file="tests/cluster/sites/run.py", test="two_quorums_raise_an_alert")
