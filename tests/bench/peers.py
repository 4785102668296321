"""Clusters of other products, and those of RabbitMQ and NATS JetStream with three nodes.

Every listener is on loopback, on a free port.
"""

import abc
import json
import os
import secrets
import subprocess
from pathlib import Path
from typing import Self

from tests.bench import programs
from tests.bench.model import JETSTREAM, RABBITMQ
from tests.lib.ports import free_ports, listens
from tests.lib.processes import Process

NODES = range(3)
COMMAND_SECONDS = 180


class Peer(abc.ABC):
    """A cluster that runs while it is entered."""

    impl: str
    combines_writes = True  # Its client does so by itself.

    def __init__(self, directory: str, nodes: int = len(NODES)) -> None:
        self.directory, self.nodes = Path(directory), NODES[:nodes]
        ports = free_ports(8)
        self.client_ports, self.cluster_ports, self.other_ports = ports[:3], ports[3:6], ports[6:]
        self.warmed: dict[tuple[str, str], list[float]] = {}  # As in broker.Measured.
        self.processes: dict[str, Process] = {}
        # The user's own RABBITMQ_* and ERL_* variables must not reach the nodes.
        self.env = {"PATH": os.environ["PATH"], "HOME": directory, "LANG": "C.UTF-8"}

    def __enter__(self) -> Self:
        try:
            self._start()
            for node in self.nodes:
                self._await_port(f"node{node}", self.client_ports[node])
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for process in reversed(self.processes.values()):
            process.close()

    def bench(self, load: str, *arguments: str) -> dict:
        """Runs peerload with the arguments of `castor bench`."""
        if load != "send":
            raise ValueError(f"{self.impl} has no load named {load}")
        nodes = ",".join(f"127.0.0.1:{port}" for port in self.client_ports)
        flags = [flag for flag in arguments if flag != "--coalesce"]  # The client library decides when it writes.
        return json.loads(self._output(programs.peerload(), "-peer", self.impl, "-nodes", nodes, *flags))

    @abc.abstractmethod
    def _start(self) -> None:
        """Starts the processes."""

    def _spawn(self, name: str, *command: str | Path, **env: str) -> None:
        # A Process has its folder as its home, but the nodes must share one for their cookie.
        home = "env", f"HOME={self.directory}"
        self.processes[name] = Process(self.directory / name, *home, *command, env=self.env | env).launch()

    def _await_port(self, name: str, port: int) -> None:
        self.processes[name].wait("the port", lambda: listens(port))

    def _output(self, *command: str | Path) -> str:
        done = subprocess.run(command, cwd=self.directory, env=self.env, stdin=subprocess.DEVNULL, text=True,
                              capture_output=True, timeout=COMMAND_SECONDS)
        if done.returncode != 0:
            raise RuntimeError(f"{command[0]} ended with {done.returncode}: {(done.stderr or done.stdout).strip()}")
        return done.stdout


class JetStream(Peer):
    """NATS servers with default settings."""

    impl = JETSTREAM

    def _start(self) -> None:
        routes = ",".join(f"nats://127.0.0.1:{port}" for port in self.cluster_ports)
        for node in NODES:
            name = f"node{node}"
            self._spawn(name, programs.nats_server(), "--name", name, "--addr", "127.0.0.1",
                        "--port", str(self.client_ports[node]), "--jetstream", "--store_dir", self.directory / name,
                        "--cluster_name", "bench", "--cluster", f"nats://127.0.0.1:{self.cluster_ports[node]}",
                        "--routes", routes)


class RabbitMQ(Peer):
    """RabbitMQ nodes without plugins, with an epmd and a cookie of their own."""

    impl = RABBITMQ
    # The nodes share the processors, so their schedulers are not bound and do not busy-wait.
    SCHEDULERS = {"RABBITMQ_SCHEDULER_BIND_TYPE": "u", "RABBITMQ_SCHEDULER_BUSY_WAIT_THRESHOLD": "none"}
    # By default a channel is throttled at 32 unconfirmed messages, which is below the load's 64.
    CONF = {"quorum_queue.commands_soft_limit": "256"}

    def bench(self, load: str, *arguments: str) -> dict:
        """Also checks the queue's members, and that no resource alarm has blocked the publisher."""
        result = super().bench(load, *arguments)
        queue = arguments[arguments.index("-t") + 1]
        status = self._output("rabbitmq-queues", "-n", "node0@localhost", "quorum_status", queue, "--formatter", "json")
        check_members([dict(member) for member in json.loads(status)], result["stored"])
        for node in NODES:
            if "resource limit alarm set" in self.processes[f"node{node}"].log():
                raise RuntimeError(f"node{node} raised a memory or disk alarm")
        return result

    def _start(self) -> None:
        prefix = programs.rabbitmq()
        epmd_port, tool_port = self.other_ports
        cookie = self.directory / ".erlang.cookie"
        cookie.touch(0o600)
        cookie.write_text(secrets.token_hex())
        self.env |= self.SCHEDULERS | {
            "PATH": f"{prefix}/lib/rabbitmq/sbin:{prefix}/bin:{self.env['PATH']}",
            "ERL_EPMD_ADDRESS": "127.0.0.1", "ERL_EPMD_PORT": str(epmd_port),
            "ERL_AFLAGS": "-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}",
            "RABBITMQ_CTL_DIST_PORT_MIN": str(tool_port), "RABBITMQ_CTL_DIST_PORT_MAX": str(tool_port),
            "RABBITMQ_MNESIA_BASE": str(self.directory), "RABBITMQ_LOG_BASE": str(self.directory), "RABBITMQ_LOGS": "-",
            "RABBITMQ_ENABLED_PLUGINS_FILE": str(self.directory / "enabled_plugins"),
        }
        self._spawn("epmd", "epmd")
        self._await_port("epmd", epmd_port)
        for node in NODES:
            conf = self.CONF | {
                "listeners.tcp.1": f"127.0.0.1:{self.client_ports[node]}",
                "distribution.listener.interface": "127.0.0.1",
                "default_user": "bench", "default_pass": "bench",
                "cluster_formation.peer_discovery_backend": "classic_config",
            } | {f"cluster_formation.classic_config.nodes.{n + 1}": f"node{n}@localhost" for n in NODES}
            file = self.directory / f"node{node}.conf"
            file.write_text("".join(f"{key} = {value}\n" for key, value in conf.items()))
            self._spawn(f"node{node}", "rabbitmq-server", RABBITMQ_NODENAME=f"node{node}@localhost",
                        RABBITMQ_CONFIG_FILE=str(file), RABBITMQ_DIST_PORT=str(self.cluster_ports[node]))
        for node in NODES:
            name = f"node{node}"
            self._await_port(name, self.client_ports[node])
            process = self.processes[name]
            process.wait("the boot", lambda: "Server startup complete" in process.log())


def check_members(members: list[dict], messages: int) -> None:
    """Checks that node0 leads a quorum queue of three voters, each of which has written that many log entries."""
    states = {member["Node Name"]: (member["Raft State"], member["Membership"]) for member in members}
    expected = {f"node{node}@localhost": ("follower" if node else "leader", "voter") for node in NODES}
    if states != expected or any(member["Last Written"] < messages for member in members):
        raise RuntimeError(f"expected three replicas with {messages} messages, led by node0: {members}")
