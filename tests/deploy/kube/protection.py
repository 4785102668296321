"""The files of the manual's section on Secrets, and the checks of a cluster that uses them."""

import json
import re
import socket
import ssl

from tests.deploy.kube.load import any_certificate
from tests.deploy.kube.release import PAGE, Release
from tests.lib import frames, manual
from tests.lib.checks import check, expect

HEADING = "Certificates and Secrets"
NO_PERMISSION = 16
# Members use the replication port with a certificate of their own.
CLIENT_PORTS = ("remoting", "fast", "grpc")


def create_secrets(release: Release) -> None:
    release.sh("".join(manual.blocks(PAGE, HEADING)))


def first_user(release: Release) -> tuple[str, str] | None:
    """Returns the first user and its password, once the Secrets exist."""
    if not (file := release.home / "admin.json").exists():
        return None
    user = json.loads(file.read_text())
    return user["username"], user["password"]


def renew_certificate(release: Release) -> None:
    lines = "".join(manual.blocks(PAGE, HEADING)).replace("\\\n", "").splitlines()
    release.sh("\n".join(line for line in lines if re.search(r"^\w+=|server\.pem", line)))


def _listeners(release: Release, *names: str) -> list[tuple[str, str, int]]:
    return [(pod.name, pod.address, port)
            for pod in release.pods() for name, port in pod.ports.items() if name in names]


def check_certificates(release: Release) -> None:
    """Checks that each port presents the certificate of the files."""
    wanted = ssl.PEM_cert_to_DER_cert((release.home / "server.pem").read_text())
    context = ssl.create_default_context(cafile=release.home / "ca.pem")
    for name, address, port in _listeners(release, *CLIENT_PORTS, "web"):
        with (socket.create_connection((address, port), 15) as plain,
              context.wrap_socket(plain, server_hostname="mq-proxy.default.svc") as connection):
            check(connection.getpeercert(binary_form=True) == wanted, f"{name}:{port} has another certificate")


def check_refusals(release: Release) -> None:
    """Checks that no port answers plain text, and that a client with TLS alone changes and reads nothing."""
    for name, address, port in _listeners(release, *CLIENT_PORTS):
        (reply,) = frames.exchange(port, [frames.encode(frames.CLUSTER_INFO, {})], address, 15)
        expect(reply.code, frames.NO_ANSWER, f"the answer of {name}:{port} to plain text")
    group = release.groups()[0]
    requests: dict[str, tuple[int, int, frames.Fields]] = {
        "mq-namesrv": (9876, frames.PUT_KV, {"namespace": "n", "key": "k", "value": "v"}),
        "mq-controller": (9878, frames.ELECT_MASTER,
                          {"clusterName": "DefaultCluster", "brokerName": group, "brokerId": 1}),
        "mq-broker": (10911, frames.ALL_TOPICS, {}),
        "mq-proxy": (8080, frames.ROUTE, {"topic": "protect-grpc"}),
    }
    for prefix, (port, code, fields) in requests.items():
        for pod in release.pods(prefix):
            (reply,) = frames.exchange(port, [frames.encode(code, fields)], pod.address, 15, any_certificate())
            expect(reply.code, NO_PERMISSION, f"the answer of {pod.name} to a stranger ({reply.remark})")
