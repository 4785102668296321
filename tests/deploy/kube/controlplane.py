"""A Kubernetes control plane with kube-proxy and CoreDNS, three nodes and some volumes."""

import contextlib
import http.client
import json
import os
import secrets
import ssl
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from tests.deploy.kube.network import NAMESPACE, PODS, ROUTER, SERVICES
from tests.lib.checks import check
from tests.lib.processes import Process, execute, output

PACKAGES = ("kubernetes-server=1.34.3", "kubernetes-node=1.34.3", "kubernetes-client=1.34.3", "kubernetes-helm=4.2.0",
            "etcd=3.4.16", "coredns=1.8.4")
CONTROLLERS = ("statefulset,deployment,replicaset,endpointslice,disruption,serviceaccount,garbagecollector,"
               "persistentvolume-binder,pvc-protection")
DNS_CACHE_SECONDS = 30  # As kubeadm long configured it. A new pod is found that much later.
API_PORT = 6443
CORE = f"/api/v1/namespaces/{NAMESPACE}"


class ControlPlane(contextlib.ExitStack):
    """Its start also points kubectl and helm at it, in this process and its children."""

    def __init__(self, directory: Path) -> None:
        super().__init__()
        self.directory, self._token = directory, secrets.token_hex()
        self._kubeconfig = directory / "kubeconfig"

    def start(self, memory: Path) -> None:
        """Starts the programs. etcd keeps its data in the given folder."""
        self.directory.mkdir()
        self._write_kubeconfig()
        self._start_api_server(memory)
        self._create_objects()
        client = f"--kubeconfig={self._kubeconfig}"
        alone = (client, "--leader-elect=false", "--secure-port=0")
        self._run("kube-controller-manager", *alone, f"--controllers={CONTROLLERS}")
        self._run("kube-scheduler", *alone)
        # The zeros keep it from changing settings of the machine.
        self._run("kube-proxy", client, "--hostname-override=node1", "--proxy-mode=nftables", f"--cluster-cidr={PODS}",
                  "--oom-score-adj=0", "--conntrack-max-per-core=0", "--conntrack-tcp-timeout-established=0",
                  "--conntrack-tcp-timeout-close-wait=0")
        corefile = self.directory / "Corefile"
        corefile.write_text(f""".:53 {{
            bind {ROUTER}
            kubernetes cluster.local in-addr.arpa {{
                kubeconfig {self._kubeconfig} test
                ttl {DNS_CACHE_SECONDS}
            }}
            cache {DNS_CACHE_SECONDS}
        }}""")
        self._run("coredns", "-conf", corefile)

    def _run(self, program: str, *arguments: object) -> Process:
        return self.enter_context(Process(self.directory / program, program, *arguments).launch())

    def _write_kubeconfig(self) -> None:
        cluster = {"server": f"https://127.0.0.1:{API_PORT}", "insecure-skip-tls-verify": True}
        self._kubeconfig.touch(0o600)
        self._kubeconfig.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": self._token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": NAMESPACE}}],
        }))
        os.environ.update(KUBECONFIG=str(self._kubeconfig), KUBECACHEDIR=str(self.directory / "cache"))

    def _start_api_server(self, memory: Path) -> None:
        etcd, key, tokens = "http://127.0.0.1:2379", self.directory / "accounts.key", self.directory / "tokens.csv"
        tokens.write_text(f"{self._token},admin,1,system:masters\n")
        output("openssl", "genrsa", "-out", key, 2048)
        self._run("etcd", f"--data-dir={memory}", f"--listen-client-urls={etcd}", f"--advertise-client-urls={etcd}",
                  "--listen-peer-urls=http://127.0.0.1:2380")
        server = self._run(
            "kube-apiserver", f"--etcd-servers={etcd}", "--cert-dir=.", "--bind-address=127.0.0.1",
            f"--secure-port={API_PORT}", f"--advertise-address={ROUTER}", f"--service-cluster-ip-range={SERVICES}",
            f"--token-auth-file={tokens}", "--service-account-issuer=test", f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}", "--disable-admission-plugins=TaintNodesByCondition")
        server.wait("the start", lambda: execute("kubectl", "get", "--raw", "/readyz").returncode == 0, 300, 2)

    def _create_objects(self) -> None:
        restricted = {"pod-security.kubernetes.io/enforce": "restricted"}
        self.call("POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE, "labels": restricted}})
        for name in "node1", "node2", "node3":
            self.call("POST", "/api/v1/nodes", {
                "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}},
                "status": {"addresses": [{"type": "InternalIP", "address": ROUTER}],
                           "conditions": [{"type": "Ready", "status": "True"}],
                           "capacity": {"cpu": "8", "memory": "32Gi", "pods": "99"}},
            })
        for number in range(20):
            self.call("POST", "/api/v1/persistentvolumes", {
                "metadata": {"name": f"volume{number}"},
                "spec": {"capacity": {"storage": "100Gi"}, "accessModes": ["ReadWriteOnce"],
                         "hostPath": {"path": "/unused"}},
            })

    @contextlib.contextmanager
    def _request(self, method: str, path: str, body: object = None) -> Iterator[http.client.HTTPResponse]:
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", API_PORT, context=tls)) as connection:
            connection.request(method, path, None if body is None else json.dumps(body),
                               {"Authorization": f"Bearer {self._token}", "Content-Type": kind})
            yield connection.getresponse()

    def call(self, method: str, path: str, body: object = None) -> Any:
        """Returns the answer to a request that must succeed."""
        with self._request(method, path, body) as response:
            answer = json.load(response)
        check(response.status < 300, f"{method} {path}: {answer}")
        return answer

    def watch(self, path: str) -> Iterator[Any]:
        """Yields each object of a list, and again after each change."""
        while True:
            with self._request("GET", f"{path}?watch=1") as response:
                for event in map(json.loads, response if response.status == 200 else ()):
                    if event["type"] != "ERROR":  # An error ends the watch, as while the server's cache starts.
                        yield event["object"]
            time.sleep(1)
