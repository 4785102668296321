"""Runs the real image under Podman: the manual's blocks, the Compose file, and the pods of the rendered Helm chart."""

import json
import os
import re
import tempfile
from collections.abc import Callable
from pathlib import Path

from tests.deploy import image
from tests.deploy.image import PAGE, Container, docker, shell
from tests.deploy.machine import Machine, run
from tests.deploy.support import DeploymentTest
from tests.deploy.test_chart import PROTECTED, render, templates
from tests.lib import REPOSITORY, builds, manual
from tests.lib.checks import Failed, until

README = (REPOSITORY / "README.md").read_text()
CURL = "curl -fsS --noproxy '*' --max-time 20"


def between(text: str, start: str, end: str) -> str:
    return text.split(start)[1].split(end)[0]


class EngineTest(DeploymentTest):
    def setUp(self) -> None:
        super().setUp()
        image.build()
        self.addCleanup(image.clear)
        self.folder = Path(tempfile.mkdtemp())

    def expect(self, step: Callable[[], str], pattern: str = "^") -> None:
        """Repeats a step until it succeeds and prints a match. A failure shows the containers' logs."""
        try:
            until(pattern, lambda: self.assertRegex(step(), pattern), 90, 0.5)
        except Failed as error:
            names = docker("ps", "--all", "--format={{.Names}}").split()
            self.fail("\n".join([str(error), *(f"--- {name}\n{Container(name).log()[-1500:]}" for name in names)]))

    def repeat(self, container: Container, script: str, pattern: str = "^") -> None:
        self.expect(lambda: container.sh(script), pattern)

    def pass_message(self, client: Container, body: str, admin: str = "mqadmin") -> None:
        self.repeat(client, f"{admin} updateTopic -c DefaultCluster -t Orders")
        self.repeat(client, f"{admin} sendMessage -t Orders -p {body}", "SEND_OK")
        self.repeat(client, f"{admin} printMsg -t Orders", body)

    def serve_official_clients(self, tools: Container, name_server: str) -> None:
        """Runs the manual's Java program and the README's Python program on this machine, each only once."""
        for topic in "Orders", "Greetings":
            tools.sh(f"mqadmin updateTopic -c DefaultCluster -t {topic}")
        page = (REPOSITORY / "docs/develop/applications.md").read_text()
        (self.folder / "Shop.java").write_text(between(page, "```java\n", "```"))
        (self.folder / "hello.py").write_text(between(README, "<<'END'\n", "END\n"))
        env = {**os.environ, "HOME": str(self.folder), "NAMESRV_ADDR": name_server}
        for command, printed in (
            (builds.java(self.folder, "Shop.java"), "order-17: hello"),
            (builds.python(Path("hello.py")), "hello from gRPC"),
        ):
            self.assertIn(printed, run(*command, cwd=self.folder, env=env, timeout=120))
        self.assertIn("Greetings", shell(f"{CURL} http://127.0.0.1:8082/topics"))

    def kill_master(self, client: Container, brokers: list[Container],
                    settle: Callable[[Container], None] = lambda _: None) -> None:
        """Kills the master's container, checks the messages, and starts it again."""
        self.repeat(client, "mqadmin status", "all 3 replicas")
        self.pass_message(client, "before-failover")
        table = client.sh("mqadmin clusterList")
        (master,) = (broker for broker in brokers if re.search(rf"\s0\s+{broker.address}:", table))
        docker("stop", "--time=0", master.name)
        self.pass_message(client, "after-failover")
        settle(master)
        self.assertIn("before-failover", client.sh("mqadmin printMsg -t Orders"))  # The failover is over.
        self.repeat(client, "mqadmin status || true", "all 2 replicas")
        docker("start", master.name)
        self.repeat(client, "mqadmin status", "all 3 replicas")


