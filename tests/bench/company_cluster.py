"""A company's cluster: three hosts with cloud disks and a large store, and the applications that use it."""

import contextlib
import json
import os
import random
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from tests.bench import cloud_disk, pagecache, programs
from tests.lib import clusters, frames
from tests.lib.checks import check, wait
from tests.lib.frames import Fields
from tests.lib.ports import free_ports, listens
from tests.lib.processes import Process, execute, output
from tests.lib.servers import Server, start_all

QUEUES, BATCH, RATE, PATIENCE_SECONDS = 8, 8, 200, 600
# From 500 topics on, the store has this many messages of 1 KiB, in about 2,300 segments and 60 index files.
MESSAGES = 960_000
CAP_BYTES = 3 << 30
RESERVED_HOURS = 100_000  # Kept images must not expire.
KEYS: Fields = {
    "mappedFileSizeCommitLog": 512 << 10, "maxIndexNum": 50_000, "maxHashSlotNum": 1_000_000,
    "maxMessageSize": 128 << 10, "fileReservedTime": RESERVED_HOURS, "metricsExporterType": "PROM"}
# With these, Apache's brokers promise what Castor's do by default.
APACHE_KEYS: Fields = {**clusters.SHORT_SPIN, "brokerId": -1, "allAckInSyncStateSet": "true", "minInSyncReplicas": 2,
                       "inSyncReplicas": 2, "timerWheelEnable": "false"}


class Fleet(Process):
    """The applications of tests/bench/fleet."""

    def __init__(self, directory: Path, topics: int) -> None:
        super().__init__(directory, programs.fleet(), topics)

    def tell(self, *command: object) -> dict[str, Any]:
        """Returns the answer to a command."""
        assert self.process.stdout
        print(*command, file=self.process.stdin, flush=True)
        answer = self.process.stdout.readline()
        check(answer, f"the fleet has ended: {self.log()}")
        return dict(json.loads(answer))


