"""The console suite: Chromium against three replicas that official Java clients use.

The contract with the caller is in ../run. SCREENSHOTS=DIR saves pictures of the pages. LONG=1 checks the
layout of every page instead of one of each kind, and adds a case with 10,000 topics and groups, which prints the
load times of the lists.
"""

import json
import os
import re
from collections.abc import Callable
from datetime import datetime, timedelta
from pathlib import Path

from tests.clients.interop.console import answers, messages, pages
from tests.clients.interop.console.browser import BACKSPACE, ENTER, TAB, WAIT_SECONDS, Browser
from tests.lib import CASTOR, builds, clusters, frames
from tests.lib.checks import wait
from tests.lib.clusters import Cluster
from tests.lib.drivers import Driver
from tests.lib.ports import free_ports, listens
from tests.lib.processes import Process
from tests.lib.suites import LONG, Suite, main

MARKUP = '<b id="markup">订单</b>'
MANUAL = Path(__file__).parents[4] / "docs/operate/console.md"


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
        self.url = self.browser.base = start_console(group, "-label", "staging")
        self.browser.open("/")
        self.java("start")

    def play(self, case: Callable[["Shop", Browser], None]) -> None:
        """Runs a case, during which the browser must log no error."""
        self.browser.base = self.url
        self.browser.resize(1360, 1100)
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
    assert b.text().count(MARKUP) == 4 and not b.script("return document.querySelector('#markup')"), b.text()
    b.open("/topic/edit?topic=returns")
    b.press("Save", read="2", write="3")
    b.expect("This change does harm: consumers would read only 2 queues of 3")
    b.screenshot("harm")
    b.press("Save anyway")
    b.open("/topic?topic=returns&lang=zh")
    b.expect("消费者只读取其 3 个写队列中的 2 个")
    b.screenshot("override-zh")
    b.open("/topic/edit?topic=returns&lang=en")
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
    b.expect(r"archive No consumer No consumer is online. 60 .*?\d s ", reload=True)
    b.screenshot("groups")
    b.press("archive")
    b.expect(r"No consumer is online.*invoices broker-a \d 0 \d+ [\w ]+ 0 No consumer")
    b.open("/group?group=audit")
    b.expect("different filters.*payments: card.*payments: cash", reload=True)
    b.screenshot("group")
    b.open("/group?group=shipping")
    b.expect(r"Keeping up.*orders broker-a [\w, –]+ \S+@shipping", reload=True)
    b.press(".*@shipping.*")
    b.expect("Thread stacks.*RebalanceService")


def find_message(_: Shop, b: Browser) -> None:
    """Searches, body formats, the trace, timers and transactions."""
    b.open("/find")
    b.press("Search", q="order-1001")
    b.press("Open message")
    b.expect("shipping Consumed.*Sent shop.*Processed shipping", reload=True)
    message_id = re.findall(r"Message ID (\w+)", b.text())[0]
    b.press("JSON")
    b.expect('{ "order": 9007199254740993, ')
    b.press("Hex")
    b.expect("00000000 7b 22 6f")
    b.open(f"/find?topic=orders&q={message_id}")
    b.expect("order-1001")
    b.press("Search", topic="ordrs")
    b.expect("the topic ordrs does not exist")
    for path, key, state in ("/timers", "reminder-7", "Waiting"), ("/transactions", "undecided-7", "Undecided"):
        b.open(path + "?topic=orders")
        b.expect("Pending: 0.*Nothing to show")
        b.press("Filter", topic="payments")
        b.expect("Pending: 1")
        b.press(key)
        b.expect(f"State {state}")
        b.press("Open message")
        b.expect(f"State {state}.*Hex {key[:-2]}")


def lost_orders(_: Shop, b: Browser) -> None:
    """The manual's steps tell why each of four orders has not reached the warehouse."""
    steps = MANUAL.read_text().split("## Find out why a message did not arrive")[1].split("\n## ")[0]
    field = re.findall(r"\*\*(.+?)\*\*", steps)[0]
    states = re.findall(r"^\| (.+?) \|", steps, re.MULTILINE)[1:]
    answers = (r"no consumer gets it before 20.* State {}", "transaction was rolled back.* State {}",
               "warehouse {} The filter “paid” excludes it", "warehouse {} It is a dead letter")
    b.open("/topics")
    for number, (state, answer) in enumerate(zip(states, answers, strict=True), 2001):
        b.type(f'[placeholder="{field}"]', *f"order-{number}")
        b.enter(field)
        b.expect(f"(?=.*order-{number}).*" + answer.format(state), reload=True)
        b.screenshot(f"order-{number}")
    b.press("Dead letter")
    b.expect("To do 1 Resent 0.*To do checkout order-2004")