class ImageTest(EngineTest):
    def start_server(self, block: str) -> Container:
        shell(block, self.folder)
        self.expect(Container("castor").log, "castor server is ready")
        return Container("castor")

    def test_one_line_serves_this_machine(self) -> None:
        line, tools, remove = manual.blocks(PAGE, "One container")
        self.assertEqual(between(README, "```sh\n", "```"), manual.blocks(PAGE, "The image")[0] + line)
        server = self.start_server(line)
        self.assertIn("It is OPEN", server.log())
        self.serve_official_clients(server, "127.0.0.1:9876")
        self.assertRegex(shell(tools), "all is well")
        server.sh("docker-healthcheck.sh")
        other = self.machine()
        for port in 9876, 10911, 8081, 8082:
            self.assertIn("refused", other.sh(f"! (exec 3<>/dev/tcp/10.77.0.1/{port})"))

        self.assertEqual(server.stop(), 0, server.log())
        shell(remove)
        self.assertIn("hello from gRPC", self.start_server(line).sh("castor consume Greetings"))
        docker("rm", "--force", "--time=0", "castor")
        self.assertIn("hello from gRPC", self.start_server(line).sh("castor consume Greetings"))

    def test_one_variable_serves_other_machines(self) -> None:
        line, _, remove = manual.blocks(PAGE, "One container")
        self.pass_message(self.start_server(line), "while-open")
        docker("cp", "castor:/home/rocketmq/rocketmq-5.5.0/bin/castor", self.folder)
        server = self.start_server(remove + "".join(manual.blocks(PAGE, "Clients elsewhere")))
        self.assertIn("name server mq.example.com:9876", server.log())
        self.assertNotIn("OPEN", server.log())
        self.assertIn("/login", shell(f"{CURL} -i http://127.0.0.1:8082/topics"))
        self.assertIn("all is well", server.sh("castor status"))  # The container does not know that name.

        password = between((self.folder / "castor.env").read_text(), '"password":"', '"')
        other = self.machine()
        other.write("/etc/hosts", "10.77.0.1 mq.example.com\n")
        # gRPC's own resolver would also wait for a DNS server, of which there is none here.
        other.env |= {"NAMESRV_ADDR": "mq.example.com:9876", "GRPC_DNS_RESOLVER": "native"}
        other.sh(f"! {self.folder}/castor consume Orders")
        other.env |= {"ROCKETMQ_ACCESS_KEY": "admin", "ROCKETMQ_SECRET_KEY": password}
        other.sh(f"echo from-elsewhere | {self.folder}/castor produce Orders")
        bodies = other.sh(f"{self.folder}/castor consume Orders").split()
        self.assertCountEqual(bodies, ["while-open", "from-elsewhere"])
        server.sh("mqadmin updateTopic -c DefaultCluster -t Greetings")
        program = between(README, "<<'END'\n", "END\n").replace("127.0.0.1", "mq.example.com")
        other.write("/home/hello.py", program.replace("Credentials()", f"Credentials('admin', '{password}')"))
        self.assertIn("hello from gRPC", other.sh(" ".join(builds.python(Path("hello.py")))))

    def test_commands_of_the_apache_image(self) -> None:
        self.assertRegex(docker("run", "--rm", "castor", "id"), r"uid=3000\(rocketmq\) gid=3000")
        names = Container.start("names", "--env=NODE_ROLE=nameserver", "castor")
        self.assertRegex(names.sh("castor version"), r"^castor \S+ \(")
        docker("cp", "names:/home/rocketmq/rocketmq-5.5.0", self.folder / "home")
        self.check_notices((self.folder / "home/THIRD_PARTY_NOTICES").read_text(),
                           (self.folder / "home/bin/castor").read_bytes())
        self.expect(Container.start("plain", "castor", "castor", "server").log, "Give no command")

        controller = Container.start("controller", "--workdir=/home/rocketmq/rocketmq-5.5.0", "castor",
                                     "controller", "-c", "conf/ha/controller-0.conf")
        self.repeat(controller, "exec 3<>/dev/tcp/127.0.0.1/5570")
        controller.sh("! docker-healthcheck.sh 5570")  # It has no quorum.

        (self.folder / "broker.conf").write_text("brokerName=mounted\n")
        options = [f"--env=NAMESRV_ADDR={names.address}:9876", "--env=JAVA_OPT_EXT=-Xms512m -Xmx512m",
                   f"--volume={self.folder}/broker.conf:/home/rocketmq/rocketmq-5.3.1/conf/broker.conf",
                   "--volume=store:/home/rocketmq/store"]
        for number, command in enumerate(["sh mqbroker", "./mqbroker", "broker"]):
            words = f"{command} -c ../conf/broker.conf".split()
            broker = Container.start(f"broker{number}", *options, "castor", *words)
            self.pass_message(broker, f"message-{number}", admin="sh mqadmin")
            self.assertIn("mounted", broker.sh("sh mqadmin clusterList"))
            self.assertIn("message-0", broker.sh("sh mqadmin printMsg -t Orders"))
            self.assertEqual(broker.stop(), 0, broker.log())

    def test_compose_cluster_serves_both_protocols_and_fails_over(self) -> None:
        up, status = manual.blocks(PAGE, "Compose")[0].splitlines()
        with image.compose_api():
            shell(up)
            self.expect(lambda: shell(status), "all is well")
        tools = Container("castor-console-1")
        self.serve_official_clients(tools, "127.0.0.1:8081")
        for volume in json.loads(docker("volume", "ls", "--format=json")):
            self.assertTrue(list(Path(volume["Mountpoint"]).rglob("*.db")), volume["Name"])
        self.kill_master(tools, [Container(f"castor-broker{number}-1") for number in range(3)])


