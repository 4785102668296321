"""The console suite: Chromium against three replicas that official Java clients use.

The contract with the caller is in ../run. SCREENSHOTS=DIR saves pictures of the pages. LONG=1 adds
a case with 10,000 topics and groups, which prints the load times of the lists.
"""

import json
import re
from collections.abc import Callable
from pathlib import Path

from tests.interop.console.browser import ENTER, TAB, WAIT_SECONDS, Browser
from tests.lib import CASTOR, builds, clusters, frames
from tests.lib.checks import wait
from tests.lib.clusters import Cluster
from tests.lib.drivers import Driver
from tests.lib.ports import free_ports, listens
from tests.lib.processes import Process
from tests.lib.suites import LONG, Suite, main

MARKUP = '<b id="markup">订单</b>'
MESSAGE_ID = "…[0-9A-F]{10}"


def start_console(cluster: Cluster, *flags: str) -> str:
    """Starts a console and returns its URL."""
    port = free_ports(1)[0]
    command = CASTOR, "console", "-n", cluster.namesrv.address, "-listen", f"127.0.0.1:{port}", *flags
    console = cluster.enter_context(Process(cluster.directory / "console", *command))
    console.launch().wait("the port", lambda: listens(port))
    return f"http://127.0.0.1:{port}"


class Shop:
    """The clients, the console and the browser, which end with the cluster."""

    def __init__(self, group: Cluster) -> None:
        self.group, self.directory, home = group, group.directory, group.directory / "shop"
        command = builds.java(home, "Shop", *Path(__file__).parent.glob("*.java"))
        command.insert(1, f"-Drocketmq.namesrv.addr={group.namesrv.address}")
        self.java = group.enter_context(Driver(home, *command, seconds=300))
        self.browser = group.enter_context(Browser(group.directory / "browser"))
        self.browser.start()
        self.url = self.browser.base = start_console(group)
        self.browser.open("/")
        self.java("start")

    def play(self, case: Callable[["Shop", Browser], None]) -> None:
        """Runs a case, during which the browser must log no error."""
        self.browser.base = self.url
        case(self, self.browser)
        log = self.browser.call("/se/log", type="browser")
        assert not [entry for entry in log if entry.get("source") in ("javascript", "security")], log[:3]


def setup(_: Shop, b: Browser) -> None:
    """Topics, groups and a test message, whose markup stays text."""
    b.open("/topics")
    b.keys(TAB, ENTER, TAB, ENTER)  # The skip link, and then the first action.
    b.expect("Read queues")
    b.press("Save", topic="returns", read="2", write="2")
    b.expect("returns 2 0", reload=True)
    b.press("returns")
    b.press("Send", body=MARKUP, tag=MARKUP, keys=MARKUP)
    assert b.text().count(MARKUP) == 3 and not b.script("return document.querySelector('#markup')"), b.text()
    b.open("/topic/edit?topic=returns")
    b.press("Save", read="3", write="3")
    b.press("Save")
    b.expect("returns 3 1", reload=True)
    b.press("returns")
    b.press("Delete")
    b.expect("Delete the topic returns")
    b.screenshot("confirm")
    b.press("Cancel")
    b.press("Delete")
    b.press("Delete")
    b.expect("payments(?!.*returns)", reload=True)
    b.open("/group/edit")
    b.press("Save", group="refunds", retries="3")
    b.press("refunds")
    b.press("Delete")
    b.press("Delete")
    b.expect("Done(?!.*refunds)")


def lag(_: Shop, b: Browser) -> None:
    """An offline group that is behind, and a group whose clients disagree."""
    b.open("/groups?sort=age")
    b.expect(r"State archive 60 [1-9]\w*s 0.0 No consumer", reload=True)
    b.screenshot("groups")
    b.press("archive")
    b.expect(r"Some queues have no consumer.*invoices broker-a \d 0 \d+ \w+ 0 No consumer")
    b.open("/group?group=audit")
    b.expect("different subscriptions.*payments: card.*payments: cash", reload=True)
    b.screenshot("group")
    b.open("/group?group=shipping")
    b.expect(r"^(?!.*(different|No consumer)).*orders broker-a [\w, ]+ \S+@shipping", reload=True)
    b.press(".*@shipping.*")
    b.expect("Thread stacks.*RebalanceService")