def browse(_: Shop, b: Browser) -> None:
    """Suggestions, the order and the filters of messages, local times, and the live tail."""
    b.open("/messages")
    b.type("[name=topic]", *"voi")
    suggested = "return [...document.activeElement.list.options].map(option => option.value)"
    wait("the suggestion", lambda: b.script(suggested) == ["invoices"], WAIT_SECONDS)
    b.press("Show", topic="invoices")
    first = re.findall(r"invoice (\d+)", b.text())
    b.press("Older")
    assert len(first) == 50 and "59" in first, first
    assert sorted(map(int, first + re.findall(r"invoice (\d+)", b.text()))) == list(range(60)), b.text()
    b.press("Show", text="invoice 42")
    b.expect(r"Message ID \S+ \S+ broker-a/\d \d+ due invoice-42 invoice 42 \S+ Messages examined: 60")
    stored = datetime.fromisoformat(re.findall(r"\d+-\d+-\d+ [\d:]+", b.text())[0])

    b.devtools("Emulation.setTimezoneOverride", timezoneId="Asia/Kolkata")
    b.open("/messages?topic=invoices&text=invoice+42")
    local = stored + timedelta(hours=5, minutes=30)
    b.expect(str(local))
    b.type("summary", ENTER)
    b.press("Apply", True, **{"from": local.isoformat(), "before": (local + timedelta(seconds=1)).isoformat()})
    b.expect(f"{local} .*invoice 42")
    b.press("Use UTC")
    b.expect(f"{stored} .*invoice 42")
    assert datetime.fromisoformat(b.script("return document.querySelector('[name=from]').value")) == stored

    b.devtools("Emulation.setTimezoneOverride", timezoneId="UTC")
    b.open("/messages?topic=orders&tag=paid")
    b.press("Live tail")
    ids = "return [...document.querySelectorAll('td a[title]')].map(a => a.title)"
    earlier = b.script(ids)
    wait("new rows", lambda: len(b.script(ids)) > len(earlier), WAIT_SECONDS)
    rows = b.script(ids)
    assert rows[-len(earlier):] == earlier and len(set(rows)) == len(rows), rows


def search(shop: Shop, b: Browser) -> None:
    """A long search that is stopped and continued, the formats of bodies, and a topic's chart."""
    messages.long_search(b, shop.group.namesrv.address)
    messages.bodies(b, shop.group.namesrv.address)


def send_again(shop: Shop, b: Browser) -> None:
    """A push consumer gets an order again, first as a dead letter and then as one that it has consumed."""
    messages.find_the_failed_order(b, shop.group.namesrv.address)
    shop.java("restock")
    b.press("Send again")
    b.expect("Done(?!.*warehouse Dead)")
    shop.java("awaitPacked", "order-3001")
    b.expect("warehouse Consumed", reload=True)  # A commit after the next question would have it asked again.
    b.press("Send again")
    b.press("Send again")
    shop.java("awaitPacked", "order-3001")


def layout(_: Shop, b: Browser) -> None:
    """No page scrolls sideways on a phone or a laptop, and each names the cluster."""
    b.open("/find?q=order-1001")
    paths = b.script("return [...document.querySelectorAll('#menu nav a, section header a')].map(a => a.href)")
    paths = [path.removeprefix(b.base) for path in paths]
    every_page = LONG or "SCREENSHOTS" in os.environ
    paths = [*paths, "/messages?topic=invoices", "/topic?topic=orders"] if every_page else ["/", "/groups", "/config"]
    paths += ["/find?q=order-2004", "/dead/group?group=billing", "/group?group=audit"]
    for language in ["zh"] * every_page + ["en"]:  # Chinese takes less room.
        b.open(f"/login?lang={language}")
        for number, path in enumerate(paths):
            b.open(path)
            assert b.call("/title").endswith(" · staging · DefaultCluster"), b.call("/title")
            for width in 390, 1360:
                b.resize(width)
                b.screenshot(f"{language}-{width}-{number}{re.sub(r'[?].*', '', path).replace('/', '-')}")
                assert not b.overflows(), (language, width, path, b.overflows())
    b.resize(390)
    b.press("Menu", navigates=False)
    b.screenshot("menu")
    b.press("Timer messages")
    b.expect("Pending")
    b.resize(1360, 660)
    assert b.script("const menu = document.querySelector('aside'); return menu.scrollHeight <= menu.clientHeight")