class PodTest(EngineTest):
    """Gives each pod a container. Its addresses, names, files and Service are what Kubernetes would provide."""

    def setUp(self) -> None:
        super().setUp()
        docker("network", "create", "--disable-dns", "--subnet=10.78.0.0/24", "pods")
        self.addresses: dict[str, str] = {}
        self.names: dict[str, str] = {}

    def plan(self, objects) -> None:
        """Gives addresses to the pods. A Service leads to the first of its pods."""
        for name in templates(objects):
            replicas = (objects.get(("StatefulSet", name)) or objects["Deployment", name])["spec"]["replicas"]
            for pod in (f"{name}-{ordinal}" for ordinal in range(replicas)):
                self.addresses[pod] = self.names[f"{pod}.{name}-pods"] = f"10.78.0.{len(self.addresses) + 10}"
                self.names.setdefault(name, self.addresses[pod])

    def network(self) -> list[str]:
        hosts = [f"--add-host={name}.prod.svc.cluster.local:{address}" for name, address in self.names.items()]
        return ["--network=pods", *hosts]

    def pod(self, name: str, objects) -> Container:
        spec = templates(objects)[name.rpartition("-")[0]]["spec"]
        (container,), user = spec["containers"], spec["securityContext"]
        options = [*self.network(), f"--ip={self.addresses[name]}", f"--user={user['runAsUser']}:{user['runAsGroup']}",
                   "--cap-drop=ALL", "--security-opt=no-new-privileges", "--entrypoint="]
        fields = {"metadata.name": name, "status.podIP": self.addresses[name]}
        for variable in container["env"]:
            value = variable.get("value") or fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
            options.append(f"--env={variable['name']}={value}")
        for mount in container["volumeMounts"]:
            folder = self.folder / name / mount["name"]
            folder.mkdir(parents=True)
            options.append(f"--volume={folder}:{mount['mountPath']}:{'ro' if mount.get('readOnly') else 'rw'}")
            if mount["name"] == "store":  # A new volume belongs to root and the fsGroup.
                run("sh", "-ec", f"mkdir -m 700 lost+found; chown 0:{user['fsGroup']} .; chmod 2775 .", cwd=folder)
        for volume in spec["volumes"]:
            secret = volume.get("secret")
            source = ("Secret", secret["secretName"]) if secret else ("ConfigMap", volume["configMap"]["name"])
            for file, text in objects[source]["data"].items():
                (self.folder / name / volume["name"] / file).write_text(text)
        return Container.start(name, *options, "castor", *container["command"])

    def test_protected_cluster_serves_the_tools_in_its_pods(self) -> None:
        shell(manual.blocks(PAGE, "Certificates and Secrets")[0], self.folder)
        objects = render(PROTECTED, "--set=namesrv.replicas=1,controller.replicas=1,broker.replicas=1,proxy.replicas=1")
        for name, files in {
            "mq-tls": {"tls.crt": "server.pem", "tls.key": "server.key"},
            "mq-cluster": {"cluster.secret": "cluster.secret"},
            "mq-users": {"initAuthenticationUser": "admin.json", "innerClientAuthenticationCredentials": "inner.json"},
        }.items():
            objects["Secret", name] = {"data": {key: (self.folder / file).read_text() for key, file in files.items()}}
        self.plan(objects)
        pods = {"mq-controller-0": self.pod("mq-controller-0", objects)}  # Only this one gets no authority.
        objects["Secret", "mq-tls"]["data"]["ca.crt"] = (self.folder / "ca.pem").read_text()
        pods |= {name: self.pod(name, objects) for name in self.addresses if name not in pods}
        for name, pod in pods.items():
            self.repeat(pod, "docker-healthcheck.sh 5556")
            self.assertNotRegex(pod.log(), "finding|self-signed")
            self.assertEqual("has no ca.crt" in pod.log(), name == "mq-controller-0")
            self.assertEqual("trustCertPath" in pod.sh("cat $TLS_CONFIG_FILE"), name != "mq-controller-0")
        broker = pods["mq-broker-a-0"]
        self.pass_message(broker, "protected")
        ask = "mqadmin getBrokerConfig -b $POD_IP:10911"
        broker.sh(ask)
        broker.sh(f"! env -u TLS_CONFIG_FILE {ask}")
        self.assertIn("signature failed", broker.sh(f"! ROCKETMQ_ACCESS_KEY=inner ROCKETMQ_SECRET_KEY=wrong {ask}"))

    def test_rendered_cluster_fails_over(self) -> None:
        objects = render()
        self.plan(objects)
        balancer = self.balancer(objects, "mq-broker-a")
        pods = {name: self.pod(name, objects) for name in self.addresses}
        for name, pod in pods.items():
            (container,) = templates(objects)[name.rpartition("-")[0]]["spec"]["containers"]
            probes = [container[probe]["httpGet"] for probe in ("livenessProbe", "readinessProbe")]
            for get in [*probes, {"port": "metrics", "path": "/metrics"}]:
                self.until(balancer, f"{CURL} {self.addresses[name]}:{port(container, get['port'])}{get['path']}")
            self.assertNotIn("finding", pod.log())
        brokers = [pods[f"mq-broker-a-{ordinal}"] for ordinal in range(3)]
        client = Container.start("client", *self.network(), "--ip=10.78.0.100",
                                 "--env=NAMESRV_ADDR=mq-namesrv.prod.svc.cluster.local:9876", "castor", "sleep", "inf")

        def await_balancer(master: Container) -> None:
            # The election can end before HAProxy marks the old master down. At that moment HAProxy closes every
            # connection that it is still trying to pass to that master.
            state = re.compile(rf"castor/replica{brokers.index(master) + 1} is (\w+)")
            until("HAProxy has noticed", lambda: state.findall(balancer.log())[-1:] == ["DOWN"])

        self.kill_master(client, brokers, await_balancer)
        self.assertIn("mq-broker-a.prod.svc.cluster.local:10911", client.sh("mqadmin topicRoute -t Orders"))
        brokers[0].sh("mqadmin updateBrokerConfig -b $POD_IP:10911 -k fileReservedTime -v 96")

    def balancer(self, objects, name: str) -> Machine:
        """Starts HAProxy in place of a broker group's Service."""
        (remoting,) = (p for p in objects["Service", name]["spec"]["ports"] if p["name"] == "remoting")
        target = port(templates(objects)[name]["spec"]["containers"][0], remoting["targetPort"])
        machine = self.machine()
        self.names[name] = machine.address
        machine.env["GROUP_ADDRESS"] = f"{machine.address}:{remoting['port']}"
        for ordinal in range(3):
            machine.env[f"REPLICA_{ordinal + 1}"] = f"{self.addresses[f'{name}-{ordinal}']}:{target}"
        machine.copy(REPOSITORY / "conf/ha/haproxy.cfg", "/home/haproxy.cfg")
        machine.start(["haproxy", "-db", "-n", "100", "-f", "haproxy.cfg"])
        return machine


def port(container, name):
    return next(p["containerPort"] for p in container["ports"] if p["name"] == name)
