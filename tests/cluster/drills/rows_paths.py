"""Settings and addresses that keep clients from a sound cluster."""

import os
import re
import signal
import time

from tests.cluster.drills.cluster import Site
from tests.cluster.drills.rows_hosts import part_of
from tests.cluster.drills.table import drill, drill_in_test
from tests.lib.checks import expect
from tests.lib.clusters import BROKER_NAME
from tests.lib.processes import output
from tests.lib.recommended import PASSWORD, USER


@drill("nothing answers at the address")
def the_load_balancer_is_down(site: Site) -> None:
    site.balancer.close()
    site.finding().says("check its load balancer")
    site.balancer.start()


@drill("leads to a server that is no broker")
def the_group_address_has_a_wrong_port(site: Site) -> None:
    right = site.entry().address
    site.shell(f"castor config set groupAddress={site.namesrv.address} -yes")
    site.finding().run("castor config set", "-yes", RIGHT_ADDRESS=right)


@drill("brokerPermission forbids writing", "cannot take sends", "%v; run `%v`")
def writing_is_forbidden(site: Site) -> None:
    site.shell("castor config set brokerPermission=4 -yes")
    site.finding().run("castor config set")


@drill("cannot deliver messages", "a probe was not read", "check brokerPermission")
def reading_is_forbidden(site: Site) -> None:
    site.shell("castor config set brokerPermission=2 -yes")
    site.finding().run("castor config set")


@drill("it is drained on")
def a_script_has_left_the_group_drained(site: Site) -> None:
    site.shell(f"mqadmin wipeWritePerm -b {BROKER_NAME}")
    site.finding().run("castor admin addWritePerm")


@drill("a probe to %s failed", "raise maxMessageSize")
def the_size_of_messages_lacks_its_unit(site: Site) -> None:
    site.shell("mqadmin updateBrokerConfig -c DefaultCluster -k maxMessageSize -v 4")
    site.finding("cannot take sends").run("castor config set")


@drill("the consumer group %s is disabled", "was not probed", "none of its broker groups has passed")
def the_reader_of_probes_is_disabled(site: Site) -> None:
    site.shell("mqadmin updateSubGroup -c DefaultCluster -g SELF_TEST_C_GROUP -s false")
    site.finding("is disabled").run("castor admin updateSubGroup")


@drill("and minInSyncReplicas is", "cannot fail over: ")
def every_replica_is_required(site: Site) -> None:
    site.shell("castor config set minInSyncReplicas=3 inSyncReplicas=3 -yes")
    site.finding().run("castor config set", "-yes")


@drill("does not know the broker group")
def brokers_leave_out_a_name_server(site: Site) -> None:
    first, *others = site.name_servers
    site.shell(f"castor config set 'namesrvAddr={';'.join(n.address for n in others)}' -yes")
    for namesrv in site.name_servers:  # They forget the brokers, and the name servers that those have named.
        os.kill(part_of(site.hosts[namesrv.ip], "namesrv"), signal.SIGKILL)
    for broker in site.brokers:
        os.kill(part_of(site.hosts[broker.ip], "broker"), signal.SIGTERM)
    # A name server that remembers the group first waits a minute for it, and is reported as not ready meanwhile.
    site.finding(f"{first.address} does not know the broker group", seconds=120)
    site.await_in_sync(site.brokers)
    site.finding(f"{first.address} does not know the broker group").run("castor config set")


# One host alone has an address only if each has a network of its own.
drill_in_test("CastorFloatingIPMisplaced", file="tests/deploy/test_hosts.py",
              test="test_the_floating_ip_is_on_one_host_and_the_master_follows_it")


def edit_and_undo(site: Site, key: str, value: object, advice: str) -> None:
    host = site.follower_hosts()[0]
    file = host.directory / "castor.conf"
    right = file.read_text()
    file.write_text(re.sub(f"(?m)^{key}=.*", "", right) + f"{key}={value}\n")
    host.terminate()
    host.launch()
    site.finding(advice).says(host.name)
    file.write_text(right)
    host.terminate()
    host.launch()


@drill("settings that differ")
def one_hosts_file_is_edited(site: Site) -> None:
    edit_and_undo(site, "fileReservedTime", 1, "undo the edit")


@drill("protection is weaker than its group's")
def one_hosts_file_admits_everyone(site: Site) -> None:
    edit_and_undo(site, "authorizationEnabled", "false", "give authorizationEnabled the group's values in its file")


@drill("refuses this tool")
def the_tool_lacks_its_profile(site: Site) -> None:
    right, site.tool_env = site.tool_env, {"NAMESRV_ADDR": site.namesrv.address, "HOME": str(site.directory)}
    site.finding().says("CASTOR_PROFILE")
    site.tool_env = right


@drill("the master refuses this user")
def the_tool_has_an_applications_user(site: Site) -> None:
    right, site.tool_env = site.tool_env, {
        "NAMESRV_ADDR": site.namesrv.address, "HOME": str(site.directory), "ROCKETMQ_TLS_ENABLE": "true",
        "ROCKETMQ_ACCESS_KEY": USER, "ROCKETMQ_SECRET_KEY": PASSWORD}
    site.finding().says(f"User:{USER} has no permission")
    site.tool_env = right


def issue_old_certificates(site: Site, seconds_left: int) -> None:
    """Gives each host a certificate of the cluster's authority that is two years old."""
    (site.folder / "index").touch()
    (site.folder / "old.cnf").write_text(
        "[ca]\ndefault_ca=own\n[own]\ndatabase=index\nnew_certs_dir=.\nrand_serial=yes\nunique_subject=no\n"
        "default_md=sha256\npolicy=any\n[any]\ncommonName=supplied\n")
    start, end = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + s)) for s in (-730 * 86400, seconds_left))
    for host in site.hosts:
        output("sh", "-c", f"openssl req -new -key {host}/server.key -subj /CN=Castor -out request && openssl ca "
               f"-batch -notext -config old.cnf -cert ca.pem -keyfile ca.key -startdate {start} -enddate {end} "
               f"-in request -out old.pem && mv old.pem {host}/server.pem", cwd=site.folder)


@drill("CastorCertificateExpiring", "CastorCertificateInvalid")
def the_certificates_run_out(site: Site) -> None:
    for words, seconds_left in zip(site.findings, (86400, -60), strict=True):
        issue_old_certificates(site, seconds_left)
        printed = site.finding(words).run("castor init")  # The hosts run in the folders that it writes.
        expect(printed.count("/install certificate"), len(site.hosts), "the hosts to install")
        site.all_is_well()
