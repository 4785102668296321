"""Runs the manual's commands on the real systemd and keepalived. hosts_under_load.py adds official clients."""

import time

from tests.deploy.machine import run
from tests.deploy.operator_site import ADDRESS, SITE, SMALL, SiteTest
from tests.deploy.support import recipe
from tests.lib import manual
from tests.lib.checks import until, wait

THREE = ("mq0", "mq1", "mq2")
SERIAL = "openssl s_client -connect {}:10911 </dev/null 2>/dev/null | openssl x509 -noout -serial"
STATE = "systemctl show --property ActiveState,NRestarts,StatusText {}"
# This exceeds the time after which the master follows the floating IP, and the first pause between two such switches.
CALM_SECONDS = 45


class HostsTest(SiteTest):
    def test_a_single_server_grows_and_its_hosts_are_replaced_and_restored(self) -> None:
        self.open_site(*THREE, "mq3")
        self.on("mq0", f"printf '%s\\n' {' '.join(SMALL)} >>/etc/castor/castor.conf; systemctl enable --now castor")
        self.on("mq0", "mqadmin updateTopic -c DefaultCluster -t Orders")
        self.expect("echo first | ssh mq0 sudo castor produce Orders", "^")

        self.assertIn("all 3 replicas", self.follow("Three hosts"))
        self.assertIn("first", self.operate("castor consume Orders"))
        self.assertIn("all 3 replicas", self.on("mq2", "castor status"))
        refused = f"! CASTOR_PROFILE=off ROCKETMQ_TLS_ENABLE=true castor consume Orders -n {ADDRESS}:9876"
        self.assertNotIn("first", self.operate(refused))
        self.assertEqual(self.follow("Restarting a host").count("is in service again"), 3)

        self.expect("castor host drain mq0", "mq0 is drained")
        self.assertIn("mq0 is drained already", self.operate("! castor host drain mq1"))
        wait("the address to leave mq0", lambda: self.holders() in (["mq1"], ["mq2"]), pause=1)
        self.on("mq0", "systemctl stop castor")
        self.expect("castor status", "drained")
        self.assertIn("mq3 has replaced mq0", self.follow("Replacing a host"))
        self.expect("ssh mq1 sudo castor status", "(?s)mq3:9876.*all 3 replicas.*all is well")
        self.assertIn("first", self.operate("castor consume Orders -n mq3:9876"))
        self.on("mq0", "! systemctl start castor")
        self.assert_failed("mq0", "mq0 was replaced")

        before = self.operate(SERIAL.format("mq2"))
        self.follow("Renewing the certificates")
        wait("the new certificate", lambda: self.operate(SERIAL.format("mq2")) != before)

        self.follow("Connecting an application")
        self.follow("Backing up a cluster of hosts", "operate/backup.md")
        self.lose("mq1", "mq2", "mq3")
        self.open_site("mq1", "mq2", "mq3")
        restore = recipe("operate/backup.md", "Restoring a cluster of hosts")
        restore = restore.replace("mq0 mq1 mq2", "mq1 mq2 mq3").replace("mq0", "mq1")
        self.assertIn("all 3 replicas", self.operate(restore))
        self.assertIn("shop", self.operate("mqadmin listUser -c DefaultCluster"))
        self.lose("mq1")
        self.expect("echo second | castor produce Orders", "^")
        self.assertRegex(self.operate("castor consume Orders"), "(?s)(?=.*first)(?=.*second)")

    def test_a_copy_runs_beside_its_original(self) -> None:
        self.open_site(*THREE, "mq3")
        self.follow("Three hosts")
        self.operate("castor topic create Orders; echo first | castor produce Orders")
        self.follow("Backing up a cluster of hosts", "operate/backup.md")
        rehearsal = recipe("operate/backup.md", "Rehearsing a restoration")
        self.operate(rehearsal.replace("drill0 drill1 drill2", "mq3").replace("drill0", "mq3"))
        copy = "export CASTOR_PROFILE=$PWD/drill/profile; "
        self.operate(copy + "echo second | castor produce Orders")
        self.assertCountEqual(self.operate(copy + "castor consume Orders 2>/dev/null").split(), ["first", "second"])
        self.assertNotIn("second", self.operate("castor consume Orders"))

    def test_the_example_of_three_hosts(self) -> None:
        self.open_site(*THREE)
        outputs = self.follow_blocks("Three hosts")
        wait("the master at the address", lambda: self.holders() == [self.master()], pause=1)
        outputs[-1] = self.operate("castor status -wait 1m")  # The first may have come before that.
        manual.compare("deploy/hosts.md", "Three hosts", outputs)
        self.compare("Connecting an application")

        self.on("mq2", "systemctl stop castor; systemd-run --unit other nc -lk 8081")
        self.expect("ssh mq2 ss -ltn", ":8081")
        self.on("mq2", "! systemctl start castor")
        until("the reason", lambda: self.compare("A host that cannot start"), pause=1)

    def test_the_example_of_a_full_disk(self) -> None:
        page, heading = "operate/disks.md", "A full disk"
        self.open_site("mq0")
        self.on("mq0", f"printf '%s\\n' {' '.join(SMALL)} >>/etc/castor/castor.conf; systemctl enable --now castor")
        self.on("mq0", """castor status -wait 1m; castor topic create Orders -queues 1
            head -c 45000000 /dev/urandom | base64 -w 60000 | castor produce Orders
            castor consume Orders -group billing -count 1000 >/dev/null
            fallocate -l 27G /var/lib/castor/dump.tar""")
        self.expect("ssh mq0 sudo castor status || true", "cannot take sends")
        time.sleep(15)  # The broker deletes all but its last segment.
        manual.compare(page, heading, [self.on("mq0", "set +e\n" + block + "true")
                                       for block in manual.blocks(page, heading)])

    def test_the_example_of_two_sites(self) -> None:
        page = "deploy/sites.md"
        self.open_site(*THREE)
        self.compare("Setting the sites up", page)
        self.operate("castor topic create orders; echo first | castor produce orders")
        self.compare("Rehearsing a switch", page)

        run(SITE, "lan", "ip", "link", "set", "mq2", "down")
        time.sleep(3)
        self.on("mq0", "printf 'second\\nthird\\n' | castor produce orders -n mq0:9876")
        run(SITE, "cut", "mq0", "mq1")
        run(SITE, "lan", "ip", "link", "set", "mq2", "up")
        self.expect("castor status || true", "castor site revive west")
        self.compare("When the first site is lost", page)

        run(SITE, "up", "mq0", "mq1")
        rejoin, *others = manual.blocks(page, "The way home")
        for name in "mq0", "mq1":
            self.expect(f"ssh {name} {STATE.format('castor')}", "castor site rejoin")
            said = self.on(name, rejoin)
        manual.compare(page, "The way home", [said, *map(self.operate, others)])
        self.expect("castor site list", r"(?m)^east .* master ")
        self.assertCountEqual(self.operate("castor consume orders").split(), ["first", "second", "third"])

    def test_the_floating_ip_is_on_one_host_and_the_master_follows_it(self) -> None:
        self.open_site(*THREE)
        self.follow("Three hosts")
        (holder,) = self.holders()
        wait("the master at the address", lambda: self.master() == holder, pause=1)
        self.on(holder, "systemctl restart keepalived")
        wait("the master to follow", lambda: self.master() != holder and self.holders() == [self.master()], 120, 1)
        epoch, holders = self.status()["groups"][0]["masterEpoch"], self.holders()
        time.sleep(CALM_SECONDS)
        self.assertEqual((self.status()["groups"][0]["masterEpoch"], self.holders()), (epoch, holders))

        for name in THREE:
            self.on(name, "nft insert rule inet manual input ip protocol 112 drop")
        self.expect_misplaced(3)
        for name in THREE:
            self.on(name, "systemctl stop keepalived; systemctl reload nftables")
        self.expect_misplaced(0)
        self.assertEqual(self.status()["groups"][0]["masterEpoch"], epoch)
        for name in THREE:
            self.on(name, "systemctl start keepalived")
        self.operate("castor status -wait 1m")

        self.operate("ssh mq1 sudo reboot || true")
        self.expect("ssh mq1 sudo journalctl --list-boots", r"(?m)^ *-1 ")
        self.assertIn("all 3 replicas", self.operate("castor status -wait 2m"))

    def test_a_host_that_cannot_start_says_why(self) -> None:
        self.open_site(*THREE)
        self.on("mq2", "systemd-run --unit other nc -lk 8081")
        self.expect("ssh mq2 ss -ltn", ":8081")
        with self.assertRaisesRegex(AssertionError, "castor has not started on mq2: the proxy cannot listen"):
            self.follow("Three hosts")
        self.assert_failed("mq2", "8081.*already in use")
        self.assertRegex(self.operate("! castor status -wait 3s"), "after 3s: .*not in service: .*mq2")
        self.on("mq2", "mkdir /var/lib/castor/store; systemctl stop other")
        self.assertRegex(self.operate("! ssh mq2 sudo mq2/install"), "the broker cannot start: .*permission denied")
        self.assert_failed("mq2", "permission denied")
        self.operate("ssh mq2 sudo rmdir /var/lib/castor/store; castor status -wait 2m")  # It starts by itself.

        self.on("mq2", "kill -9 $(pgrep --oldest --full '^castor proxy')")
        self.expect("ssh mq2 sudo journalctl -u castor -p warning -o cat",
                    r"(?m)^error\s+server\s+the proxy has exited unexpectedly")
        self.assertNotIn("\ninfo", self.on("mq2", "journalctl -u castor -p warning -o cat"))
        self.on("mq2", "systemctl kill --kill-who main --signal KILL castor")
        self.expect(f"ssh mq2 {STATE.format('castor')}", "(?s)(?=.*NRestarts=[1-9])(?=.*=active)(?=.*=ready)")

        self.on("mq2", "mkdir /disk1; echo /var/lib/castor /disk1 none bind,noauto >>/etc/fstab")
        self.on("mq2", "echo storePathRootDir=/disk1/store >>/etc/castor/castor.conf; ! systemctl restart castor")
        self.assert_failed("mq2", "/disk1/store")
        self.on("mq2", recipe("operate/disks.md", "A store on another disk"))
        self.on("mq2", "systemctl stop castor; systemctl start castor")

        self.on("mq0", "echo objectStoreSecretKey=of-the-bucket >>/etc/castor/castor.conf; systemctl restart castor")
        self.on("mq1", "printf 'vrrp_script other {\n script /bin/true\n}\n' >>/etc/keepalived/keepalived.conf")
        for name, keepalived in {"mq0": "inactive", "mq1": "active"}.items():
            self.on(name, "apt-get purge castor; test -d /var/lib/castor/store/commitlog")
            self.assertEqual(self.on(name, "find /etc /var/lib/castor/profile -path '*castor*' 2>/dev/null || :"), "")
            self.on(name, "! grep -rs castor /etc/keepalived")
            self.on(name, "cd /var/lib/castor/parts; grep -q ^brokerName broker.conf; ! grep -r of-the-bucket .")
            self.assertEqual(self.on(name, "systemctl is-active keepalived || true").strip(), keepalived)

    def test_separate_daemons_are_confined_and_keep_a_store_elsewhere(self) -> None:
        self.open_site(*THREE)
        for number, (name, store) in enumerate(zip(THREE, ("/srv", "/home", "/var/tmp"), strict=True)):
            settings = " ".join([*SMALL, f"storePathRootDir={store}/store"])
            self.on(name, f"install -d -o castor {store}/store; sed -i /^storePathRootDir/d /etc/castor/broker.conf; "
                          f"printf '%s\\n' {settings} >>/etc/castor/broker.conf")
            self.on(name, recipe("deploy/daemons.md", "Three machines").replace("ID=n0", f"ID=n{number}"))
            self.on(name, f"test -d {store}/store/commitlog")
        names = "export NAMESRV_ADDR='mq0:9876;mq1:9876;mq2:9876'; "
        self.operate(names + "castor status -wait 2m; mqadmin updateTopic -c DefaultCluster -t Orders")
        self.operate(names + "mqadmin updateBrokerConfig -c DefaultCluster -k fileReservedTime -v 96")
        self.expect(names + "echo first | castor produce Orders", "^")
        self.on("mq0", "systemd-analyze security --threshold=29 castor{,-{namesrv,controller,broker,proxy,console}}")

        # The port keeper keeps the service alive, so that its supervisor starts the broker again.
        self.on("mq0", "kill -9 $(pgrep --newest --full '^/usr/bin/castor broker')")
        self.operate(names + "castor status -wait 2m")
        self.assertIn("first", self.operate(names + "castor consume Orders"))
        self.assertNotIn("not permitted", self.on("mq0", "journalctl -u 'castor*'"))

        self.on("mq1", "echo listenPort=22222222 >>/etc/castor/namesrv.conf; ! systemctl restart castor-namesrv")
        self.assert_failed("mq1", "listenPort", "castor-namesrv")

    def assert_failed(self, name: str, cause: str, unit: str = "castor") -> None:
        self.expect(f"ssh {name} {STATE.format(unit)}", f"(?s)(?=.*StatusText=.*{cause})(?=.*=deactivating)")
        self.assertRegex(self.on(name, f"journalctl -u {unit} -p err"), cause)

    def expect_misplaced(self, count: int) -> None:
        wait(f"{count} hosts with the address", lambda: len(self.holders()) == count, pause=1)
        wanted = ("CastorFloatingIPMisplaced", "critical")
        wait("the finding", lambda: wanted in [(f["name"], f["severity"]) for f in self.status()["findings"]])
        self.assertIn(ADDRESS, self.operate("! castor status -wait 1s"))
