"""The facts that a binary shows when the lists in the folder commands run against its own servers.

A list has one shell command on each line. Its facts are its success and the fields of the JSON that it prints. With
[--json] it runs without and with that flag. A line can begin with a mark:

    ?   It changes nothing, and is repeated until it shows the recorded facts, because the servers may need time.
    ~   It waits for the servers, and is repeated until it succeeds, also during a recording.
    !   It must fail, and its exit code is the fact.
"""

import contextlib
import json
import os
import re
import socket
import subprocess
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.cluster.contract.facts import Facts, json_fields
from tests.lib import frames
from tests.lib.checks import check, eventually, wait
from tests.lib.ports import free_ports
from tests.lib.processes import Process

LISTS = Path(__file__).resolve().parent / "commands"
HEARTBEAT = 34
PATIENCE_SECONDS = 15
STARTED = "boot success|startup successfully"
SMALL_STORE = {"mappedFileSizeCommitLog": 8 << 20, "maxHashSlotNum": 1000, "maxIndexNum": 4000, "portKeeperMillis": 0,
               "watchdogTimeoutMillis": 0}


def commands(name: str) -> Iterator[tuple[str, str]]:
    """Yields the marks and the commands of a list."""
    for mark, line in re.findall(r"(?m)^(?:([?~!]) )?([^#\n].*)", (LISTS / f"{name}.txt").read_text()):
        yield mark, line.replace(" [--json]", "")
        if "[--json]" in line:
            yield mark, line.replace("[--json]", "--json")


def unrecorded(recorded: Facts) -> Facts:
    """Returns the commands that check nothing, because they are wrong or the record is older."""
    known = {subject.partition("$ ")[2] for subject, _ in recorded}
    return {(line, path.name) for path in LISTS.iterdir() for _, line in commands(path.stem) if line not in known}


class Site(contextlib.ExitStack):
    """A folder with servers of one binary, and the facts that they have shown."""

    def __init__(self, binary: Path, directory: Path, expected: Facts) -> None:
        super().__init__()
        self.binary, self.directory, self.expected = binary, directory, expected
        self.facts: Facts = set()
        (directory / "bin").mkdir(parents=True)
        for name in ("castor", "mqadmin"):
            (directory / "bin" / name).symlink_to(binary)
        self.env = {"PATH": f"{directory}/bin:{os.defpath}", "HOME": str(directory), "TZ": "UTC"}
        self.names_port = self.port("NAMESRV_ADDR")

    def port(self, variable: str) -> int:
        """Reserves a port with those that a broker needs beside it, and gives the commands its address."""
        port = free_ports(4)[2]
        self.env[variable] = f"127.0.0.1:{port}"
        return port

    def shell(self, line: str) -> subprocess.CompletedProcess[str]:
        done = subprocess.run(["bash", "-o", "pipefail", "-c", line], env=self.env, cwd=self.directory, text=True,
                              stdin=subprocess.DEVNULL, capture_output=True, errors="replace", timeout=120)
        with (self.directory / "transcript").open("a") as transcript:
            transcript.write(f"$ {line} => {done.returncode}\n{done.stderr}{done.stdout}\n")
        return done

    def launch(self, name: str, ready: str, *arguments: object) -> None:
        process = self.enter_context(Process(self.directory / name, self.binary, *arguments, env=self.env).launch())
        process.wait("the start", lambda: re.search(ready, process.log()))

    def start(self, kind: str, name: str, keys: Mapping[str, object]) -> None:
        keys = {**keys, "bindAddress": "127.0.0.1"}
        path = self.directory / f"{name}.conf"
        path.write_text(json.dumps(keys) if kind == "proxy" else "".join(f"{k}={v}\n" for k, v in keys.items()))
        self.launch(name, STARTED, kind, "-pc" if kind == "proxy" else "-c", path)

    def start_broker(self, name: str, **keys: object) -> int:
        port = self.port(name.upper())
        self.start("broker", name, {
            **SMALL_STORE, "brokerName": "broker-a", "brokerIP1": "127.0.0.1", "brokerIP2": "127.0.0.1",
            "listenPort": port, "haListenPort": port + 1, "storePathRootDir": self.directory / name / "store", **keys})
        return port

    def run(self, mark: str, line: str) -> None:
        """Runs one line of a list."""
        subject = f"{self.directory.name}$ {line}"

        def look() -> Facts:
            done = self.shell(line)
            if (done.returncode != 0) != (mark == "!"):
                return set()
            return {(subject, fact) for fact in {f"exit {done.returncode}", *json_fields(done.stdout)}}

        def is_complete() -> bool:
            self.facts |= look()
            return all(fact in self.facts for fact in self.expected if fact[0] == subject)

        if mark == "?":
            eventually(is_complete, PATIENCE_SECONDS, 0.3)
        else:
            self.facts |= wait(subject, look) if mark == "~" else look()

    def run_list(self, name: str) -> None:
        for mark, line in commands(name):
            self.run(mark, line)

    def join(self, port: int, client: str, tag: str) -> None:
        """Connects a producer, which is also a member of the consumer group mixed, until the site ends."""
        subscription = {"topic": "Orders", "subString": tag, "tagsSet": [tag], "codeSet": [ord(tag)],
                        "subVersion": 1, "expressionType": "TAG"}
        beat = {"clientID": client, "producerDataSet": [{"groupName": "checkout"}], "consumerDataSet": [{
            "groupName": "mixed", "consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING",
            "consumeFromWhere": "CONSUME_FROM_LAST_OFFSET", "subscriptionDataSet": [subscription]}]}
        connection = self.enter_context(socket.create_connection(("127.0.0.1", port), 60))
        connection.sendall(frames.encode(HEARTBEAT, {}, json.dumps(beat).encode()))
        check(connection.recv(1), "the broker did not answer a heartbeat")