def wrapped_command(_: Shop, b: Browser) -> None:
    """A command that is longer than a phone's line stays inside its table, wherever the line ends."""
    cell = f'<td class="prose">Its log says why. <code class="command">{"castor consumer show billing " * 4}</code>'
    b.open("/groups")
    for width in range(360, 420, 2):
        b.resize(width)
        b.script("document.querySelector('.scroll tbody tr').innerHTML = arguments[0]", cell)
        assert not b.overflows(), (width, b.overflows())


def stale(_: Shop, b: Browser) -> None:
    """A live page whose update hangs says so and shows nothing in green. One whose update fails tries again."""
    b.open("/brokers")
    colours = "return ['.good', 'th'].map(name => getComputedStyle(document.querySelector(name)).color)"
    assert len(set(b.script(colours))) == 2
    b.script("const later = Date.now() + 60000; Date.now = () => later; fetch = () => new Promise(() => {})")
    b.expect("out of date")
    assert len(set(b.script(colours))) == 1
    b.open("/messages?topic=orders&tail=1")  # It is updated soonest.
    b.script("""
        const real = fetch, main = document.querySelector('main');
        delete main.dataset.tail;
        main.replaceChildren();
        fetch = async () => (fetch = real, new Response('<main data-refresh="0">', {status: 422}));""")
    b.expect("Stop the tail")


def recover(shop: Shop, b: Browser) -> None:
    """Dead letters are exported, dismissed and resent once, and offsets move as previewed."""
    b.open("/dead")
    b.expect("billing To do 60 0 60", reload=True)
    b.press("billing")
    b.press("Export", navigates=False)
    export = b.downloads / "dead-letters.jsonl"
    wait("the download", lambda: export.exists() and export.stat().st_size, WAIT_SECONDS)
    bodies = [json.loads(line)["body"] for line in export.read_text().splitlines()]
    assert sorted(bodies) == sorted(f"invoice {i}" for i in range(60)), bodies
    shop.java("repair")
    b.press("Dismiss")
    b.press("Dismiss")
    b.expect("To do 59 Resent 0 Dismissed 1")
    b.press("Resend those to do")
    b.expect("Resend 59 dead letters of billing")
    b.press("Resend")
    b.expect("Finished Sent 59 / 59")
    b.press("Details")
    b.expect("To do 0 Resent 59 Dismissed 1.*Nothing is left to do")
    b.press("All")
    b.screenshot("dead-letters")
    b.script("document.querySelectorAll('tbody tr').forEach(r => r.innerText.includes('Dismissed') || r.remove())")
    b.press("Resend")
    b.expect("Resend 1 dead letters of billing, even if")
    b.press("Resend")
    shop.java("awaitInvoices")
    for target, skipped, replayed in ("end", 60, 0), ("1h", 0, 60), ("end", 60, 0), ("start", 0, 60):
        b.open("/group?group=archive")
        b.press("Replay the last hour")
        b.press("Preview", topic="invoices", to=target)
        b.expect(f"Skipped {skipped} Replayed {replayed}")
        b.screenshot("reset")
        b.press("Reset offsets")
        b.expect(f"skip {skipped} messages and receive up to {replayed} again")
        b.press("Reset offsets")
        b.expect("Done")


def slow_consumer(shop: Shop, b: Browser) -> None:
    """The manual leads to the thread that holds a group up."""
    pages.find_the_slow_consumer(b)
    shop.java("stopParcels")


def dashboard_and_exporter_calls(shop: Shop, _: Browser) -> None:
    """The calls of Apache's dashboard and exporter, through Java's admin library."""
    shop.java("adminCalls")


