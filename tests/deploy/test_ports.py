"""Starts every way of installing on machines of its own, and tries each listening port without credentials."""

import base64
import json
import re
import signal
import ssl
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from ipaddress import ip_address
from pathlib import Path
from typing import Any

import yaml

from tests.deploy import visitor
from tests.deploy.checkout import CheckoutTest
from tests.deploy.machine import Machine, run
from tests.deploy.test_chart import render, templates
from tests.lib import REPOSITORY, manual

# What "What anyone can see" in docs/deploy/security.md lists.
PROBES = {"/livez", "/readyz"}
METRICS = PROBES | {"/metrics"}
ROUTES = {
    "GetRouteInfoByTopic", "GetBrokerClusterInfo", "GetBrokerMemberGroup", "GetKVConfig", "GetKVListByNamespace",
    "GetAllTopicListFromNameserver", "GetTopicsByCluster", "GetSystemTopicListFromNS", "GetUnitTopicList",
    "GetHasUnitSubTopicList", "GetHasUnitSubUnunitTopicList",
}
ELECTIONS = {
    "ControllerGetMetadataInfo", "ControllerGetReplicaInfo", "ControllerGetSyncStateData", "GetRecentElections",
}
LOGIN = {"/login"}
BRIDGE = "10.77.0.1"
ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"


class PortsTest(CheckoutTest):
    def doors(self, machine: Machine, *awaited: int) -> dict[int, set[str]]:
        """Returns what each port that other machines reach serves, once the awaited ports listen."""
        for number in awaited:
            self.until(machine, f"ss -Hltn sport = {number} | grep -q .")
        found = {}
        for protocol, _, _, _, address, *_ in map(str.split, machine.sh("ss -Hltun").splitlines()):
            host, _, port = address.rpartition(":")
            if host == "*" or not ip_address(host.strip("[]").removeprefix("::ffff:")).is_loopback:
                self.assertEqual(protocol, "tcp", address)
                found[int(port)] = visitor.served(machine.address, int(port))
        return found

    def assert_doors(self, machine: Machine, allowed: dict[int, set[str]]) -> None:
        """Checks that other machines reach exactly these ports, and get no more than is allowed there."""
        with self.subTest(machine.address):
            found = self.doors(machine, *allowed)
            self.assertEqual({port: served - allowed.get(port, set()) for port, served in found.items()},
                             {port: set() for port in allowed})
            self.assertEqual([port for port in allowed if allowed[port] and not found[port]], [], "silent ports")


class LoopbackTest(PortsTest):
    def test_make_dev(self) -> None:
        machine = self.machine()
        machine.start(["castor", "dev"])
        self.assertEqual(self.doors(machine, 9876, 10911, 8081), {})

    def test_castor_server_and_the_packages_unit(self) -> None:
        for options in [], ["-c", str(REPOSITORY / "deploy/debian/castor.conf")]:
            machine = self.machine()
            machine.start(["castor", "server", *options])
            self.assertEqual(self.doors(machine, 9876, 10911, 8081, 8082, 5557), {})

    def test_the_files_in_conf(self) -> None:
        machine = self.machine()
        machine.env |= {"NAMESRV_ADDR": "127.0.0.1:9876", "ROCKETMQ_HOME": str(REPOSITORY)}
        for role in "namesrv", "broker":
            machine.start([f"mq{role}", "-c", str(REPOSITORY / f"conf/{role}.conf")])
        machine.start(["mqproxy"])
        self.fill(machine)
        self.assertEqual(self.doors(machine, 8080, 8081), {})

    def test_the_files_in_conf_ha(self) -> None:
        machine = self.machine()
        machine.env["NAMESRV_ADDR"] = "127.0.0.1:9876"
        for file in sorted((REPOSITORY / "conf/ha").glob("*.conf")):
            machine.start([f"mq{file.stem.split('-')[0]}", "-c", str(file)])
        machine.start(["mqproxy", "-pc", str(REPOSITORY / "conf/ha/proxy.json")])
        self.fill(machine)
        self.assertEqual(self.doors(machine, 9870, 9871, 9872, 10912, 10932, 10952, 8081), {})

    def test_the_packages_daemons(self) -> None:
        machine = self.machine()
        machine.copy(REPOSITORY / "deploy/debian", "/etc/castor")
        for unit in (REPOSITORY / "deploy/systemd").glob("castor-*.service"):
            (command,) = re.findall(r"(?m)^ExecStart=/usr/bin/(.*)", unit.read_text())
            machine.start(["sh", "-ac", f". /etc/castor/castor-console.default; exec {command}"])
        machine.env["NAMESRV_ADDR"] = "127.0.0.1:9876"
        self.fill(machine)
        self.assertEqual(self.doors(machine, 9878, 8081, 8082), {})

    def test_the_packages_upgrade_stops_once_for_a_daemon_that_it_closes(self) -> None:
        machine = self.machine()
        machine.copy(REPOSITORY / "deploy/debian", "/etc/castor")
        machine.copy(REPOSITORY / "deploy/systemd/castor-namesrv.service", "/etc/systemd/system/castor-namesrv.service")
        configure = "sh /etc/castor/postinst configure"
        machine.sh(f"{configure} 0.8.0; systemctl enable castor-namesrv; {configure}; {configure} 0.9.0")
        self.assertIn("castor-namesrv now listens only on loopback", machine.sh(f"! {configure} 0.8.0"))
        machine.sh(f"{configure} 0.8.0")

    def test_open_containers_are_published_only_on_loopback(self) -> None:
        published = re.findall(r"-p (\S+)", manual.blocks("deploy/containers.md", "One container")[0])
        for service in yaml.safe_load((REPOSITORY / "deploy/compose.yaml").read_text())["services"].values():
            published += service.get("ports", [])
        self.assertEqual({port.split(":")[0] for port in published}, {"127.0.0.1"})


