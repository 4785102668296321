"""The cluster that the manual recommends, on which the client suites run.

Three hosts run `castor server` on the files of `castor init`, with a memory cap. Clients use TLS and an ordinary user,
and know one address, which leads to a follower.

    with Recommended(directory).start() as cluster:
        client = Driver(home, *command, cluster.namesrv.address, env=cluster.client_env)
        cluster.drain_master()
        cluster.heal()
        cluster.kill_master()
"""

import json
import signal
import ssl
from collections.abc import Callable
from pathlib import Path

from tests.lib import CASTOR, clusters, frames
from tests.lib.balancer import Balancer
from tests.lib.checks import check, expect, wait
from tests.lib.clusters import ANY_DISK, BROKER_NAME, CLUSTER_NAME, FEATURES, SMALL_SEGMENTS, Cluster
from tests.lib.frames import Fields
from tests.lib.hosts import Host, Part
from tests.lib.ports import free_ports, listens
from tests.lib.processes import output
from tests.lib.servers import Server

HOSTS, GROUP_IP = ("127.0.0.2", "127.0.0.3", "127.0.0.4"), "127.0.0.10"
USER, PASSWORD = "app", "app-secret"
# The suites of client behaviour start many JVMs at once, which must not cause an election.
SUITE_KEYS: Fields = {**FEATURES, "controllerHeartBeatTimeoutMills": 3000, "watchdogTimeoutMillis": 0}
# The manual prescribes this for Go's remoting client, which has no TLS. The other clients still use TLS.
ALSO_PLAIN_TEXT: Fields = {"tls.server.mode": "permissive"}


