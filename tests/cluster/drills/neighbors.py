"""Further brokers and clusters beside the recommended one."""

import shutil
from pathlib import Path

from tests.cluster.drills import shop
from tests.cluster.drills.cluster import KEYS, Site
from tests.lib import CASTOR
from tests.lib.checks import check, expect, until
from tests.lib.clusters import ANY_DISK
from tests.lib.processes import Process, output
from tests.lib.servers import Server

IP, SECOND = "127.0.0.6", "broker-b"
ADD = f"castor group add {SECOND} -incomplete"  # It has a single broker.


def name_servers(site: Site) -> str:
    return ";".join(server.address for server in site.name_servers)


def _certify(site: Site) -> Path:
    folder = site.directory / "neighbor"
    folder.mkdir()
    for name in "ca.pem", "ca.key":
        shutil.copy(site.folder / name, folder)
    output(CASTOR, "init", IP, "-dir", folder)
    return folder / IP


def new_broker(site: Site, name: str = SECOND) -> Server:
    """Returns a single broker with the cluster's name servers and protection, which is not started."""
    own, shared = _certify(site), site.folder
    broker = site.enter_context(Server(own, "broker", ip=IP, keys={
        **KEYS, **ANY_DISK, "brokerName": name, "brokerIP1": IP, "brokerIP2": IP, "namesrvAddr": name_servers(site),
        "storePathRootDir": own / "store", "clusterSecretFile": shared / "cluster.secret",
        "authenticationEnabled": "true", "authorizationEnabled": "true",
        "initAuthenticationUser": f"file:{shared}/admin.json",
        "innerClientAuthenticationCredentials": f"file:{shared}/inner.json",
        "tls.enable": "true", "tls.server.mode": "enforcing", "tls.server.certPath": own / "server.pem",
        "tls.server.keyPath": own / "server.key", "tls.client.authServer": "true",
        "tls.client.trustCertPath": shared / "ca.pem"}))
    broker.user, broker.tls = site.broker.user, site.broker.tls
    return broker


def start(broker: Server, **keys: object) -> Server:
    """Starts or restarts a broker with further keys."""
    if broker.running:
        broker.terminate()
    broker.start(**keys).wait("the readiness", broker.is_ready, pause=0.5)
    return broker


def second_group(site: Site, add: bool = True) -> Server:
    broker = start(new_broker(site))
    site.await_status(f"sent and read back: .*{SECOND}")
    if add:
        site.shell(f"{ADD} -yes")
    return broker


def begin(site: Site, line: str) -> Process:
    """Starts a command of the administrator, which the drill will interrupt."""
    site.note(f"$ {line} &")
    command = site.enter_context(Process(site.directory / "command", "sh", "-c", f"exec {line}"))
    command.env |= site.tool_env
    return command.launch()


def store(broker: Server, topic: str, body: str) -> None:
    def send() -> None:
        reply = shop.send(broker, topic, body.encode(), KEYS="key")
        check(reply.ok, reply)

    until("a send", send, 30, 0.5)


def carries(site: Site, topic: str, *earlier: str) -> None:
    """Checks that a topic takes a send along its route, and has just these other messages."""
    site.shell(f"echo new | castor produce {topic} -ordering-key key")
    until("the messages", lambda: expect(set(site.castor("consume", topic).split()), {"new", *earlier}, topic), 10, 1)