class ContainerTest(PortsTest):
    def start(self, variables: dict[str, str]) -> Machine:
        machine = self.machine()
        machine.env |= variables | {"CASTOR_HOST": machine.address}
        machine.start([str(REPOSITORY / "deploy/docker/docker-entrypoint.sh")])
        machine.env["CASTOR_PROFILE"] = "/home/store/server/profile"
        self.fill(machine)
        return machine

    def test_the_visitor_notices_an_open_container(self) -> None:
        machine = self.start({})
        doors = self.doors(machine, 8081, 8082)
        self.assertIn("It is OPEN", machine.log())
        self.assertLess({"GetBrokerConfig", "GetAllTopicConfig"}, doors[10911])
        self.assertIn("PutKVConfig", doors[9875])
        self.assertIn("gRPC SendMessage", doors[8081])
        self.assertIn("/topics", doors[8082])

    def test_the_container_for_other_machines(self) -> None:
        text = run("bash", "-ec", manual.blocks("deploy/containers.md", "Clients elsewhere")[0] + "cat castor.env",
                   cwd=Path(self.enterContext(tempfile.TemporaryDirectory())))
        machine = self.start(dict(line.split("=", 1) for line in text.splitlines()))
        self.assert_doors(machine, {
            9875: ROUTES, 9876: ROUTES, 10909: PROBES, 10911: PROBES, 8081: set(), 8082: LOGIN, 5557: METRICS})
        self.assert_no_password_in(machine, re.findall('"password":"(.*?)"', text)[0], "store/commitlog")


class HostsTest(PortsTest):
    def test_castor_init(self) -> None:
        first, *_ = hosts = self.init()
        self.serve(*hosts)
        self.fill(first)
        for host in hosts[:2]:  # At least one of them is a follower.
            self.assert_doors(host, {
                9876: ROUTES, 9878: ELECTIONS, 10909: PROBES, 10911: PROBES, 10912: set(), 8081: set(), 5557: METRICS})
        first.sh("echo shop-secret | castor user create shop -password-file -; castor backup -g broker-a -o backup")
        self.assert_no_password_in(first, "shop-secret", "backup", "/var/lib/castor")
        admin = json.loads(first.sh("cat cluster/admin.json"))["password"]
        self.assert_no_password_in(first, admin, "backup", "/var/lib/castor/store")