def failover(shop: Shop, b: Browser) -> None:
    """A planned switch, and then a crash that the open page follows without a reload."""
    shop.group.await_in_sync(shop.group.brokers)
    first = shop.group.master()
    b.open("/")
    b.expect("Hosts Host State Role .* 127.0.0.1 Running Master Running Running: 3 of 3 Running: 3 of 3")
    b.expect(f"in per second [1-9].*An acknowledgement means.*{first.address} Master")
    b.press("Make master")
    b.press("Make master")
    b.expect("Done. Replica #. is the master of broker-a")
    b.expect(f"Every broker group accepts.*{first.address} In sync.*Planned broker . was named")
    wait("the mark", lambda: b.script("return document.querySelector('.mark[data-text*=named]')"), WAIT_SECONDS)
    b.expect(r"in per second [1-9]")
    b.screenshot("cluster")
    b.hover(".plot .mark", r"\d\d:\d\d:\d\d \S+ \d\d:\d\d:\d\d Election in broker-a: broker . was named")
    b.screenshot("hover")
    line = b.script("return document.querySelector('.plot .line').getAttribute('d')")
    assert line.count("M") == 1, line  # The new master has the samples from before the switch.
    second = shop.group.master()
    second.end()
    b.expect(rf"(?=.*{second.address} Down)(?=.*\d Master In replication).*Automatic \w.*Planned")
    b.press("中文")
    b.expect("发送确认的含义 全部 2 个同步副本.*离线.*最近的选举.*管理员指定了副本")
    b.screenshot("failover")
    b.open("/topics?lang=en")
    b.expect("invoices 4 60", reload=True)


def users(shop: Shop, b: Browser) -> None:
    """A super user creates a user and an ACL, and that user has only those rights."""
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
        b.press("Users and ACLs")
        b.press("Save", user="reader", password="reader-secret")
        for resource in "Topic:orders", "Topic:other":
            b.press("Set an ACL", resource=resource, actions="Get, Sub")
            b.press("Set an ACL")
        b.open("/user?user=reader")
        b.screenshot("user")
        b.press("Delete")
        b.expect("Delete the ACL of reader for Topic:other")
        b.press("Delete")
        b.expect("^(?!.*Topic:other).*Topic:orders .* Allow broker-a")
        assert "-secret" not in b.call("/source")
        shop.java("accessCalls", cluster.broker.address)
        b.press("Log out.*")
        b.press("Log in", user="reader", password="reader-secret")
        b.open("/")
        b.expect("You are logged in as reader")
        b.open("/topic?topic=orders")
        b.expect("broker-a 7 0 0")
        b.press("Send", body="refused")
        b.expect("The request failed.*no permission")


def open_questions(shop: Shop, b: Browser) -> None:
    """What is confirmed is what is done, although the cluster changes before the answer."""
    with clusters.TwoGroups(shop.directory / "two").start() as cluster:
        b.base = start_console(cluster)
        till = answers.Till(cluster)
        answers.resets(till, b)
        answers.dead_letters(till, b)


def refused_form(_: Shop, b: Browser) -> None:
    """A refused form keeps its values, and a filter that is emptied again lets the live updates go on."""
    b.open("/topic/edit")
    b.press("Save", topic="orders", read="5", type="FIFO")
    b.expect("correct the marked field.*This name is taken")
    b.screenshot("refused")
    values = "const f = document.activeElement.form; return [document.activeElement.name, f.read.value, f.type.value]"
    wait("the focus", lambda: b.script("return document.activeElement.form") is not None, WAIT_SECONDS)
    assert b.script(values) == ["topic", "5", "FIFO"], b.script(values)
    b.open("/groups")
    b.type("main [name=q]", "x", BACKSPACE)
    b.script("document.activeElement.blur(); document.querySelector('h1').id = 'old'")
    wait("an update", lambda: not b.script("return document.querySelector('#old')"), WAIT_SECONDS)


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
        lists = {"/topics?q=bulk&page=200": "9951–10000 / 10000", "/groups?q=bulk": "1–50 / 10000"}
        for path, pattern in (lists | {"/dead": "Nothing to show", "/": "accepts sends"}).items():
            b.open(path)
            b.expect(pattern, reload=True)
            assert "missing" not in b.text(), b.text()[:300]
            t = b.script("return performance.getEntriesByType('navigation')[0].toJSON()")
            print(f"{path}: served in {t['responseStart'] - t['requestStart']:.0f} ms, shown in {t['duration']:.0f} ms")


def run(suite: Suite) -> None:
    cases: list[Callable[[Shop, Browser], None]] = [dashboard_and_exporter_calls]
    if suite.castor:
        cases = [setup, lag, find_message, lost_orders, browse, search, send_again, layout, wrapped_command, stale,
                 refused_form, recover, slow_consumer, *cases, failover, users, open_questions, *[many_topics] * LONG]
    with (clusters.default_group(suite.directory, {"traceTopicEnable": "true"}) if suite.castor else
          clusters.single(suite.directory, "java")) as group:
        shop = Shop(group.start())
        for case in suite.select(cases):
            suite.case(case.__name__, shop.play, case)


if __name__ == "__main__":
    main(run)
