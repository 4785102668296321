"""Broker groups that disagree on their definitions, their cluster or their name."""

import os
import signal

from tests.cluster.drills.cluster import Site
from tests.cluster.drills.neighbors import SECOND, carries, name_servers, new_broker, second_group, start, store
from tests.cluster.drills.rows_hosts import part_of
from tests.cluster.drills.table import drill
from tests.lib import frames
from tests.lib.checks import check, expect, wait
from tests.lib.clusters import BROKER_NAME
from tests.lib.processes import output
from tests.lib.servers import Server

UNKNOWN = "belongs to the cluster, but no name server knows it"


def stop(site: Site, broker: Server) -> None:
    broker.terminate()
    site.finding("has no master, or fewer")


def restart_alone(site: Site, broker: Server) -> None:
    """Stops all servers, and starts only those of the first broker group."""
    for server in *site.hosts.values(), broker:
        server.close()
    for host in site.hosts.values():
        host.launch()


@drill("CastorDefinitionsUnchecked", "belongs to the cluster, but no name server knows it")
def a_group_does_not_return_after_an_outage(site: Site) -> None:
    broker = second_group(site)
    restart_alone(site, broker)
    site.finding().says("Start the other broker groups")
    start(broker)
    site.all_is_well()
    restart_alone(site, broker)
    site.finding()
    site.await_in_sync(site.brokers)
    site.finding(UNKNOWN).run("castor admin deleteKvConfig")
    site.all_is_well(150)  # A restarted name server waits a minute for the groups of its last run.


@drill("cannot share definitions with")
def a_group_has_other_access_control(site: Site) -> None:
    broker = start(second_group(site), authorizationEnabled="false")
    site.finding("cannot share definitions with %s: %v access control").says("compare their authorizationEnabled")
    start(broker, authorizationEnabled="true")


@drill("has not applied a definition", "CastorDefinitionConflict")
def a_group_that_is_cut_off_misses_deletions(site: Site) -> None:
    broker, topics, groups = second_group(site), ("Kept", "Dropped", "Guarded"), ("kept", "dropped", "renewed")
    for topic, group in zip(topics, groups, strict=True):
        site.shell(f"castor topic create {topic} -queues 1 && castor consumer create {group}")
    stop(site, broker)
    for topic, group in zip(topics, groups, strict=True):
        site.shell(f"castor topic delete {topic} -yes && castor consumer delete {group} -yes")
    site.shell("castor consumer create renewed")
    start(broker, namesrvAddr="")
    for topic, group in zip(topics, groups, strict=True):
        store(broker, topic, "late")
        broker.must(frames.COMMIT_OFFSET, consumerGroup=group, topic="Kept", queueId=0, commitOffset=1)
    broker.create_topic("Guarded", 1, "+deletion.protection=true")
    start(broker, namesrvAddr=name_servers(site))
    site.finding("has not applied 6 definitions")
    finding = site.finding()
    finding.run("castor admin updateTopic -t Kept")
    finding.run("castor topic delete Dropped", "-yes")
    finding.run("castor topic update Guarded")
    finding.run("castor topic delete Guarded", "-yes")
    finding.run("castor consumer create kept")
    finding.run("castor consumer create dropped")
    finding.run("castor consumer delete dropped", "-yes")
    finding.run("castor admin updateSubGroup -g renewed")
    carries(site, "Kept", "late")
    expect(set(site.castor("topic", "list").split()) & set(topics), {"Kept"}, "the topics")
    for group in "kept", "renewed":
        expect(site.castor("consume", "Kept", "-group", group), "new\n", f"the messages of {group}")


@drill("has not applied a definition")
def groups_define_topics_differently(site: Site) -> None:
    broker = second_group(site)
    site.shell("castor topic create Long -queues 1 && castor topic create Short -queues 1")
    stop(site, broker)
    for topic in "Long", "Short":
        site.master().create_topic(topic, 1, "+reserve.time=48")
    site.master().create_topic("Prices", 1, "+cleanup.policy=COMPACTION")
    start(broker, namesrvAddr="", fileReservedTime=24).create_topic("Prices", 1)
    store(broker, "Prices", "late")
    start(broker, namesrvAddr=name_servers(site))
    finding = site.finding('"Long"%v"Prices"%v"Short"')
    check('"late"' in finding.run("castor consume Prices"), "the message was not saved")
    finding.run("castor topic delete Prices", "-yes")
    finding.says("create it again")
    site.shell("castor topic create Prices")
    finding.run("castor topic update Short", "-yes")
    finding.says("correct this broker group's setting")
    site.shell(f"castor config set fileReservedTime=72 -broker {SECOND} -yes")
    site.finding("attributes differ").run("castor topic update Long", "-yes")
    carries(site, "Prices")


@drill("CastorForeignBrokerGroup")
def a_group_of_another_cluster_appears(site: Site) -> None:
    broker = start(new_broker(site), namesrvAddr="")
    broker.create_topic("Tests", 1, "+message.type=NORMAL")
    store(broker, "Tests", "old")
    start(broker, namesrvAddr=name_servers(site))
    words = f"CastorForeignBrokerGroup: %s and {SECOND} have"
    site.finding(words).says("correct its namesrvAddr")
    start(broker, namesrvAddr="")
    site.finding("If you have removed the group").run("castor admin deleteKvConfig")
    site.all_is_well()
    start(broker, namesrvAddr=name_servers(site))
    site.finding(words).run(f"castor admin joinCluster -b {SECOND}", "--yes")
    carries(site, "Tests", "old")


@drill("CastorSecondHistory")
def a_stranger_claims_the_broker_name(site: Site) -> None:
    stranger = new_broker(site, BROKER_NAME).start()
    finding = site.finding(f"CastorSecondHistory: %v{stranger.address}")
    finding.says("Stop the servers of the wrong history")
    stranger.terminate()
    finding.run("castor admin dismissConflicts", "--yes")


@drill("CastorSecondHistory")
def a_stranger_takes_the_name_during_an_outage(site: Site) -> None:
    for host in site.hosts.values():
        host.send_signal(signal.SIGSTOP)  # It would start its broker again.
        os.kill(part_of(host, "broker"), signal.SIGKILL)
    for namesrv in site.name_servers:
        wait("the end of the route", lambda: not namesrv.must(frames.CLUSTER_INFO).json()["brokerAddrTable"])
    stranger = new_broker(site, BROKER_NAME).start()
    for namesrv in site.name_servers:
        wait("the stranger's route", lambda: stranger.address.encode() in namesrv.call(frames.CLUSTER_INFO).body)
    for host in site.hosts.values():
        host.send_signal(signal.SIGCONT)
    finding = site.finding(f"whose messages may lie there: %v:{site.broker.port}")
    finding.says("Stop the servers of the wrong history")
    stranger.terminate()
    finding.run("castor admin assignBrokerName", "--yes")
    finding.run("castor admin dismissConflicts", "--yes")


@drill("CastorTwinReplica")
def a_replica_is_cloned(site: Site) -> None:
    host, twin = site.follower_hosts()[0], new_broker(site, BROKER_NAME)
    host.terminate()
    output("cp", "-a", next(host.directory.glob("data/**/commitlog")).parent, twin.store)
    host.launch()
    site.all_is_well()
    twin.configure(enableControllerMode="true", controllerAddr=site.controller_addresses())
    twin.launch()
    finding = site.finding()
    finding.says(twin.address)
    finding.says("Stop the copy")
    twin.close()
    finding.run("castor admin dismissConflicts", "--yes")
