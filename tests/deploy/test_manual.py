"""Runs the tutorial and the pages on daemons and installing on the unpacked archive."""

import re

from tests.deploy.support import DIST, VERSION, DeploymentTest, recipe

TOP = f"castor_{VERSION}_linux_amd64"
TUTORIAL, INSTALL, DAEMONS = "start/tutorial.md", "deploy/install.md", "deploy/daemons.md"
BODIES = r"(?m)^(first|second|third)$"
START_DAEMONS = recipe(DAEMONS, "Three replicas on one machine")
STOP_DAEMONS = "kill $(cat data/*.pid)\nrm data/*.pid\n"

KILL_MASTER = """
port=$(bin/castor status | awk '$1 == "master" { sub(/.*:/, "", $3); print $3 }')
master=$(basename $(grep -l "^listenPort=$port" conf/ha/*.conf) .conf)
kill -9 $(cat data/$master.pid)
"""

# The tutorial's failover, on the separate daemons.
FAIL_OVER = f"""
{KILL_MASTER}
echo third | bin/castor produce Orders
bin/castor consume Orders -group billing
start $master
until bin/castor status 2>&1 | grep -q 'all 3 replicas'; do sleep 1; done
bin/castor consume Orders
"""

# Pauses a backup part of the way through, kills the master, and lets the backup continue.
KILL_MASTER_DURING_BACKUP = f"""
while :; do
  bin/castor backup -g broker-a -o broker-a.backup &
  until [ -s broker-a.backup.*.partial ] || [ -e broker-a.backup ]; do :; done
  kill -STOP $! && [ -n "$(find . -name '*.partial' -size -16M)" ] && break
  kill -CONT $! || true
  wait $!
  rm broker-a.backup
done
{KILL_MASTER}
kill -CONT $!
wait $!
start $master
until bin/mqadmin status | grep 'all 3 replicas'; do sleep 1; done
"""


def steps(*headings, page=TUTORIAL):
    return "".join(recipe(page, heading) for heading in headings)


class ManualTest(DeploymentTest):
    def installed(self):
        machine = self.machine()
        for name in (f"{TOP}.tar.gz", "checksums.txt"):
            machine.copy(DIST / name, f"/home/{name}")
        self.assertIn(VERSION, machine.sh(steps("Archives and packages", page=INSTALL)).split("OK\n")[1])
        machine.workdir = f"/home/{TOP}"
        machine.env["NAMESRV_ADDR"] = "127.0.0.1:9876"
        return machine

    def test_the_tutorial_runs_in_the_archive(self):
        machine = self.installed()
        output = machine.sh(steps(
            "Start three replicas", "Send a message", "Consume it", "Kill the master", "Bring the host back", "Stop"))
        self.assertEqual(re.findall(BODIES, output), ["first", "second", "third"] * 2, output)
        self.until(machine, "! pgrep -a castor")

    def test_from_the_archive_to_a_monitored_cluster(self):
        machine = self.installed()
        monitored = """
            until curl -s 127.0.0.1:9091/api/v1/query -d 'query=sum(up)' | grep '"8"'; do sleep 1; done
            curl -fsS 127.0.0.1:9091/api/v1/rules | grep -c alerting
            curl -fsS 127.0.0.1:8082 | grep -c broker-a
        """
        script = START_DAEMONS + steps("Send a message", "Consume it")
        script += steps("Add the proxy and the console", "Monitor", page=DAEMONS)
        script += FAIL_OVER + monitored
        output = machine.sh(script + STOP_DAEMONS)
        self.assertEqual(re.findall(BODIES, output), ["first", "second", "third"] * 2, output)
        self.until(machine, "! pgrep -a 'castor|^mq|prometheus'")

        output = machine.sh(START_DAEMONS + "bin/mqadmin printMsg -t Orders")
        self.assertCountEqual(re.findall(r"BODY: (\w+)", output), ["first", "second", "third"])

    def test_backup_across_a_failover_restores_into_a_new_cluster(self):
        old, new = self.installed(), self.installed()
        restore = recipe(DAEMONS, "Restoring into a new cluster")
        fill = "bin/castor bench send -n $NAMESRV_ADDR -t Bulk -size 16384 -messages 2000 -seconds 60\n"
        output = old.sh(START_DAEMONS + steps("Send a message") + fill + KILL_MASTER_DURING_BACKUP)
        self.assertIn("starting over", output)
        new.copy(old.folder / "home" / TOP / "broker-a.backup", f"{new.workdir}/broker-a.backup")

        self.assertIn("already exists", old.sh("! bin/castor backup -g broker-a -o broker-a.backup"))
        self.assertIn('group "other"', old.sh("! bin/castor backup -g other -o other.backup"))
        self.assertIn("not empty", old.sh("! " + restore.splitlines()[0]))
        self.assertIn("verified", old.sh("rm broker-a.backup\n" + recipe(DAEMONS, "Backing up a broker group")))
        self.assertEqual(old.sh("stat -c '%a %n' *.backup*"), "600 broker-a.backup\n")
        old.sh("bin/castor backup -b 127.0.0.1:10931 -o - | bin/castor restore -i - -dir copy")
        self.assertIn("no problem found", old.sh("bin/castor doctor -dir copy"))
        self.until(old, "curl -fsS 127.0.0.1:5561/metrics", r"last_backup_timestamp_seconds{.*} [1-9]")
        queues = old.sh("bin/mqadmin topicStatus -t Bulk")
        old.close()

        controllers = recipe(DAEMONS, "Three replicas on one machine", 1)
        output = new.sh(controllers + restore + steps("Consume it") + FAIL_OVER)
        self.assertEqual(re.findall(BODIES, output), ["first", "second", "third"] * 2, output)
        self.assertEqual(new.sh("bin/mqadmin topicStatus -t Bulk"), queues)
