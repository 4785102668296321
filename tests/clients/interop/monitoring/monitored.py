"""A replica group with the Java client as its load, scraped by Prometheus under the shipped alert rules."""
import json
import re
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

from tests.lib import REPOSITORY, builds
from tests.lib.checks import wait
from tests.lib.clusters import Cluster
from tests.lib.drivers import Driver
from tests.lib.ports import free_ports
from tests.lib.processes import Process

RULES = REPOSITORY / "conf" / "prometheus" / "alerts.yml"
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Monitored:
    def __init__(self, group: Cluster) -> None:
        self.group, self.servers = group, [group.namesrv, *group.controllers, *group.brokers]
        self.prometheus = group.enter_context(Process(group.directory / "prometheus"))
        self.http_ports: dict[Process, int] = {p: free_ports(1)[0] for p in [*self.servers, self.prometheus]}
        for server in self.servers:
            server.keys |= {"metricsExporterType": "PROM", "metricsPromExporterPort": self.http_ports[server]}

    def http_address(self, server: Process) -> str:
        return f"127.0.0.1:{self.http_ports[server]}"

    def get(self, server: Process, path: str) -> tuple[int, str]:
        """Returns the status and the body. The status is 0 if there is no answer."""
        try:
            with HTTP.open(f"http://{self.http_address(server)}{path}", timeout=20) as response:
                return response.status, response.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()
        except OSError as error:
            return 0, str(error)

    def await_status(self, server: Process, path: str, status: int) -> None:
        server.wait(f"{status} from {path}", lambda: self.get(server, path)[0] == status)

    def start_prometheus(self) -> None:
        """The rules fire without their waiting times."""
        (self.group.directory / "alerts.yml").write_text(re.sub(r"(?m)^ +for: .*\n", "", RULES.read_text()))
        config = self.group.directory / "prometheus.yml"
        config.write_text(json.dumps({
            "global": {"scrape_interval": "1s", "evaluation_interval": "500ms"}, "rule_files": ["alerts.yml"],
            "scrape_configs": [
                {"job_name": "castor", "static_configs": [{"targets": [*map(self.http_address, self.servers)]}]}]}))
        self.prometheus.command = ("prometheus", f"--config.file={config}", "--storage.tsdb.path=data",
                                   f"--web.listen-address={self.http_address(self.prometheus)}")
        self.prometheus.launch()

    def start_clients(self) -> None:
        home = self.group.directory / "clients"
        command = builds.java(home, "Load", Path(__file__).with_name("Load.java"))
        self.clients = self.group.enter_context(Driver(home, *command, self.group.namesrv.address))

    def query(self, expression: str) -> list[float]:
        """Returns the values of an instant query, without NaN."""
        status, text = self.get(self.prometheus, "/api/v1/query?" + urllib.parse.urlencode({"query": expression}))
        assert status == 200, f"{expression}: {text}"
        return [float(r["value"][1]) for r in json.loads(text)["data"]["result"] if r["value"][1] != "NaN"]

    def expect(self, expression: str, *values: float) -> None:
        """Waits until a query has exactly these values."""
        wait(lambda: f"{expression} to be {values}, not {self.query(expression)}",
             lambda: self.query(expression) == list(values), 45)
