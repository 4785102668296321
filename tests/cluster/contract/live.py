"""The facts that a binary shows when the lists in the folder commands run against its own servers.

A list has one shell command on each line. Its facts are its success and the fields of the JSON that it prints. With
[--json] it runs without and with that flag. A line can begin with a mark:

    ?   It changes nothing, and is repeated until it shows the recorded facts, because the servers may need time.
    ~   It waits for the servers, and is repeated until it succeeds, also during a recording.
    !   It must fail, and its exit code is the fact. It counts only if the line before it has succeeded.
"""

import contextlib
import json
import os
import re
import socket
import socketserver
import struct
import subprocess
import threading
import urllib.request
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.cluster.contract.facts import Facts, json_fields, scraped
from tests.cluster.contract.files import alert_rules
from tests.lib import frames
from tests.lib.checks import check, eventually, wait
from tests.lib.ports import free_ports
from tests.lib.processes import Process

LISTS = Path(__file__).resolve().parent / "commands"
HEARTBEAT, ALERT_CONDITIONS = 34, 1991
PATIENCE_SECONDS = 15
STARTED = "boot success|startup successfully|(server|broker|controller) started"
SMALL_STORE = {"mappedFileSizeCommitLog": 8 << 20, "maxHashSlotNum": 1000, "maxIndexNum": 4000, "portKeeperMillis": 0,
               "watchdogTimeoutMillis": 0}


def commands(name: str) -> Iterator[tuple[str, str]]:
    """Yields the marks and the commands of a list."""
    for mark, line in re.findall(r"(?m)^(?:([?~!]) )?([^#\n].*)", (LISTS / f"{name}.txt").read_text()):
        yield mark, line.replace(" [--json]", "")
        if "[--json]" in line:
            yield mark, line.replace("[--json]", "--json")


def unrecorded(recorded: Facts) -> Facts:
    """Returns the commands that check nothing, because they are wrong or the records are older."""
    known = {subject.partition("$ ")[2] for subject, _ in recorded}
    return {(line, path.name) for path in LISTS.iterdir() for _, line in commands(path.stem) if line not in known}


class Site(contextlib.ExitStack):
    """A folder with servers of one binary, and the facts that they have shown."""

    def __init__(self, binary: Path, directory: Path, expected: Facts) -> None:
        super().__init__()
        self.binary, self.directory, self.expected = binary, directory, expected
        self.facts: Facts = set()
        self.exporters: dict[str, int] = {}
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

    def has(self, command: str) -> bool:
        return bool(re.search(rf"(?m)^ +{command} ", self.shell("castor -h 2>&1").stdout))

    def launch(self, name: str, ready: str, *arguments: object) -> None:
        process = self.enter_context(Process(self.directory / name, self.binary, *arguments, env=self.env).launch())
        process.wait("the start", lambda: re.search(ready, process.log()))

    def start(self, kind: str, name: str, keys: Mapping[str, object]) -> None:
        self.exporters[name] = self.port(name.upper() + "_METRICS")
        keys = {**keys, "bindAddress": "127.0.0.1", "metricsExporterType": "PROM",
                "metricsPromExporterHost": "127.0.0.1", "metricsPromExporterPort": self.exporters[name]}
        path = self.directory / f"{name}.conf"
        path.write_text(json.dumps(keys) if kind == "proxy" else "".join(f"{k}={v}\n" for k, v in keys.items()))
        self.launch(name, STARTED, kind, "-pc" if kind == "proxy" else "-c", path)

    def start_broker(self, name: str, **keys: object) -> int:
        port = self.port(name.upper())
        self.start("broker", name, {
            **SMALL_STORE, "brokerName": "broker-a", "brokerIP1": "127.0.0.1", "brokerIP2": "127.0.0.1",
            "listenPort": port, "haListenPort": port + 1, "storePathRootDir": self.directory / name / "store", **keys})
        return port

    def collect(self, is_subject: Callable[[str], bool], look: Callable[[], Facts]) -> None:
        """Looks until the recorded facts of some subjects have shown."""
        wanted = {fact for fact in self.expected if is_subject(fact[0])}

        def is_complete() -> bool:
            self.facts |= look()
            return wanted <= self.facts

        eventually(is_complete, PATIENCE_SECONDS, 0.3)

    def run(self, mark: str, line: str) -> bool:
        """Runs one line of a list, and reports whether it has succeeded."""
        subject = f"{self.directory.name}$ {line}"

        def look() -> Facts:
            done = self.shell(line)
            if (done.returncode != 0) != (mark == "!"):
                return set()
            return {(subject, fact) for fact in {f"exit {done.returncode}", *json_fields(done.stdout)}}

        if mark == "?":
            self.collect(subject.__eq__, look)
        else:
            self.facts |= wait(subject, look) if mark == "~" else look()
        return (subject, "exit 0") in self.facts

    def run_list(self, name: str) -> None:
        succeeded = False
        for mark, line in commands(name):
            if mark != "!":
                succeeded = self.run(mark, line)
            elif succeeded:
                self.run(mark, line)

    def scrape(self, name: str) -> None:
        server = f"{self.directory.name} {name}"

        def look() -> Facts:
            direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            with contextlib.suppress(OSError), direct.open(f"http://127.0.0.1:{self.exporters[name]}/metrics") as page:
                return scraped(server, page.read().decode())
            return set()

        self.collect(lambda subject: subject.startswith(server + " serves "), look)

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

    def note_alerts(self, title: str, line: str, subject: str) -> None:
        """Notes the arguments of the alerts about a subject by their values, which tell their meaning."""
        def look() -> Facts:
            printed = self.shell(line).stdout
            status = json.loads(printed) if printed.startswith("{") else {}
            return {(f"{title} {alert['name']} in {field}", f"args[{i}]={json.dumps(value)}")
                    for field in ("alerts", "findings") for alert in status.get(field, [])
                    if alert["subject"].startswith(subject) for i, value in enumerate(alert["args"])}

        self.collect(lambda name: name.startswith(title), look)