def find_message(_: Shop, b: Browser) -> None:
    """Searches, body formats, the trace, timers and transactions."""
    b.open("/messages")
    b.press("Search", topic="orders", key="order-1001")
    b.press(MESSAGE_ID)
    b.expect("shipping Consumed.*Sent shop.*Processed shipping", reload=True)
    message_id = b.text().split()[0]
    b.press("JSON")
    b.expect('{ "order": 9007199254740993, ')
    b.screenshot("message")
    b.press("Hex")
    b.expect("00000000 7b 22 6f")
    b.open(f"/messages?topic=orders&key={message_id}")
    b.expect("order-1001")
    b.press("Search", topic="invoices", key="", before="2001-01-01T00:00")
    b.expect("Nothing to show")
    b.open("/messages?topic=invoices&from=2001-01-01T00:00")
    b.press("Next")
    b.expect("51–60 / 60")
    assert len(re.findall(MESSAGE_ID, b.text())) == 10
    for path, body in ("/timers", "reminder"), ("/transactions", "undecided"):
        b.open(path + "?topic=orders")
        b.expect("Pending: 0.*Nothing to show")
        b.press("Filter", topic="payments")
        b.expect("Pending: 1")
        b.press(MESSAGE_ID)
        b.expect(body)


def recover(shop: Shop, b: Browser) -> None:
    """Dead letters are exported and reach their consumer again, and offsets move as previewed."""
    b.open("/dead")
    b.expect("billing 60", reload=True)
    b.press("billing")
    b.screenshot("dead-letters")
    b.press("Export", navigates=False)
    export = b.downloads / "dead-letters.jsonl"
    wait("the download", lambda: export.exists() and export.stat().st_size, WAIT_SECONDS)
    bodies = [json.loads(line)["body"] for line in export.read_text().splitlines()]
    assert sorted(bodies) == sorted(f"invoice {i}" for i in range(60)), bodies
    shop.java("repair")
    b.press("Resend all")
    b.expect("Resend 60 dead letters of billing")
    b.press("Resend")
    b.expect("Finished Sent 60 / 60")
    shop.java("awaitInvoices")
    for target, skipped, replayed in ("end", 60, 0), ("start", 0, 60):
        b.open("/reset?group=archive")
        b.press("Preview", topic="invoices", to=target)
        b.expect(f"Skipped {skipped} Replayed {replayed}")
        b.screenshot("reset")
        b.press("Reset offsets")
        b.expect(f"skip {skipped} messages and receive {replayed} again")
        b.press("Reset offsets")
        b.expect("Done")


def dashboard_and_exporter_calls(shop: Shop, _: Browser) -> None:
    """The calls of Apache's dashboard and exporter, through Java's admin library."""
    shop.java("adminCalls")


def failover(shop: Shop, b: Browser) -> None:
    """A planned switch, and then a crash that the open page follows without a reload."""
    shop.group.await_in_sync(shop.group.brokers)
    first = shop.group.master()
    b.open("/")
    b.expect(f"in per second [1-9].*An acknowledgement means.*{first.address} Master")
    assert b.script("return document.querySelectorAll('svg path.line').length") >= 3
    b.press("Make master")
    b.press("Make master")
    b.expect(f"Every broker group accepts.*{first.address} In sync.*Planned broker . was named")
    b.screenshot("cluster")
    second = shop.group.master()
    second.end()
    b.expect(rf"(?=.*{second.address} Down)(?=.*\d Master Bytes).*Automatic \w.*Planned")
    b.press("中文")
    b.expect("离线.*最近的选举")
    b.screenshot("failover")
    b.open("/topics?lang=en")
    b.expect("invoices 4 60", reload=True)


