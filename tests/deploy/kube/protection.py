"""The files of the manual's section on Secrets, and the checks of a cluster that uses them."""

import json
import socket
import ssl

from tests.deploy.kube.load import any_certificate
from tests.deploy.kube.release import Release
from tests.lib import frames, manual
from tests.lib.checks import check, expect

HEADING = "Certificates and Secrets"
NO_PERMISSION = 16
# Members use the replication port with a certificate of their own.
CLIENT_PORTS = ("remoting", "fast", "grpc")


def _run(release: Release, script: str) -> None:
    release.sh(f"mkdir -p {release.directory}/files; cd {release.directory}/files\n{script}")


def _commands(block: int) -> list[str]:
    return manual.blocks("deploy/containers.md", HEADING)[block].replace("\\\n", "").splitlines()


def create_secrets(release: Release) -> tuple[str, str]:
    """Returns the first user and its password."""
    _run(release, "\n".join(_commands(0) + _commands(1)))
    user = json.loads((release.directory / "files/admin.json").read_text())
    return user["username"], user["password"]


def renew_certificate(release: Release) -> None:
    lines = [line for line in _commands(0) + _commands(1) if line.startswith("new=") or "server.pem" in line]
    _run(release, "\n".join(lines))


def _listeners(release: Release) -> list[tuple[str, str, int]]:
    return [(pod.name, pod.sandbox.address, port["containerPort"])
            for pod in release.pods() for port in pod.container["ports"] if port["name"] in CLIENT_PORTS]


def check_certificates(release: Release) -> None:
    """Checks that each port presents the certificate of the files."""
    wanted = ssl.PEM_cert_to_DER_cert((release.directory / "files/server.pem").read_text())
    context = ssl.create_default_context(cafile=release.directory / "files/ca.pem")
    for name, address, port in _listeners(release):
        with (socket.create_connection((address, port), 15) as plain,
              context.wrap_socket(plain, server_hostname="mq-proxy") as connection):
            check(connection.getpeercert(binary_form=True) == wanted, f"{name}:{port} has another certificate")


def check_refusals(release: Release) -> None:
    """Checks that no port answers plain text, and that a client with TLS alone changes and reads nothing."""
    for name, address, port in _listeners(release):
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
            (reply,) = frames.exchange(port, [frames.encode(code, fields)], pod.sandbox.address, 15, any_certificate())
            expect(reply.code, NO_PERMISSION, f"the answer of {pod.name} to a stranger ({reply.remark})")
