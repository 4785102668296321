"""Asks Prometheus for the panels of the dashboards. The contract with the caller is in ../run.

Prometheus watches the recommended cluster with the file of docs/deploy/hosts.md. At first no quota is set and nothing
fails, as in a new cluster. Then the master's host crashes. Grafana is not available, so the suite fills in the
variables as Grafana's manual says.
"""
import json
import re
import time
import urllib.parse
from collections.abc import Iterator
from typing import Any

from tests.clients.interop.monitoring.monitored import HTTP, RULES
from tests.lib import REPOSITORY, builds
from tests.lib.checks import check, expect, until
from tests.lib.drivers import Driver
from tests.lib.ports import free_ports, listens
from tests.lib.processes import Process
from tests.lib.recommended import HOSTS, Recommended
from tests.lib.suites import Suite, main

ASSUMED_SCRAPE_SECONDS, DEFAULT_SCRAPE_SECONDS = 15, 60  # The defaults of Grafana and of Prometheus.


def targets(*dashboards: str) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yields each query with the title of its panel."""
    for name in dashboards:
        for panel in json.loads((REPOSITORY / f"conf/grafana/{name}.json").read_text())["panels"]:
            yield from ((f"{name}: {panel['title']}", target) for target in panel["targets"])


def rate_seconds(target: dict[str, Any]) -> int:
    """Returns $__rate_interval over an hour. A query's minimum step takes the place of the assumed scrape interval."""
    return 4 * int(target.get("interval", f"{ASSUMED_SCRAPE_SECONDS}s").removesuffix("s"))


def rates_span_two_scrapes_of_a_default_prometheus() -> None:
    names = [path.stem for path in (REPOSITORY / "conf/grafana").glob("*.json")]
    short = {title for title, target in targets(*names)
             if "$__rate_interval" in target["expr"] and rate_seconds(target) < 2 * DEFAULT_SCRAPE_SECONDS}
    expect(sorted(short), [], "the panels with a shorter interval")


def start_prometheus(suite: Suite, metrics_port: object) -> str:
    text = (REPOSITORY / "docs/deploy/hosts.md").read_text().split("```yaml\n")[1].split("```")[0]
    check(f"scrape_interval: {ASSUMED_SCRAPE_SECONDS}s" in text, "the manual's file lacks Grafana's scrape interval")
    text = re.sub(r"mq(\d):5557", lambda match: f"{HOSTS[int(match[1])]}:{metrics_port}", text)
    config, (port,) = suite.directory / "prometheus.yml", free_ports(1)
    config.write_text(text.replace("/usr/share/castor/conf/prometheus/alerts.yml", str(RULES)))
    server = suite.enter_context(Process(suite.directory / "prometheus", "prometheus", f"--config.file={config}",
                                         "--storage.tsdb.path=data", f"--web.listen-address=127.0.0.1:{port}"))
    server.launch().wait("the port", lambda: listens(port))
    return f"http://127.0.0.1:{port}"


def ask(url: str, query: str) -> Any:
    with HTTP.open(f"{url}/api/v1/query?{urllib.parse.urlencode({'query': query})}", timeout=20) as answer:
        return json.load(answer)["data"]["result"]


def every_panel_has_data(cluster: Recommended, url: str) -> None:
    cluster.create_topic("orders", 8)
    client = cluster.enter_context(Driver(cluster.directory / "client", *builds.python(), cluster.proxy.address, 20,
                                          env=cluster.client_env, seconds=60))
    client("push", "orders", "billing")

    def has_data(target: dict[str, Any]) -> bool:
        query = target["expr"].replace("$__rate_interval", f"{rate_seconds(target)}s")
        query = re.sub(r"\$[a-z]\w+", ".*", query.replace("$cluster", "DefaultCluster"))
        return any(series["value"][1] != "NaN" for series in ask(url, query))

    def no_query_is_empty() -> None:
        client("send", "orders", "hello")
        time.sleep(5)  # A scrape comes only every 15 s.
        queries = targets("cluster", "topics", "replication", "proxy")
        expect([title for title, target in queries if not has_data(target)], [], "the panels with an empty query")

    until("the panels", no_query_is_empty, 75)


def panels_follow_a_crash(cluster: Recommended, url: str) -> None:
    old, new = cluster.master(), cluster.kill_master()

    def hosts(query: str) -> list[str]:
        return [series["metric"]["instance"].split(":")[0] for series in ask(url, query)]

    until("a scrape", lambda: expect((hosts("up == 0"), hosts("rocketmq_go_master == 1")), ([old.ip], [new.ip]),
                                     "the hosts that are down, and the masters"), 75, 1)
    every_panel_has_data(cluster, url)


def run(suite: Suite) -> None:
    if suite.castor:
        suite.case("rates_span_two_scrapes_of_a_default_prometheus", rates_span_two_scrapes_of_a_default_prometheus)
        cluster = suite.enter_context(Recommended(suite.directory).start())
        url = start_prometheus(suite, cluster.keys["metricsPromExporterPort"])
        suite.story([every_panel_has_data, panels_follow_a_crash], cluster, url)


if __name__ == "__main__":
    main(run)
