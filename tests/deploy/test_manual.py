"""Runs the tutorial, docs/deploy/install.md and docs/operate/backup.md on the unpacked archive."""

import re

from tests.deploy.support import DIST, VERSION, DeploymentTest, recipe

TOP = f"castor_{VERSION}_linux_amd64"
TUTORIAL, INSTALL = "start/tutorial.md", "deploy/install.md"
BODIES = r"(?m)^(first|second|third)$"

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
{recipe(TUTORIAL, "Kill the master", 1)}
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

    def test_from_the_archive_to_a_monitored_cluster(self):
        machine = self.installed()
        monitored = """
            until curl -s 127.0.0.1:9091/api/v1/query -d 'query=sum(up)' | grep '"8"'; do sleep 1; done
            curl -fsS 127.0.0.1:9091/api/v1/rules | grep -c alerting
            curl -fsS 127.0.0.1:8082 | grep -c broker-a
        """
        script = steps("Start three replicas", "Send a message", "Consume it")
        script += steps("Add the proxy and the console", "Monitor", page=INSTALL)
        script += steps("Kill the master") + monitored
        output = machine.sh(script + steps("Stop"))
        self.assertEqual(re.findall(BODIES, output), ["first", "second", "third"] * 2, output)
        self.until(machine, "! pgrep -a 'castor|^mq|prometheus'")

        output = machine.sh(steps("Start three replicas") + "bin/mqadmin printMsg -t Orders")
        self.assertCountEqual(re.findall(r"BODY: (\w+)", output), ["first", "second", "third"])

    def test_backup_across_a_failover_restores_into_a_new_cluster(self):
        old, new = self.installed(), self.installed()
        restore = recipe("operate/backup.md", "Restore into a new cluster")
        fill = "bin/castor bench send -n $NAMESRV_ADDR -t Bulk -size 16384 -messages 2000 -seconds 60\n"
        output = old.sh(steps("Start three replicas", "Send a message") + fill + KILL_MASTER_DURING_BACKUP)
        self.assertIn("starting over", output)
        new.copy(old.folder / "home" / TOP / "broker-a.backup", f"{new.workdir}/broker-a.backup")

        self.assertIn("already exists", old.sh("! bin/castor backup -g broker-a -o broker-a.backup"))
        self.assertIn('group "other"', old.sh("! bin/castor backup -g other -o other.backup"))
        self.assertIn("not empty", old.sh("! " + restore.splitlines()[0]))
        self.assertIn("verified", old.sh("rm broker-a.backup\n" + recipe("operate/backup.md", "Back up")))
        self.assertEqual(old.sh("stat -c '%a %n' *.backup*"), "600 broker-a.backup\n")
        old.sh("bin/castor backup -b 127.0.0.1:10931 -o - | bin/castor restore -i - -dir copy")
        self.assertIn("no problem found", old.sh("bin/castor doctor -dir copy"))
        self.until(old, "curl -fsS 127.0.0.1:5561/metrics", r"last_backup_timestamp_seconds{.*} [1-9]")
        queues = old.sh("bin/mqadmin topicStatus -t Bulk")
        old.close()

        controllers = recipe(TUTORIAL, "Start three replicas", 1)
        output = new.sh(controllers + restore + steps("Consume it", "Kill the master"))
        self.assertEqual(re.findall(BODIES, output), ["first", "second", "third"] * 2, output)
        self.assertEqual(new.sh("bin/mqadmin topicStatus -t Bulk"), queues)
