"""Runs the real image under Podman: the manual's blocks and the Compose file."""

import json
import os
import re
import tempfile
from collections.abc import Callable
from pathlib import Path

from tests.deploy import image
from tests.deploy.image import PAGE, Container, docker, shell
from tests.deploy.machine import run
from tests.deploy.support import DeploymentTest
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

    def kill_master(self, client: Container, brokers: list[Container]) -> None:
        """Kills the master's container, checks the messages, and starts it again."""
        self.repeat(client, "mqadmin status", "all 3 replicas")
        self.pass_message(client, "before-failover")
        table = client.sh("mqadmin clusterList")
        (master,) = (broker for broker in brokers if re.search(rf"\s0\s+{broker.address}:", table))
        docker("stop", "--time=0", master.name)
        self.pass_message(client, "after-failover")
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
