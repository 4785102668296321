"""Settings and addresses that keep clients from a sound cluster."""

from tests.cluster.drills.cluster import Site
from tests.cluster.drills.table import drill
from tests.lib.clusters import BROKER_NAME


@drill("nothing answers at the address")
def the_load_balancer_is_down(site: Site) -> None:
    site.balancer.close()
    site.finding().says("check its load balancer")
    site.balancer.start()


@drill("leads to a server that is no broker")
def the_group_address_has_a_wrong_port(site: Site) -> None:
    right = site.entry().address
    site.shell(f"castor config set groupAddress={site.namesrv.address} -yes")
    site.finding().run("castor config set", "-yes", ADDRESS=right)


@drill("brokerPermission forbids writing")
def writing_is_forbidden(site: Site) -> None:
    site.shell("castor config set brokerPermission=4 -yes")
    site.finding().run("castor config set")


@drill("cannot deliver messages", "a probe was not read")
def reading_is_forbidden(site: Site) -> None:
    site.shell("castor config set brokerPermission=2 -yes")
    site.finding().run("castor config set")


@drill("it is drained on")
def a_script_has_left_the_group_drained(site: Site) -> None:
    site.shell(f"mqadmin wipeWritePerm -b {BROKER_NAME}")
    site.finding().run("castor admin addWritePerm")


@drill("a probe to %s failed")
def the_size_of_messages_lacks_its_unit(site: Site) -> None:
    site.shell("mqadmin updateBrokerConfig -c DefaultCluster -k maxMessageSize -v 4")
    site.finding("cannot take sends").run("castor config set", SIZE="4MiB")


@drill("the consumer group %s is disabled")
def the_reader_of_probes_is_disabled(site: Site) -> None:
    site.shell("mqadmin updateSubGroup -c DefaultCluster -g SELF_TEST_C_GROUP -s false")
    site.finding("is disabled").run("castor admin updateSubGroup")


@drill("and minInSyncReplicas is")
def every_replica_is_required(site: Site) -> None:
    site.shell("castor config set minInSyncReplicas=3 inSyncReplicas=3 -yes")
    site.finding().run("castor config set", "-yes")


@drill("does not know the replica", "as the master of", "does not know the broker group")
def brokers_leave_out_a_name_server(site: Site) -> None:
    others = ";".join(n.address for n in site.name_servers[1:])
    for brokers, words in zip((site.followers()[:1], [site.master()], site.brokers), site.findings, strict=True):
        for broker in brokers:
            site.shell(f"castor config set 'namesrvAddr={others}' -address {broker.address} -yes")
        site.finding(words).run("castor config set")
        site.all_is_well()


@drill("no server knows the setting")
def a_setting_is_misspelled(site: Site) -> None:
    host = site.follower_hosts()[0]
    file = host.directory / "castor.conf"
    right = file.read_text()
    file.write_text(f"{right}fileReservedTme=720\n")
    host.terminate()
    host.launch()
    finding = site.finding()
    finding.says("fileReservedTme")
    finding.says(f"correct the configuration of {host.name}")
    file.write_text(right)
    host.terminate()
    host.launch()


@drill("settings that differ")
def one_replica_has_another_setting(site: Site) -> None:
    site.shell(f"castor config set flushDiskType=SYNC_FLUSH -address {site.followers()[0].address} -yes")
    site.finding().run("castor config set", "-yes", VALUE="ASYNC_FLUSH")


@drill("refuses this tool")
def the_tool_lacks_its_profile(site: Site) -> None:
    right, site.tool_env = site.tool_env, {"NAMESRV_ADDR": site.namesrv.address, "HOME": str(site.directory)}
    site.finding().says("CASTOR_PROFILE")
    site.tool_env = right
