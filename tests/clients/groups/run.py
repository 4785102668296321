#!/usr/bin/env python3
"""Runs the commands of docs/operate/groups.md under Java and gRPC load: one group, three, and the last two.

Each group has three replicas. During the retirement the command and the group's master are killed. The clients and the
commands keep their default intervals, so a run takes about ten minutes. The argument is a folder to keep the logs in.
"""

import contextlib
import shlex
import sys
import tempfile
import threading
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[3]))

from tests.clients.groups.load import TYPES, Stream
from tests.lib import BIN, builds, frames, manual
from tests.lib.checks import check, expect, wait
from tests.lib.clusters import SMALL_SEGMENTS, TOLERANT, Cluster
from tests.lib.drivers import Driver
from tests.lib.processes import Process, output
from tests.lib.servers import Server, start_all
from tests.lib.suites import exit_on_sigterm

HERE = Path(__file__).resolve().parent
KEYS = {**SMALL_SEGMENTS, **TOLERANT, "autoCreateTopicEnable": "false", "transactionCheckInterval": 10000}
ROUTE_SECONDS = 35  # All clients have then read the routes again.


class Site:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.first = cluster, list(cluster.brokers)
        self.env = {"NAMESRV_ADDR": cluster.namesrv.address, "ROCKETMQ_HOME": str(cluster.directory),
                    "TMPDIR": str(cluster.directory)}
        self.killed_ms = 0

    def run(self, line: str) -> str:
        program, *words = shlex.split(line)
        text = output(BIN / program, *words, env=self.env, seconds=600)
        print(f"$ {line}\n{text}", end="", flush=True)
        return text

    def start_group(self, name: str) -> list[Server]:
        brokers = [self.cluster.add_broker(keys={"brokerName": name}) for _ in range(3)]
        start_all(*brokers)
        wait(f"the replicas of {name}", lambda: len(self.recorded(name).get("inSyncReplicas", [])) == 3)
        return brokers

    def recorded(self, name: str) -> dict[str, list[object]]:
        answers = (controller.call(frames.SYNC_STATE, [name]).json() for controller in self.cluster.controllers)
        return next((dict(a["replicasInfoTable"].get(name, {})) for a in answers if a), {"unknown": []})

    def start_load(self) -> list[Stream]:
        cluster, streams = self.cluster, []
        proxy = cluster.add_proxy({}).start()
        for name, artifacts, address, verbs in (
            ("Remoting", builds.CLIENT, cluster.namesrv.address, [*TYPES, "static"]),
            ("Grpc", "client-java:5.2.0", proxy.address, ["keyed", "timer", "transaction", "static"]),
        ):
            home = cluster.directory / name
            command = builds.java(home, name, HERE / f"{name}.java", artifacts=artifacts)
            driver = cluster.enter_context(Driver(home, *command, address))
            for verb in verbs:
                streams.append(stream := Stream(driver, "keyed" if verb == "static" else verb, f"{name}_{verb}"))
                topic, queues = f"-c DefaultCluster -t {stream.topic}", "" if verb == "static" else "-r 4 -w 4"
                if verb == "static":
                    self.run(f"mqadmin updateStaticTopic {topic} -qn 6")
                self.run(f"mqadmin updateTopic {topic} {queues} -a +message.type={TYPES[stream.verb]}")
                orderly = stream.verb == "keyed"
                self.run(f"mqadmin updateSubGroup -c DefaultCluster -g {stream.topic} -o {str(orderly).lower()}")
                driver("orderly" if orderly else "consume", stream.topic, stream.topic)
        return streams

    def retire_with_faults(self, line: str) -> None:
        """Kills the command and the master as the handover begins, and brings that replica back when it is missed."""
        def launch(name: str) -> Process:
            command = Process(self.cluster.directory / name, BIN / "castor", *shlex.split(line)[1:], env=self.env)
            return self.cluster.enter_context(command).launch()

        master, command = self.cluster.master(), launch("retire")
        wait("the handover", lambda: master.status("retirement") == "draining", 300, 0.02)
        master.end()
        self.killed_ms = int(time.time() * 1000)
        command.end()
        print(f"$ {line}\n{command.log()}(The command and the master were killed.)", flush=True)
        self.cluster.successor(master)
        command = launch("retire-again")
        command.wait("the missing replica", lambda: "does not answer" in command.log(), 600, 1)
        master.launch()
        code = command.process.wait(300)
        print(f"$ {line}\n{command.log()}", end="", flush=True)
        expect(code, 0, "the exit code of the command")
        expect([broker.process.wait(60) for broker in self.first], [0] * 3, "the exit codes of the brokers")
        expect(self.recorded("broker-a"), {}, "the controllers' record")
        expect(self.cluster.routed(), {}, "the name server's record")

    def dead_letters(self, group: str) -> int:
        rows = self.run(f"mqadmin topicStatus -t %DLQ%{group}").splitlines()[1:]
        return sum(int(row.split()[3]) for row in rows if row.startswith("broker-"))


def printed_commands() -> list[str]:
    return manual.blocks("operate/groups.md", "Retiring a group")[0].splitlines()


def walk(directory: Path) -> None:
    with Cluster(directory, "castor", KEYS, 3, 3).start() as cluster:
        site, stop = Site(cluster), threading.Event()
        cluster.callback(stop.set)
        streams = site.start_load()
        producers = [threading.Thread(target=stream.produce, args=(stop,)) for stream in streams]
        for producer in producers:
            producer.start()
        wait("messages", lambda: all(s.deliveries() for s in streams if s.verb != "delayed"), 180)
        later = site.start_group("broker-b") + site.start_group("broker-c")
        ordered = ",".join(stream.topic for stream in streams if stream.topic.endswith("_keyed"))
        site.run("castor group add broker-c -yes")
        time.sleep(ROUTE_SECONDS)
        expect({s.topic: s.failures for s in streams if s.failures}, {}, "the sends that an addition has failed")
        for line in printed_commands():
            line = line.replace("Orders", ordered)
            if " retire " in line and "-dry-run" not in line:
                site.retire_with_faults(line)
            else:
                site.run(line)
        check(site.killed_ms, "the page retires no group")
        stop.set()
        for producer in producers:
            producer.join()
        for stream in streams:
            print(stream.verify(site.killed_ms), flush=True)
        poison = next(stream for stream in streams if stream.verb == "poison")
        dead, delivered = site.dead_letters(poison.topic), poison.deliveries()
        check(len({body for body, _, _ in delivered}) <= dead <= len(delivered),
              f"{dead} dead letters after {len(delivered)} deliveries")
        check(all(broker.process.poll() is None for broker in later), "a broker of another group has ended")
    print("ok")


if __name__ == "__main__":
    exit_on_sigterm()
    with contextlib.nullcontext(sys.argv[1]) if sys.argv[1:] else tempfile.TemporaryDirectory() as folder:
        walk(Path(folder))
