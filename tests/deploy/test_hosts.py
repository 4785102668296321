"""Runs the commands of docs/deploy/hosts.md, with the real keepalived. hosts_under_load.py adds official clients."""

from tests.deploy.operator_site import ADDRESS, SMALL, SiteTest
from tests.lib.checks import wait

SERIAL = "openssl s_client -connect {}:10911 </dev/null 2>/dev/null | openssl x509 -noout -serial"


class HostsTest(SiteTest):
    def test_a_single_server_grows_and_a_drained_host_is_replaced(self) -> None:
        self.open_site("mq0", "mq1", "mq2", "mq3")
        self.hosts["mq0"].as_root(f"printf '%s\\n' {' '.join(SMALL)} >>/etc/castor/castor.conf")
        self.operate("ssh mq0 sudo systemctl restart castor")
        self.expect("ssh mq0 mqadmin updateTopic -c DefaultCluster -t Orders", "success")
        self.expect("echo first | ssh mq0 castor produce Orders", "^")

        self.follow("Three hosts")
        self.expect("castor status", "(?s)all 3 replicas.*all is well")
        self.assertIn("first", self.operate("castor consume Orders"))
        self.assertIn("all 3 replicas", self.operate("ssh mq2 sudo castor status"))
        refused = f"! CASTOR_PROFILE=off ROCKETMQ_TLS_ENABLE=true castor consume Orders -n {ADDRESS}:9876"
        self.assertNotIn("first", self.operate(refused))

        self.expect("castor host drain mq0", "mq0 is drained")
        self.assertIn("mq0 is drained already", self.operate("! castor host drain mq1"))
        wait("the address to leave mq0", lambda: self.holders() in (["mq1"], ["mq2"]))
        self.operate("ssh mq0 sudo systemctl stop castor")
        self.expect("castor status", "drained")
        self.assertIn("mq3 has replaced mq0", self.follow("Replacing a host"))
        self.expect("ssh mq1 sudo castor status", "(?s)mq3:9876.*all 3 replicas.*all is well")
        self.assertIn("first", self.operate("castor consume Orders -n mq3:9876"))

        before = self.operate(SERIAL.format("mq2"))
        self.follow("Renewing the certificates")
        wait("the new certificate", lambda: self.operate(SERIAL.format("mq2")) != before)
