"""Follows the key for passwords on three hosts: through its loss, and through the upgrade that brings it."""

import signal

from tests.deploy import visitor
from tests.deploy.checkout import CheckoutTest
from tests.deploy.machine import run
from tests.lib import REPOSITORY, manual

WITHOUT_KEY = "0.8.0"  # The last release whose castor init wrote no key.


class PasswordsTest(CheckoutTest):
    def test_a_lost_key_costs_no_message(self) -> None:
        first, *_ = hosts = self.init()
        self.serve(*hosts)
        self.fill(first)
        first.sh(f"echo old | castor user create shop -password-file - -produce {visitor.TOPIC}")
        for host in hosts:
            host.stop(signal.SIGTERM)
            host.sh("rm /etc/castor/auth.key")
        self.serve(*hosts)
        inner = "CASTOR_PROFILE=/var/lib/castor/profile"
        self.until(first, f"{inner} castor consume {visitor.TOPIC} | grep kept")
        self.assertIn("signature", first.sh("! castor user list"))

        make, passwords = manual.blocks("deploy/security.md", "A lost key")
        first.sh(make)
        for host in hosts:
            host.copy(first.folder / "home/auth.key", "/etc/castor/auth.key")
        first.sh("""sed 's/.*"password":"//; s/".*//' cluster/admin.json >admin.password; echo new >shop.password""")
        self.until(first, passwords)
        self.until(first, f"castor consume {visitor.TOPIC} | grep kept")
        self.until(first, f"echo x | ROCKETMQ_ACCESS_KEY=shop ROCKETMQ_SECRET_KEY=new castor produce {visitor.TOPIC}")
        for host in hosts:
            self.until(host, "curl -s 127.0.0.1:5557/metrics | grep 'auth_faults.* 0$'")

    def test_an_upgrade_brings_the_key_and_can_go_back(self) -> None:
        releases = dict(line.split() for line in (REPOSITORY / "scripts/releases").read_text().splitlines())
        old = run(REPOSITORY / "scripts/released", releases[WITHOUT_KEY], "castor", cwd=REPOSITORY).split()[-1]
        first, *_ = hosts = self.init(old)
        self.serve(*hosts, castor=old)
        self.fill(first)
        users: list[str] = []

        def add_user_and_try_all() -> None:
            self.until(first, "castor status | grep 'all 3 replicas'")
            users.append(name := f"user{len(users)}")
            first.sh(f"echo {name}-secret | castor user create {name} -password-file - -produce {visitor.TOPIC}")
            for host in hosts:
                self.until(host, "curl -s 127.0.0.1:5557/metrics | grep 'auth_faults.* 0$'")
            for user in users:
                self.until(first, f"echo x | ROCKETMQ_ACCESS_KEY={user} ROCKETMQ_SECRET_KEY={user}-secret "
                                  f"castor produce {visitor.TOPIC}")

        for castor in "castor", old, "castor":
            for host in hosts:
                host.stop(signal.SIGTERM)
                self.serve(host, castor=castor)
                self.until(host, "curl -fs 127.0.0.1:5557/readyz")
                add_user_and_try_all()
        first.sh("castor upgrade finish -yes")
        add_user_and_try_all()
        self.until(first, f"[ $(grep -rao sealed /var/lib/castor/store/commitlog | wc -l) -ge {len(users) + 2} ]")
        self.assert_no_password_in(first, f"{users[-1]}-secret", "/var/lib/castor")
        first.sh("castor init -renew; cmp cluster/auth.key /var/lib/castor/auth.key")
