"""Kafka in KRaft mode. Each node is a broker and a controller, and has a replica of every partition."""

import itertools
import json
import secrets
import subprocess
from pathlib import Path

from tests.bench import programs
from tests.bench.model import KAFKA
from tests.bench.peers import Peer
from tests.lib import builds

LOAD = Path(__file__).with_name("KafkaLoad.java")
# The heap and the collector of Kafka's own start script.
JVM = ("-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
       "-XX:MaxInlineLevel=15")
# The files of a deleted topic go at once, so that a measurement does not share the disk with its warm-up.
PROMPT_DELETION = {"log.segment.delete.delay.ms": 100, "log.initial.task.delay.ms": 0}

_topics = (f"bench{number}" for number in itertools.count())


class Kafka(Peer):
    impl = KAFKA
    client: subprocess.Popen[str] | None = None  # One JVM makes all loads, so that it is warm too.

    def produce(self, warmup: float, seconds: float) -> dict:
        """Returns the figures of KafkaLoad.java, which explains the arguments."""
        if not self.client:
            nodes = ",".join(f"127.0.0.1:{self.client_ports[node]}" for node in self.nodes)
            with (self.directory / "client.log").open("w") as log:
                self.client = subprocess.Popen(["java", *JVM, "-cp", programs.kafka(), LOAD, nodes], env=self.env,
                                               text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log)
        assert self.client.stdout
        print(next(_topics), warmup, seconds, file=self.client.stdin, flush=True)
        if not (line := self.client.stdout.readline()):
            raise RuntimeError(f"Kafka's client has ended: {(self.directory / 'client.log').read_text()[-2000:]}")
        return dict(json.loads(line))

    def __exit__(self, *_: object) -> None:
        if self.client:
            self.client.kill()
            self.client.communicate()
        super().__exit__()

    def _start(self) -> None:
        cluster_id, path = f"A{secrets.token_hex(10)}A", programs.kafka()  # 16 bytes in Base64.
        files = [self._configure(node) for node in self.nodes]
        for file in files:
            self._output("java", *builds.QUICK_JVM, "-cp", path, "kafka.tools.StorageTool", "format",
                         "--cluster-id", cluster_id, "--config", file)
        for node, file in enumerate(files):
            self._spawn(f"node{node}", "java", *JVM, "-cp", path, "kafka.Kafka", file)

    def _configure(self, node: int) -> Path:
        client, controller = (f"127.0.0.1:{ports[node]}" for ports in (self.client_ports, self.cluster_ports))
        keys = PROMPT_DELETION | {
            "node.id": node, "process.roles": "broker,controller", "log.dirs": self.directory / f"node{node}/log",
            "listeners": f"PLAINTEXT://{client},CONTROLLER://{controller}", "controller.listener.names": "CONTROLLER",
            "advertised.listeners": f"PLAINTEXT://{client}",
            "controller.quorum.voters": ",".join(f"{n}@127.0.0.1:{self.cluster_ports[n]}" for n in self.nodes),
            "min.insync.replicas": min(2, len(self.nodes)), "auto.create.topics.enable": "false",
        }
        file = self.directory / f"node{node}.properties"
        file.write_text("".join(f"{key}={value}\n" for key, value in keys.items()))
        return file
