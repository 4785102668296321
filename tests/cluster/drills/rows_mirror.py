"""A mirror from the recommended cluster to an open one."""

import re
import time

from tests.cluster.drills.cluster import Finding, Site
from tests.cluster.drills.neighbors import begin, name_servers, store
from tests.cluster.drills.table import drill
from tests.lib import clusters, frames
from tests.lib.checks import check, wait
from tests.lib.processes import output

TOPIC = "Payments"


class Mirror:
    """It has copied a first message."""

    def __init__(self, site: Site, topic_flags: str = "") -> None:
        self.site = site
        self.target = site.enter_context(clusters.single(site.directory / "target", keys={"maxMessageSize": 2048}))
        self.target.start()
        assert site.super_user
        source = {"ROCKETMQ_ACCESS_KEY": site.super_user[0], "ROCKETMQ_SECRET_KEY": site.super_user[1],
                  "TLS_CONFIG_FILE": str(site.directory / "tls")}
        (site.directory / "tls").write_text(f"tls.enable=true\ntls.client.trustCertPath={site.folder}/ca.pem\n")
        site.tool_env |= {f"MIRROR_FROM_{name}": value for name, value in source.items()}
        site.tool_env["DRILL_CLOCK"] = str(site.master_host().directory / "clock")
        site.shell(f"castor topic create {TOPIC} -queues 1 {topic_flags}")
        self.start()
        store(site.app(), TOPIC, "first")
        self.copies("first")

    def start(self, flags: str = "") -> None:
        sides = f"-from '{name_servers(self.site)}' -to {self.target.namesrv.address}"
        self.process = begin(self.site, f"castor mirror {sides} -topics {TOPIC} {flags}")

    def copies(self, body: str) -> None:
        self.process.wait("a copy", lambda: body.encode() in self.target.broker.pull(TOPIC, 0, 32).body, pause=0.5)

    def ask(self, finding: Finding) -> str:
        """Returns the output of the printed castor mirror status, which fails while there is trouble."""
        finding.says(f"-to {self.target.namesrv.address}")
        finding.says("With the mirror's environment")
        return finding.run("castor mirror status", code=1)


@drill("CastorMirrorStalled")
def the_target_refuses_a_message(site: Site) -> None:
    mirror = Mirror(site)
    store(site.app(), TOPIC, "x" * 3000)
    store(site.app(), TOPIC, "behind")
    site.finding()
    time.sleep(3)  # The mirror stores the cause with its next checkpoint.
    (skip,) = re.findall(r"-skip \S+", mirror.ask(site.finding()))
    mirror.process.terminate()
    mirror.start(skip)
    mirror.copies("behind")


@drill("CastorMirrorLagging")
def the_link_to_the_target_fails(site: Site) -> None:
    mirror = Mirror(site)
    rule = "INPUT", "-p", "tcp", "--dport", mirror.target.broker.port, "-j", "REJECT", "--reject-with", "tcp-reset"
    output("iptables", "-A", *rule)
    store(site.app(), TOPIC, "waiting")
    site.pass_time(11)
    finding = site.finding()
    check(mirror.target.broker.address in mirror.ask(finding), "the broker is not named")
    finding.says("check the link")
    output("iptables", "-D", *rule)
    mirror.copies("waiting")


@drill("CastorProcessDown", "CastorMirrorLostMessages")
def a_mirror_is_down_until_messages_expire(site: Site) -> None:
    mirror = Mirror(site, "-retention 1h")
    time.sleep(10)  # The brokers get its first report.
    mirror.process.close()
    store(site.app(), TOPIC, "expired")
    site.pass_time(130)
    time.sleep(50)
    wait("the expiry", lambda: site.app().call(frames.MIN_OFFSET, topic=TOPIC, queueId=0).fields.get("offset") == "2",
         pause=1)
    site.finding("CastorProcessDown: mirror").says("Start the host or process")
    mirror.start()
    finding = site.finding("CastorMirrorLostMessages")
    check("Total lost: 1" in mirror.ask(finding), "the loss is not counted")
    finding.says("Send them again")
    store(site.app(), TOPIC, "expired")
    mirror.copies("expired")
    site.finding("CastorMessagesMissed").run("castor missed dismiss", "-yes")
    site.pass_time(61)
