"""The servers of one row: a group with default settings, perhaps on hosts of their own and behind HAProxy."""

import contextlib
import json
import os
import secrets
from collections.abc import Mapping
from pathlib import Path

from tests.clients.failover.hosts import BRIDGE_IP, Host
from tests.lib import BIN, REPOSITORY
from tests.lib.checks import until, wait
from tests.lib.clusters import SMALL_SEGMENTS, Cluster
from tests.lib.processes import Process, output
from tests.lib.servers import LOOPBACK, Server

QUEUES = 8
USER, PASSWORD = "root", "root-password"


class Deployment(Cluster):
    """With own_hosts, each broker has a network namespace."""

    def __init__(self, directory: Path, replicas: int, own_hosts: bool, proxy: bool, keys: Mapping[str, str]) -> None:
        super().__init__(directory, "castor", {**SMALL_SEGMENTS, **keys}, 0, 3, ip=BRIDGE_IP if own_hosts else LOOPBACK)
        self.hosts: dict[Server, Host] = {}
        self.proxy = self.add("haproxy", "broker", {}) if proxy else None  # It stands for the group's address.
        if self.proxy:
            self.keys = {"groupAddress": self.proxy.address, **self.keys}
        for _ in range(replicas):
            host = self.enter_context(contextlib.closing(Host())) if own_hosts else None
            broker = self.add_broker(ip=host.ip if host else "")
            if host:
                self.hosts[broker], broker.program = host, [*host.prefix, *broker.program]

    def protect(self) -> None:
        """Gives all servers a cluster secret, and makes the brokers demand TLS and a user. Call it before start."""
        self.directory.mkdir(parents=True, exist_ok=True)
        secret = self.directory / "cluster.secret"
        secret.touch(0o600)
        secret.write_text(secrets.token_hex(32))
        certificate, key = self.directory / "server.pem", self.directory / "server.key"
        output("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
               "-subj", "/CN=castor", "-out", certificate, "-keyout", key)
        for server in self.namesrv, *self.controllers, *self.brokers:
            server.keys["clusterSecretFile"] = secret
        for broker in self.brokers:
            broker.keys |= {
                "tls.server.mode": "enforcing", "tls.server.certPath": certificate, "tls.server.keyPath": key,
                "authenticationEnabled": "true", "authorizationEnabled": "true",
                "initAuthenticationUser": json.dumps({"username": USER, "password": PASSWORD}),
                "innerClientAuthenticationCredentials": json.dumps({"accessKey": "inner", "secretKey": PASSWORD}),
            }

    def create_protected_topic(self, topic: str) -> None:
        """Creates a topic after protect."""
        env = {"ROCKETMQ_ACCESS_KEY": USER, "ROCKETMQ_SECRET_KEY": PASSWORD, "ROCKETMQ_TLS_ENABLE": "true"}
        until(f"the creation of {topic}", lambda: output(
            BIN / "mqadmin", "updateTopic", "-n", self.namesrv.address, "-b", self.master().address, "-t", topic,
            "-r", QUEUES, "-w", QUEUES, env=env))

    def start_proxy(self, first: Server) -> None:
        """Starts HAProxy with the shipped configuration. Clients reach first while it is ready."""
        assert self.proxy
        wait(f"{first.address} to be ready", first.is_ready)
        ordered = sorted(self.brokers, key=lambda broker: broker is not first)
        env = {**os.environ, "GROUP_ADDRESS": self.proxy.address}
        env |= {f"REPLICA_{i}": broker.address for i, broker in enumerate(ordered, 1)}
        command = "haproxy", "-db", "-f", REPOSITORY / "conf/ha/haproxy.cfg"
        self.enter_context(Process(self.proxy.directory, *command, env=env)).launch()