class Company(clusters.Cluster):
    """Each host has a controller and a broker on one disk. The caller has entered a new network namespace."""

    def __init__(self, directory: Path, impl: str, binary: Path, topics: int) -> None:
        random.seed(0)  # All ports are free, so each run gets those that the images name.
        self.apache, self.binary, self.topics = impl == "java", binary, topics
        super().__init__(directory, impl, {**KEYS, **(APACHE_KEYS if self.apache else {})}, 3, 3,
                         clusters.CONTROLLER_KEYS if self.apache else {})
        self.depth = max(MESSAGES // (max(topics, 500) * QUEUES * BATCH), 2) * BATCH  # The messages of each queue.
        self.disks = {broker: cloud_disk.Disk(directory / f"disk{i}") for i, broker in enumerate(self.brokers)}
        self.cgroups = {broker: pagecache.memory_cgroup(self, f"company-{os.getpid()}-{broker.name}", CAP_BYTES)
                        for broker in self.brokers}
        for (broker, disk), controller in zip(self.disks.items(), self.controllers, strict=True):
            broker.store, controller.keys["controllerStorePath"] = disk.folder / "store", disk.folder / "controller"
            broker.keys = {key: value for key, value in broker.keys.items() if key not in clusters.ANY_DISK}
            broker.keys |= {"storePathRootDir": broker.store, "metricsPromExporterPort": free_ports(1)[0]}
            broker.jvm = ["-Xmx1g", "-Dtls.server.mode=disabled"]
        self.servers = [*self.brokers, *self.controllers, self.namesrv]
        for server in self.servers:
            server.program = [binary, f"mq{server.kind}"]
        self.exits: list[str] = []  # Servers that have ended by themselves, until that is reported.
        self.fleet = Fleet(directory / "fleet", topics)
        self.tell = self.fleet.tell
        self.console_port = free_ports(1)[0]
        self.console = Process(directory / "console", binary, "console", "-n", self.namesrv.address,
                               "-listen", f"127.0.0.1:{self.console_port}")

    def fill(self, images: Path) -> None:
        """Creates the disks' images. The consumer groups with odd numbers have read half of their messages."""
        with contextlib.ExitStack() as stack:
            for disk in self.disks.values():
                cloud_disk.create_image(images / disk.folder.name)
                stack.enter_context(cloud_disk.mounted(images / disk.folder.name, disk.folder))
            stack.callback(self._kill_all)
            for broker in self.brokers:  # A busy machine must not cause an election. Only this file has these keys.
                with broker.configure().open("a") as file:
                    file.write("controllerHeartBeatTimeoutMills=30000\nwatchdogTimeoutMillis=0\nslaveTimeout=60000\n"
                               "haMaxTimeSlaveNotCatchup=60000\nbrokerFastFailureEnable=false\n"
                               "syncFlushTimeout=60000\nosPageCacheBusyTimeOutMills=60000\n")
                stack.callback(broker.conf.unlink)
            self.heal()
            self._define_and_send()
            for server in *self.followers(), self.master(), *self.controllers:
                server.end(signal.SIGTERM, PATIENCE_SECONDS)

    def _define_and_send(self) -> None:
        port = self.master().port
        parts = [range(self.topics)[first:first + 250] for first in range(0, self.topics, 250)]
        for part in parts:
            frames.pipeline(port, frames.CREATE_TOPICS, [{}], json.dumps({"topicConfigList": [
                {"topicName": f"t{n}", "readQueueNums": QUEUES, "writeQueueNums": QUEUES, "perm": 6}
                for n in part]}).encode())
            frames.pipeline(port, frames.CREATE_GROUPS, [{}],
                            json.dumps({"groupConfigList": [{"groupName": f"g{n}"} for n in part]}).encode())
        self.tell("register", 0, self.topics)
        self.tell("fill", self.depth)
        for part in parts:
            frames.pipeline(port, frames.COMMIT_OFFSET, [
                {"consumerGroup": f"g{n}", "topic": f"t{n}", "queueId": queue, "commitOffset": self.committed(n)}
                for n in part for queue in range(QUEUES)])
        time.sleep(15 if self.apache else 2)  # The followers get the offsets.

    def committed(self, group: int) -> int:
        return self.depth // 2 if group % 2 else self.depth

    def open(self, images: Path) -> None:
        """Starts the servers, the console and the consumers on filled images."""
        self.binary.read_bytes()  # Its pages must not count as a broker's, or chill would drop them.
        for disk in self.disks.values():
            self.enter_context(disk).mount(images / disk.folder.name)
        self.callback(self._kill_all)
        self.callback(self.limit, cloud_disk.UNLIMITED)
        self.heal()
        self.tell("consume", self.depth)
        if self.apache:  # The JVMs compile their code.
            self.tell("rate", RATE)
            time.sleep(30)
        else:
            self.console.launch().wait("the port", lambda: listens(self.console_port))
            wait("the end of the fill's timeouts", lambda: "60000" not in self.tool("config get slaveTimeout", (0, 1)))

    def _kill_all(self) -> None:
        for process in self.fleet, self.console, *self.servers:
            process.close()
            process.running = False
        for cgroup in self.cgroups.values():  # A port keeper outlives its broker.
            for pid in (cgroup / "cgroup.procs").read_text().split():
                with contextlib.suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGKILL)

    def note_exits(self) -> None:
        for server in self.servers:
            if server.running and server.process.poll() is not None:
                self.exits.append(f"{server.name} with {server.end()}: {server.log().splitlines()[-1:]}")

    def heal(self) -> None:
        """Starts what does not run, waits for three replicas in sync, and turns the clients to the master."""
        def is_whole() -> bool:
            self.note_exits()
            check(len(self.exits) < len(self.servers), f"servers keep ending: {self.exits}")
            start_all(*(server for server in (self.namesrv, *self.controllers) if not server.running))
            for broker in self.brokers:
                if not broker.running:
                    (self.cgroups[broker] / "cgroup.procs").write_text(str(broker.launch().process.pid))
            return self.in_sync() == self.brokers and all(
                listens(broker.port) if self.apache else broker.is_ready() for broker in self.brokers)

        wait("three replicas in sync", is_whole, PATIENCE_SECONDS, 0.2)
        wait("the route of the master", lambda: self.routed().get("0") == self.master().address)
        if not self.fleet.running:
            self.fleet.launch(piped=True)
        self.tell("at", self.master().port)

    def limit(self, limits: tuple[float, float, float]) -> None:
        for disk in self.disks.values():
            disk.limit(limits)

    def chill(self, *brokers: Server) -> None:
        """Empties the page cache of some brokers, or of all, and leaves their disks limited."""
        def one(broker: Server) -> None:
            self.disks[broker].limit(cloud_disk.UNLIMITED)
            output("sync", "--file-system", self.disks[broker].folder)
            pagecache.evict_cgroup(self.cgroups[broker])
            self.disks[broker].limit()

        with ThreadPoolExecutor() as pool:
            list(pool.map(one, brokers or self.brokers))

    def tool(self, line: str, codes: tuple[int, ...] = (0,)) -> str:
        """Returns the output of a command of Castor, and adds it to the file `tools`."""
        done = execute(self.binary, *line.split(), env={"NAMESRV_ADDR": self.namesrv.address})
        text = done.stdout + done.stderr
        with (self.directory / "tools").open("a") as file:
            file.write(f"$ castor {line}\n{text}[{done.returncode}]\n")
        check(done.returncode in codes, f"it ended with {done.returncode}: {text[-300:]}")
        return text

    def set(self, setting: str) -> None:
        """Changes a setting of the whole broker group."""
        for broker in self.brokers if self.apache else [self.master()]:
            frames.pipeline(broker.port, frames.UPDATE_CONFIG, [{}], setting.encode(), PATIENCE_SECONDS)

    def epoch(self) -> int:
        return int(wait("the controllers", self.state)["masterEpoch"])

    def metrics_url(self, broker: Server) -> str:
        return f"http://{broker.ip}:{broker.keys['metricsPromExporterPort']}/metrics"