class ChartTest(PortsTest):
    """Runs each pod of the default values on a machine, with one pod in each set."""

    def setUp(self) -> None:
        super().setUp()
        sizes = ",".join(f"{role}.replicas=1" for role in ("namesrv", "controller", "broker", "proxy"))
        self.objects = render(f"--set={sizes}", bare=False)
        self.files = {name: item["data"] for (kind, name), item in self.objects.items() if kind == "ConfigMap"}

    def create_secrets(self) -> None:
        """Runs the chart's Job against a stand-in for the API server."""
        files, machine = self.files, self.machine()

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                secret = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                files[secret["metadata"]["name"]] = {k: base64.b64decode(v).decode() for k, v in secret["data"].items()}
                self.send_response(201)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_: Any) -> None:
                pass

        machine.sh(f"openssl req -x509 -newkey ed25519 -nodes -subj /CN=api -addext subjectAltName=IP:{BRIDGE} "
                   f"-keyout api.key -out api.pem; install -D api.pem {ACCOUNT}/ca.crt; echo token >{ACCOUNT}/token")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(machine.folder / "home/api.pem", machine.folder / "home/api.key")
        with HTTPServer((BRIDGE, 0), Handler) as server:
            server.socket = context.wrap_socket(server.socket, server_side=True)
            threading.Thread(target=server.serve_forever).start()
            machine.env |= {"KUBERNETES_SERVICE_HOST": BRIDGE, "KUBERNETES_SERVICE_PORT": str(server.server_port)}
            (job,) = (item for (kind, _), item in self.objects.items() if kind == "Job")
            try:
                self.start(machine, "job", job["spec"]["template"]["spec"])
                self.until(machine, f"grep 'Created the Secret mq-users' {machine.folder}/log")
            finally:
                server.shutdown()

    def start(self, machine: Machine, name: str, pod: Any) -> None:
        """Starts a new pod. Only its volume `store` outlasts the former one."""
        (container,) = pod["containers"]
        volumes = {volume["name"]: volume for volume in pod["volumes"]}
        for mount in container["volumeMounts"]:
            path, volume = mount["mountPath"], volumes.get(mount["name"], {})
            source = volume.get("secret", {}).get("secretName") or volume.get("configMap", {}).get("name")
            files = self.files.get(source, {})
            if "subPath" in mount:
                machine.write(path, files[mount["subPath"]])
            elif files:
                for key, text in files.items():
                    machine.write(f"{path}/{key}", text)
            elif "emptyDir" in volume and path == "/tmp":
                continue  # The machines share this folder.
            else:
                machine.sh(f"rm -rf {path}; " * ("emptyDir" in volume) + f"mkdir -p {path}")
        fields = {"metadata.name": f"{name}-0", "metadata.namespace": "prod", "status.podIP": machine.address,
                  "spec.nodeName": "node"}
        machine.env |= {"HOME": "/home/rocketmq", "ROCKETMQ_HOME": "/home/rocketmq/rocketmq-5.5.0"} | {
            item["name"]: item["value"] if "value" in item else fields[item["valueFrom"]["fieldRef"]["fieldPath"]]
            for item in container["env"]}
        command = [word.replace("/tmp", str(machine.folder)) for word in container["command"]]
        machine.start(command + container.get("args", []))

    def test_the_default_values(self) -> None:
        self.create_secrets()
        pods = {name: template["spec"] for name, template in templates(self.objects).items()}
        machines = {name: self.machine() for name in pods}
        names = "".join(f"{m.address} {name}.prod.svc.cluster.local {name}-0.{name}-pods.prod.svc.cluster.local\n"
                        for name, m in machines.items())
        for name, machine in machines.items():
            machine.write("/etc/hosts", names)
            self.start(machine, name, pods[name])
        broker = machines["mq-broker-a"]
        self.fill(broker)
        monitoring = {5556: PROBES, 5557: METRICS}
        allowed: dict[str, dict[int, set[str]]] = {
            "mq-namesrv": monitoring | {9876: ROUTES}, "mq-controller": monitoring | {9878: ELECTIONS},
            "mq-broker-a": monitoring | {10909: PROBES, 10911: PROBES, 10912: set()},
            "mq-proxy": monitoring | {8080: set(), 8081: set()}, "mq-console": {8082: LOGIN},
        }
        for name, doors in allowed.items():
            self.assert_doors(machines[name], doors)
        admin = json.loads(self.files["mq-users"]["initAuthenticationUser"])["password"]
        self.assert_no_password_in(broker, admin, "/home/rocketmq/store")

        with self.subTest("a changed setting of a process outlasts its pod"):
            changes = {
                "mq-broker-a": ("Broker", f"-b {broker.address}:10911", "regionId", "changed"),
                "mq-namesrv": ("Namesrv", "", "orderMessageEnable", "true"),
                "mq-controller": ("Controller", f"-a {machines['mq-controller'].address}:9878",
                                  "enableMasterRebalance", "true"),
            }
            for name, (role, target, key, value) in changes.items():
                shown = f"mqadmin get{role}Config {target} | grep -E '^{key} *= *{value}$'"
                self.until(broker, f"! {shown} && mqadmin update{role}Config {target} -k {key} -v {value}; {shown}")
                machines[name].stop(signal.SIGTERM)
                self.start(machines[name], name, pods[name])
                self.until(broker, shown)