class Recommended(Cluster):
    """keys go to `castor init -set`. namesrv, entry() and proxy are the addresses for clients.

    With direct there is no groupAddress, so the routes lead clients to the master itself.
    """

    def __init__(self, directory: Path, keys: Fields = SUITE_KEYS, direct: bool = False) -> None:
        super().__init__(directory, brokers=0)
        _, names, port, _, grpc, controller, metrics = free_ports(7)  # A broker also takes port-2 and port+1.
        self.direct, self.folder = direct, self.directory / "cluster"
        self.keys = {
            "dataDir": "data", "console.listen": "off", "namesrv.listenPort": names, "broker.listenPort": port,
            "grpcServerPort": grpc, "controllerPort": controller, "metricsPromExporterPort": metrics,
            **({} if direct else {"groupAddress": f"{GROUP_IP}:{port}"}), **ANY_DISK, **SMALL_SEGMENTS, **keys}
        output(CASTOR, "init", *HOSTS, "-dir", self.folder, *(f"-set={k}={v}" for k, v in self.keys.items()))
        admin = json.loads((self.folder / "admin.json").read_text())
        self.super_user = admin["username"], admin["password"]
        self.tool_env = {"CASTOR_PROFILE": str(self.folder / "profile")}
        self.client_env = client_env(self.folder / "ca.pem", self.super_user)
        self.namesrv, self.proxy = self._part("namesrv", GROUP_IP, names), self._part("proxy", GROUP_IP, grpc)
        self._entry = self._part("broker", GROUP_IP, port)
        self.name_servers = [self._part("namesrv", ip, names) for ip in HOSTS]
        self.controllers = [self._part("controller", ip, controller) for ip in HOSTS]
        self.brokers = [self._part("broker", ip, port) for ip in HOSTS]
        self.hosts = {ip: self.enter_context(Host(self.folder / ip)) for ip in HOSTS}
        # The first host creates the cluster, so it is the last choice.
        self.balancer = self.enter_context(
            Balancer(self.directory / "haproxy", GROUP_IP, HOSTS[::-1], port, [names, grpc]))
        self._drained = ""
        self._is_switched = False  # Since the last heal, so the clients' follower may have become master.
        self._has_user = False
        self._led_to_follower = False  # It lasts, because HAProxy's totals do not say what role a host had then.
        self.push(lambda error, *_: None if error else self._check_run())

    def _part(self, kind: str, ip: str, port: int) -> Server:
        part = Part(self.folder / f"{kind}-{ip}", kind, ip=ip, port=port)
        part.user, part.tls = self.super_user, ssl.create_default_context(cafile=self.folder / "ca.pem")
        part.tls.check_hostname = False  # As in Java's clients.
        return part

    def castor(self, *arguments: object) -> str:
        """Runs a command with the cluster's profile."""
        return output(CASTOR, *arguments, env=self.tool_env)

    def entry(self) -> Server:
        return self.master() if self.direct else self._entry

    def heal(self) -> None:
        """Starts or resumes every host. If the clients' follower has become master, it is made a follower again."""
        for host in self.hosts.values():
            if host.running:
                host.signal_all(signal.SIGCONT)
            else:
                host.launch()
        for ip, host in self.hosts.items():
            host.wait("the ports", lambda: listens(self.broker.port, ip) and listens(self.proxy.port, ip))
        self.await_in_sync(self.brokers)
        if self._drained:
            self.castor("host", "resume", self._drained)
            self._drained = ""
        for broker in self.brokers:
            wait(f"the readiness of {broker.name}", broker.is_ready)
        if not self.balancer.running:
            self.balancer.start()
        self.balancer.avoid(self.master().ip)
        if self._is_switched and self._clients_at(self.master()):
            self.hand_over()
        self._is_switched = False
        wait("the route of all brokers", lambda: self.routed() == self.wanted_route())
        if not self._has_user:
            self._create_user()

    def _create_user(self) -> None:
        file = self.directory / "password"
        file.write_text(PASSWORD)
        for host in self.hosts.values():
            host.wait("the readiness", lambda: "is ready" in host.log())
        self.castor("user", "create", USER, "-password-file", file, "-produce", "*", "-consume", "*", "-group", "*")
        self._has_user = True

    def drain(self, ip: str) -> None:
        """Drains and stops a host, as the manual does for a restart."""
        self._is_switched, self._drained = True, ip
        self.castor("host", "drain", ip)
        self.balancer.avoid(self.master().ip)
        self.hosts[ip].terminate()

    def drain_master(self) -> Server:
        return self._replace_master(lambda old: self.drain(old.ip))

    def terminate_master(self) -> Server:
        return self._replace_master(lambda old: self.hosts[old.ip].terminate())

    def kill_master(self) -> Server:
        """Crashes the master's host by kill -9 of its `castor server`."""
        return self._replace_master(lambda old: self.hosts[old.ip].end())

    def stop_master(self) -> Server:
        return self._replace_master(lambda old: self.hosts[old.ip].signal_all(signal.SIGSTOP))

    def hand_over(self, to: Server | None = None) -> Server:
        """Elects by default the replica with the fewest clients."""
        def elect(old: Server) -> None:
            other = to or min((broker for broker in self.in_sync() if broker is not old), key=self._clients_at)
            self.balancer.avoid(other.ip)
            self.castor("admin", "electMaster", "-a", wait("a leader", self.leader).address, "-c", CLUSTER_NAME,
                        "-bn", BROKER_NAME, "-b", self.id_of(other))

        return self._replace_master(elect)

    def fill_masters_disk(self) -> Server:
        """Lets the master's disk count as full until another replica has taken over."""
        def allow(broker: Server, percent: int) -> None:
            self.castor("admin", "updateBrokerConfig", "-b", broker.address, "-k", "diskSpaceWarningLevelRatio",
                        "-v", percent)

        full = self.master()
        new = self._replace_master(lambda old: allow(old, 1))
        host, recovery = self.hosts[full.ip], "disk has room again"
        earlier = host.log().count(recovery)
        allow(full, 90)
        # Until the broker has measured its disk again, it would give the master role away at once.
        host.wait("the room on the disk", lambda: host.log().count(recovery) > earlier)
        self.heal()
        return new

    def _clients_at(self, broker: Server) -> int:
        """Counts the connections to a broker, and to the proxy of its host."""
        return self.balancer.connections()[broker.ip] + self.balancer.connections(port=self.proxy.port)[broker.ip]

    def leader(self) -> Server | None:
        named = {c.call(frames.CONTROLLER_METADATA).fields.get("controllerLeaderAddress") for c in self.controllers}
        return next((c for c in self.controllers if c.address in named and self.hosts[c.ip].running), None)

    def restart(self) -> None:
        self.kill_master()
        self.heal()

    def _replace_master(self, fault: Callable[[Server], object]) -> Server:
        old = self.master()
        if not self._is_switched:
            self.check_clients()
        self._is_switched = True
        fault(old)
        new = self.successor(old)
        self.balancer.avoid(new.ip)
        wait("the route of the new master", lambda: self.routed().get("0") == new.address, clusters.SWITCH_SECONDS)
        return new

    def check_clients(self, at_least: int = 0) -> None:
        """Fails unless the group's address has led to a follower, and no open connection ends at the master."""
        (group,) = self.namesrv.must(frames.ROUTE, topic=BROKER_NAME).json()["brokerDatas"]
        expect(group["brokerAddrs"].get("0"), self.entry().address, "the address in the routes")
        if not self.direct:
            master, now, ever = self.master().ip, self.balancer.connections(), self.balancer.connections("stot")
            self._led_to_follower |= sum(ever.values()) > ever[master]
            check(now[master] == 0 and sum(now.values()) >= at_least and self._led_to_follower,
                  f"the clients are not at a follower of {master}: their connections are {now}, of {ever} so far")

    def _check_run(self) -> None:
        """A host starts a part again that has panicked or run out of memory, so clients may not notice that."""
        if not self._has_user:
            return
        for host in self.hosts.values():
            expect([line for line in host.log().splitlines()
                    if "exited unexpectedly" in line or line.startswith(("panic:", "fatal error:"))], [],
                   f"the failures in the log of {host.name}")
        if not self._is_switched:
            self.check_clients()


def client_env(authority: Path, admin: tuple[str, str]) -> dict[str, str]:
    """Returns the settings of docs/develop/connecting.md, and the users for clients/castor/User.java and its like."""
    spring = {"access-key": USER, "secret-key": PASSWORD, "tls-enable": True}
    return {
        "APP_USER": USER, "APP_PASSWORD": PASSWORD, "ADMIN_USER": admin[0], "ADMIN_PASSWORD": admin[1],
        "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH": str(authority),
        "JDK_JAVA_OPTIONS": "-Dtls.enable=true -Dtls.test.mode.enable=false -Dtls.client.authServer=true "
                            f"-Dtls.client.trustCertPath={authority}",
        "SPRING_APPLICATION_JSON": json.dumps({"rocketmq": {"producer": spring, "consumer": spring}}),
    }


def or_peer(directory: Path, impl: str, keys: Fields = {}) -> Cluster:
    """Returns this cluster with the short delays of the suites, or for --peer one open broker of Apache RocketMQ."""
    if impl == "castor":
        return Recommended(directory, {**SUITE_KEYS, "traceTopicEnable": "true", **keys})
    return clusters.single(directory, impl, keys)