def single(site: Site) -> None:
    site.start("namesrv", "namesrv", {"listenPort": site.names_port})
    broker = site.start_broker("broker", enableLmq="true", enableMultiDispatch="true")
    site.run_list("messages")
    commit = {"consumerGroup": "billing", "topic": "Orders", "queueId": 0, "commitOffset": 1}
    frames.pipeline(broker, frames.COMMIT_OFFSET, [commit])
    frames.pipeline(broker, frames.PULL, [commit | {"queueOffset": 1, "maxMsgNums": 1, "sysFlag": 4, "subVersion": 0,
                                                    "suspendTimeoutMillis": 0, "subscription": "*"}])
    sent = re.findall(r"7F000001[0-9A-F]{24}", site.shell("mqadmin printMsg -t Orders").stdout)
    site.env["ID"] = next(i for i in sent if int(i[8:16], 16) == broker)
    frames.pipeline(broker, frames.SEND_BACK, [{"offset": int(site.env["ID"][16:], 16), "group": "billing",
                                                "delayLevel": -1, "unitMode": "false"}])
    for client, tag in (("first", "A"), ("second", "B"), ("third", "B")):
        site.join(broker, client, tag)
    site.run_list("reading")
    site.run_list("changes")


def replicated(site: Site) -> None:
    site.start("namesrv", "namesrv", {"listenPort": site.names_port})
    site.start("controller", "controller", {
        "controllerDLegerGroup": "g", "controllerDLegerPeers": f"n0-127.0.0.1:{site.port('CONTROLLER')}",
        "controllerDLegerSelfId": "n0", "controllerStorePath": site.directory / "controller/store"})
    for name in ("broker", "follower"):
        site.start_broker(name, enableControllerMode="true", controllerAddr=site.env["CONTROLLER"],
                          brokerNotActiveTimeoutMillis=60000, controllerHeartBeatTimeoutMills=60000)
        site.run("~", "mqadmin clusterList | grep broker-a")
    site.start("proxy", "proxy", {"rocketMQClusterName": "DefaultCluster", "grpcServerPort": site.port("PROXY"),
                                  "remotingListenPort": site.port("PROXY_REMOTING")})
    site.run("~", "mqadmin status")
    site.run_list("messages")
    site.run_list("replicas")


def host(site: Site) -> None:
    """Runs the files of castor init, with TLS and users."""
    site.run_list("offline")
    keys = {**SMALL_STORE, "dataDir": site.directory / "data", "namesrv.listenPort": site.names_port,
            "broker.listenPort": site.port("BROKER"), "grpcServerPort": site.port("PROXY"),
            "metricsPromExporterPort": site.port("BROKER_METRICS"), "console.listen": "off"}
    done = site.shell("castor init 127.0.0.1" + "".join(f" -set {key}={value}" for key, value in keys.items()))
    check(done.returncode == 0, done.stderr)
    site.launch("server", "server is ready", "server", "-c", site.directory / "cluster/127.0.0.1/castor.conf")
    site.env["CASTOR_PROFILE"] = str(site.directory / "cluster/profile")
    site.run_list("users")


def observe(binary: Path, work: Path, expected: Facts) -> Facts:
    """Returns the facts of all sites. It waits a while for those that are expected."""
    def visit(scenario: Callable[[Site], None]) -> Facts:
        with Site(binary, work / scenario.__name__, expected) as site:
            scenario(site)
        return site.facts

    with ThreadPoolExecutor() as pool:
        return set.union(*pool.map(visit, (single, replicated, host)))