def alarming_relay(site: Site, broker: int, alerts: list[str]) -> int:
    """Starts a relay that stands for the name server and the broker, and reports every alert. It returns its port."""
    conditions = [{"name": name, "subject": "of" + name, "detail": "head\ntail", "value": 7000} for name in alerts]
    port = free_ports(1)[0]

    class Relay(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            while len(start := self.rfile.read(8)) == 8 and start[0] == 0:  # A TLS handshake ends the connection.
                size, header_size = struct.unpack(">ii", start)
                frame = self.rfile.read(size - 4)
                if start[4] == 0:
                    header = json.loads(frame[:header_size])
                    code, opaque = header["code"], header["opaque"]
                else:
                    code, opaque = struct.unpack(">H3xi", frame[:9])
                if code == ALERT_CONDITIONS:
                    reply = frames.Reply(0, "", {}, json.dumps({"conditions": conditions}).encode())
                else:
                    target = site.names_port if code == frames.CLUSTER_INFO else broker
                    reply = frames.exchange(target, [frames.encode(code, {})])[0]
                body = reply.body.replace(b"127.0.0.1:%d" % broker, b"127.0.0.1:%d" % port)
                self.wfile.write(frames.encode(reply.code, reply.fields, body, flag=1, opaque=opaque))

    server = site.enter_context(socketserver.ThreadingTCPServer(("127.0.0.1", port), Relay))
    threading.Thread(target=server.serve_forever).start()
    site.callback(server.shutdown)
    return port


def single(site: Site, tree: Path) -> None:
    site.start("namesrv", "namesrv", {"listenPort": site.names_port})
    broker = site.start_broker("broker", metricsExporterCompat="true", enableLmq="true", enableMultiDispatch="true")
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
    site.scrape("broker")
    site.note_alerts("raised", "mqadmin status --json", "mixed")
    relay = alarming_relay(site, broker, [rule["alert"] for rule in alert_rules(tree)])
    site.note_alerts("relayed", f"mqadmin status --json -n 127.0.0.1:{relay}", "of")
    site.run_list("changes")


def replicated(site: Site, _: Path) -> None:
    site.start("namesrv", "namesrv", {"listenPort": site.names_port})
    site.start("controller", "controller", {
        "controllerDLegerGroup": "g", "controllerDLegerPeers": f"n0-127.0.0.1:{site.port('CONTROLLER')}",
        "controllerDLegerSelfId": "n0", "controllerStorePath": site.directory / "controller/store"})
    for name in ("broker", "follower"):
        site.start_broker(name, enableControllerMode="true", controllerAddr=site.env["CONTROLLER"],
                          brokerNotActiveTimeoutMillis=60000, controllerHeartBeatTimeoutMills=60000)
        site.run("~", "mqadmin clusterList | grep broker-a")
    if site.has("proxy"):
        site.start("proxy", "proxy", {"rocketMQClusterName": "DefaultCluster", "grpcServerPort": site.port("PROXY"),
                                      "remotingListenPort": site.port("PROXY_REMOTING")})
    site.run("~", "mqadmin status")
    site.run_list("messages")
    for name in site.exporters:
        site.scrape(name)
    site.run_list("replicas")


def protected(site: Site, _: Path) -> None:
    """Runs daemons with users, for the releases without castor init."""
    if "createUser" in site.shell("mqadmin -h 2>&1").stdout:
        site.start("namesrv", "namesrv", {"listenPort": site.names_port})
        site.start_broker("broker", authenticationEnabled="true", authorizationEnabled="true",
                          initAuthenticationUser='{"username":"admin","password":"admin-secret"}')
        site.env |= {"ROCKETMQ_ACCESS_KEY": "admin", "ROCKETMQ_SECRET_KEY": "admin-secret"}
        site.run_list("users")


def host(site: Site, _: Path) -> None:
    """Runs the files of castor init, with TLS and users."""
    site.run_list("offline")
    if site.has("init"):
        site.exporters["server"] = site.port("BROKER_METRICS")
        keys = {**SMALL_STORE, "dataDir": site.directory / "data", "namesrv.listenPort": site.names_port,
                "broker.listenPort": site.port("BROKER"), "grpcServerPort": site.port("PROXY"),
                "metricsPromExporterPort": site.exporters["server"], "console.listen": "off"}
        done = site.shell("castor init 127.0.0.1" + "".join(f" -set {key}={value}" for key, value in keys.items()))
        check(done.returncode == 0, done.stderr)
        site.launch("server", "server is ready", "server", "-c", site.directory / "cluster/127.0.0.1/castor.conf")
        site.env["CASTOR_PROFILE"] = str(site.directory / "cluster/profile")
        site.run_list("users")
        site.scrape("server")


def observe(binary: Path, tree: Path, work: Path, expected: Facts) -> Facts:
    """Returns the facts of all sites. It waits a while for those that are expected."""
    def visit(scenario: Callable[[Site, Path], None]) -> Facts:
        with Site(binary, work / scenario.__name__, expected) as site:
            scenario(site, tree)
        return site.facts

    with ThreadPoolExecutor() as pool:
        return set.union(*pool.map(visit, (single, replicated, protected, host)))