def users(shop: Shop, b: Browser) -> None:
    """A super user creates a user and a rule, and that user has only those rights."""
    keys = {"authenticationEnabled": "true", "authorizationEnabled": "true"}
    keys["initAuthenticationUser"] = json.dumps({"username": "root", "password": "root-secret"})
    with clusters.single(shop.directory / "secured", keys=keys).start() as cluster:
        b.base = start_console(cluster, "-login")
        b.open("/topic/edit")
        b.press("Log in", user="root", password="wrong")
        b.expect("Wrong user name or password")
        b.screenshot("login")
        b.press("Log in", password="root-secret")
        b.press("Save", topic="orders")
        b.press("Users and rules")
        b.press("Save", user="reader", password="reader-secret")
        for resource in "Topic:orders", "Topic:other":
            b.press("Set a rule", resource=resource, actions="Get, Sub")
            b.press("Set a rule")
        b.open("/user?user=reader")
        b.screenshot("user")
        b.press("Delete")
        b.expect("Delete the rule of reader for Topic:other")
        b.press("Delete")
        b.expect("^(?!.*Topic:other).*Topic:orders .* Allow broker-a")
        assert "-secret" not in b.call("/source")
        shop.java("accessCalls", cluster.broker.address)
        b.press("Log out.*")
        b.press("Log in", user="reader", password="reader-secret")
        b.open("/topic?topic=orders")
        b.expect("broker-a 7 0 0")
        b.press("Send", body="refused")
        b.expect("The request failed.*no permission")


def many_topics(shop: Shop, b: Browser) -> None:
    """Lists stay paged with 10,000 topics and groups."""
    with clusters.single(shop.directory / "large").start() as cluster:
        broker = cluster.broker
        for first in range(0, 10_000, 1000):
            names = [f"bulk{i}" for i in range(first, first + 1000)]
            topics = {"topicConfigList": [{"topicName": n, "readQueueNums": 8, "writeQueueNums": 8} for n in names]}
            groups = {"groupConfigList": [{"groupName": n} for n in names]}
            broker.must(frames.CREATE_TOPICS, topics)
            broker.must(frames.CREATE_GROUPS, groups)
        for first in range(0, 10_000, 200):  # Each group becomes a consumer of the topic of the same name.
            frames.pipeline(broker.port, frames.COMMIT_OFFSET, [
                {"consumerGroup": f"bulk{i}", "topic": f"bulk{i}", "queueId": 0, "commitOffset": 0}
                for i in range(first, first + 200)])
        wait("the last offset", lambda: b"bulk9999" in broker.call(frames.GROUPS_OF_TOPIC, topic="bulk9999").body)
        b.base = start_console(cluster)
        pages = {"/topics?q=bulk&page=200": "9951–10000 / 10000", "/groups?q=bulk": "1–50 / 10000"}
        for path, pattern in (pages | {"/dead": "Nothing to show", "/": "accepts sends"}).items():
            b.open(path)
            b.expect(pattern, reload=True)
            assert "missing" not in b.text(), b.text()[:300]
            t = b.script("return performance.getEntriesByType('navigation')[0].toJSON()")
            print(f"{path}: served in {t['responseStart'] - t['requestStart']:.0f} ms, shown in {t['duration']:.0f} ms")


def run(suite: Suite) -> None:
    cases: list[Callable[[Shop, Browser], None]] = [dashboard_and_exporter_calls]
    if suite.castor:
        cases = [setup, lag, find_message, recover, *cases, failover, users, *[many_topics] * LONG]
    with (clusters.default_group(suite.directory, {"traceTopicEnable": "true"}) if suite.castor else
          clusters.single(suite.directory, "java")) as group:
        shop = Shop(group.start())
        for case in suite.select(cases):
            suite.case(case.__name__, shop.play, case)


if __name__ == "__main__":
    main(run)
