"""The official gRPC clients, and the remoting client, through proxies.

LONG=1 adds local mode, order by key, traces, broadcasts and more faults. --only selects clients, consumer_killed,
proxy_replaced, traces or broadcast.

Each client has a driver, so that a scenario is written once. A driver gets an endpoint and a request
timeout as arguments, and reads `VERB TOPIC WORD`. `push` and `simple` start a consumer of the group WORD, which fails
the body `poison`. Java's `hang` starts one that never finishes a message. Its `subscribe` adds a topic to a simple
consumer, which waits for `receive`. The other verbs send WORD as a body.
"""
import functools
import itertools
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.clients.interop.grpc.proxied import BROKER_KEYS, MESSAGE_KEYS, TRACE_TOPIC, create, local_proxy, proxy
from tests.lib import REPOSITORY, builds, clusters, frames
from tests.lib.checks import check, expect, until
from tests.lib.clusters import Cluster
from tests.lib.drivers import Driver
from tests.lib.mqadmin import MQAdmin
from tests.lib.processes import output
from tests.lib.recommended import SUITE_KEYS, Recommended
from tests.lib.servers import Server
from tests.lib.suites import LONG, Suite, main

HERE = Path(__file__).resolve().parent
CLIENTS = ["java5.0.8", "java5.2.0", "java5.2.2", "python", "node", "remoting"]
GO_DRIVER = HERE.parent / "ecosystem/gosdk/driver"  # Only the cases of order by key and broadcasts use it.
REQUEST_SECONDS = 15  # Six clients start at once, perhaps on two cores.
HOST_KEYS = {**SUITE_KEYS, **MESSAGE_KEYS, "defaultInvisibleTimeMills": 10_000}
POOL = ThreadPoolExecutor(64)


def start(site: Cluster, client: str, endpoint: str, name: str = "") -> Driver:
    home = site.directory / (name or client.replace(".", ""))
    if client.startswith("java"):
        command = builds.java(home, "Driver", HERE / "Driver.java", artifacts=f"client-java:{client[4:]}")
    elif client == "remoting":
        command = builds.java(home, "RemotingDriver", HERE / "RemotingDriver.java")
    elif client == "go":
        command = [str(builds.go(GO_DRIVER))]
    else:
        command = builds.python() if client == "python" else builds.node()
    return site.enter_context(Driver(home, *command, endpoint, REQUEST_SECONDS, env=site.client_env, seconds=60))


def send(d: Driver, verb: str, topic: str, *bodies: str) -> None:
    for body in bodies:
        d(verb, topic, body)


def same(got: object, wanted: object) -> None:
    expect(got, wanted, "the deliveries")


def dead_letters(site: Cluster, d: Driver, verb: str, kind: str) -> list[str]:
    topic = create(site, f"{d.name}-{verb}-{kind}", kind)
    send(d, "fifo" if kind == "FIFO" else "send", topic, "a", "poison", "b", "c")
    d(verb, topic, topic)
    d("simple", site.await_route(f"%DLQ%{topic}"), f"{topic}-dead")
    same(d.received(f"{topic}-dead", "poison"), ["poison"])
    return d.received(topic, "a", "b", "c")


def push(site: Cluster, d: Driver) -> None:
    same(sorted(dead_letters(site, d, "push", "NORMAL")), ["a", "b", "c", "poison", "poison"])


def simple(site: Cluster, d: Driver) -> None:
    same(sorted(dead_letters(site, d, "simple", "NORMAL")), ["a", "b", "c", "poison", "poison"])


def fifo(site: Cluster, d: Driver) -> None:
    same(dead_letters(site, d, "push", "FIFO"), ["a", "poison", "poison", "b", "c"])


def stick_a_key(site: Cluster, d: Driver) -> None:
    """In one queue, another key passes a message that keeps failing."""
    topic = site.create_topic(f"{d.name}-keys", 1, "+message.type=FIFO")
    site.master().must(frames.CREATE_GROUP, {
        "groupName": topic, "retryMaxTimes": 999, "consumeMessageOrderly": True, "attributes": {"+order.by": "key"},
        "groupRetryPolicy": {"type": "EXPONENTIAL", "exponentialRetryPolicy": {"initial": 1000}}})
    send(d, "fifo", topic, "poison", "behind", "other1", "other2")
    d("push", topic, topic)
    d.received(topic, "poison", "other1", "other2")


def stays_stuck(d: Driver) -> None:
    """The failover has broken no key's order. Python's client soon makes the poison a dead letter."""
    topic = f"{d.name}-keys"
    send(d, "fifo", topic, "other3")
    got = list(d.received(topic, "other3"))
    same([body for body in got if body.startswith("other")], ["other1", "other2", "other3"])
    own = [body for body in got if not body.startswith("other")]
    same(own, sorted(own, reverse=True))


def delay(site: Cluster, d: Driver) -> None:
    topic = create(site, f"{d.name}-delay", "DELAY")
    d("simple", topic, topic)
    if d.name != "java508":
        d("recall", topic, "recalled")
    began = time.monotonic()
    d("delay", topic, "due")
    same(d.received(topic, "due"), ["due"])
    check(d.times[topic][0] - began > 3.9, "delivered early")


def priority(site: Cluster, d: Driver) -> None:
    topic = create(site, f"{d.name}-priority", "PRIORITY")
    send(d, "priority", topic, *"213")
    d("simple", topic, topic)
    same(d.received(topic, *"123"), [*"321"])


def transactions(site: Cluster, d: Driver) -> None:
    topic = create(site, f"{d.name}-transactions", "TRANSACTION")
    send(d, "transaction", topic, "rollback", "commit", "orphan")
    d("simple", topic, topic)
    same(sorted(d.received(topic, "commit", "orphan")), ["commit", "orphan"])


def across(topic: str, d: Driver, drivers: list[Driver]) -> None:
    """Every client reads every other. The remoting client compresses a body of this size."""
    d("send", topic, d.name * 600)
    d("push", topic, d.name)
    d.received(d.name, *(other.name * 600 for other in drivers))


def scenarios(suite: Suite, site: Cluster, entry: Server) -> list[Driver]:
    names = [name for name in CLIENTS if suite.only in name]
    ports = {"remoting": entry.port if isinstance(site, Recommended) else entry.port + 1}  # A host has one for both.
    drivers = list(POOL.map(lambda name: start(site, name, f"{entry.ip}:{ports.get(name, entry.port)}"), names))
    topic = create(site, "all")
    if "remoting" in names:  # A busy JVM's first TLS handshake can outlast its request, and the client does not retry.
        remoting = drivers[names.index("remoting")]
        until("the remoting client's first route", functools.partial(remoting, "route", topic, ""))
    jobs = []
    for d in drivers:
        cases = [transactions, push, simple, fifo, delay, priority][:{"remoting": 1, "java508": 5}.get(d.name)]
        prefix = f"{site.directory.name}/{d.name}"
        jobs += [POOL.submit(suite.case, f"{prefix}/{case.__name__}", case, site, d) for case in cases]
        jobs += [POOL.submit(suite.case, f"{prefix}/across", across, topic, d, drivers)]
    for job in jobs:
        job.result()
    return drivers


def ride_through(drivers: list[Driver], fault: Callable[[], object]) -> None:
    """No send fails during a fault, and every consumer gets every message. Prints the longest gaps."""
    def traffic(d: Driver) -> None:
        bodies: list[str] = []
        times, after = [time.monotonic()], 0
        while after < 10:
            bodies.append(f"{d.name}-{fault.__name__}-{len(bodies)}")
            d("send", "all", bodies[-1])
            times.append(time.monotonic())
            after += broken.done()
            time.sleep(0.05)
        deliveries = [times[0], *(t for t in d.times[d.name] if t > times[0]), time.monotonic()]
        sends, receives = (max(b - a for a, b in itertools.pairwise(series)) for series in (times, deliveries))
        print(f"  {fault.__name__}, {d.name}: send gap {sends:.2f} s, receive gap {receives:.2f} s\n", end="")
        for reader in drivers:
            reader.received(reader.name, *bodies)

    def soon() -> None:
        time.sleep(0.5)
        fault()

    broken = POOL.submit(soon)
    list(POOL.map(traffic, drivers))
    broken.result()


def proxy_killed(site: Recommended, drivers: list[Driver]) -> None:
    """A client with two endpoints moves to the other proxy. The load balancer moves all others."""
    site.heal()
    first, second = site.followers()[::-1]  # In the order of the load balancer.
    both = start(site, "java5.2.0", f"{first.ip}:{site.proxy.port};{second.ip}:{site.proxy.port}", "both")
    both("push", "all", "both")
    both("send", "all", "before")
    site.hosts[first.ip].end()
    both("send", "all", "after")
    both.received("both", "before", "after")
    for d in drivers:
        d.received(d.name, "before", "after")


def consumer_killed(site: Cluster) -> None:
    """The messages of a killed consumer reach one at another proxy, although the group allows no retry."""
    entries = [site.add(name, "proxy", {}) for name in ("victims-proxy", "heirs-proxy")]  # Leases last a minute.
    for entry in entries:
        entry.options = ["-n", site.namesrv.address]
    victim, heir = POOL.map(lambda entry, name: start(site, "java5.0.8", entry.start().address, name),
                            entries, ["victim", "heir"])
    verbs = {create(site, f"killed-{kind}", kind, retries=0): verb
             for kind, verb in [("NORMAL", "send"), ("FIFO", "fifo")]}
    for topic, verb in verbs.items():
        send(heir, verb, topic, *"abc")
        victim("hang", topic, topic)
    for topic, verb in verbs.items():
        victim.received(topic, *("a" if verb == "fifo" else "abc"))
        heir("push", topic, topic)
    killed = time.monotonic()
    victim.process.kill()
    for topic in verbs:
        got = heir.received(topic, *"abc", seconds=15)
        same(got if verbs[topic] == "fifo" else sorted(got), [*"abc"])
        took = heir.times[topic][-1] - killed
        print(f"  consumer_killed, {topic}: {took:.2f} s")
        check(took < 15, f"the messages of {topic} returned after {took:.1f} s")


def proxy_replaced(site: Cluster) -> None:
    """A live client keeps its ordered messages, and its place in a broadcast that it has not read yet."""
    lease_seconds = 20 if LONG else 8
    entry = proxy(site, "replaced-proxy")
    entry.configure(defaultInvisibleTimeMills=1000 * lease_seconds)
    entry.start()
    names = ["java5.2.0", *(["java5.0.8", "python", "node", "go"] if LONG else [])]
    drivers = list(POOL.map(lambda name: start(site, name, entry.address), names))
    java = drivers[0]
    site.master().must(frames.CREATE_GROUP, {"groupName": "caches", "attributes": {"+message.model": "broadcasting"}})
    news = [site.create_topic(name, 1, "+message.type=NORMAL") for name in ("first", "later")]
    for topic in news:
        java("send", topic, "old")
        java("subscribe", topic, "caches")
        java("send", topic, topic)
    holders = {f"{d.name}-by-{order}": d for d in drivers for order in ("key", "queue")}
    for topic, d in holders.items():  # The client holds the poison for long. Node.js takes seconds for ms.
        site.create_topic(topic, 1, "+message.type=FIFO")
        policy: object = {"type": "EXPONENTIAL", "exponentialRetryPolicy": {"initial": 10**9, "max": 10**9}}
        if d.name == "python":
            policy = {"type": "CUSTOMIZED", "customizedRetryPolicy": {"next": [600_000] * 16}}
        site.master().must(frames.CREATE_GROUP, {
            "groupName": topic, "consumeMessageOrderly": True, "groupRetryPolicy": policy,
            "attributes": {"+order.by": topic.split("-")[-1]}})
        java("fifo", topic, "poison")
        d("push", topic, topic)
    for topic, d in holders.items():
        d.received(topic, "poison")
    time.sleep(1)  # The proxy cannot know at once that the messages have arrived.
    entry.end()
    if LONG:
        site.kill_master()
    entry.start()
    time.sleep(lease_seconds * (2 if LONG else 1))
    java("receive", "-", "caches")
    same({topic: d.received(topic, "poison") for topic, d in holders.items()}, {topic: ["poison"] for topic in holders})
    same(sorted(java.received("caches", *news)), news)


def traces(site: Cluster) -> None:
    """Apache's mqadmin and the dashboard's decoder read the timelines of messages from before and after a failover."""
    entry = proxy(site)
    entry.configure(grpcTraceTopic=site.create_topic(TRACE_TOPIC, 1))
    d, admin = start(site, "java5.2.0", entry.start().address), MQAdmin(site)
    topic = create(site, "traced")
    d("push", topic, topic)
    d("send", topic, "before")
    d.received(topic, "before")
    site.kill_master()
    send(d, "send", topic, "after", "poison")
    d.received(topic, "after", "poison")

    def id_of(body: str) -> str:
        return admin("printMsg", "-t", topic).match(rf"UNIQ_KEY=(\w+).*BODY: {body}")[1]

    def shows(body: str, outcome: str) -> None:
        timeline = admin("queryMsgTraceById", "-i", id_of(body))
        timeline.match(rf"^Pub +{topic} .*ms +success")
        timeline.match(rf"^Sub +{topic} .*ms +{outcome}")

    for body, outcome in [("before", "success"), ("after", "success"), ("poison", "failed")]:
        until(f"the trace of {body}", functools.partial(shows, body, outcome), seconds=30, pause=0.5)
    good, bad = id_of("after"), id_of("poison")
    view = output(*builds.java(site.directory, "TraceView", HERE / "TraceView.java"), site.namesrv.address,
                  TRACE_TOPIC, good, bad).splitlines()
    for line in f"{good} sent {topic} Normal_Msg", f"{good} consumed {topic}", f"{bad} failed {topic}":
        check(line in view, f"the dashboard would not show {line!r}: {view}")
    unpaired = [line for line in view if line.endswith("unpaired")]  # The proxy makes a dead letter without a delivery.
    check(unpaired in ([], [f"{bad} failed unpaired"]), f"an outcome lacks its delivery: {view}")


def broadcast(site: Cluster) -> None:
    """The consumers of all SDKs share one group. Each gets every message, although master and proxy are lost."""
    entry, topic = proxy(site).start(), site.create_topic("news", 4, "+message.type=NORMAL")
    verbs = ["push", "simple"]
    for group in verbs:
        site.master().must(frames.CREATE_GROUP, {"groupName": group, "attributes": {"+message.model": "broadcasting"}})
    drivers = list(POOL.map(lambda name: start(site, name, entry.address), [*CLIENTS[:-1], "go"]))
    sender = drivers[1]
    sender("send", topic, "old")
    list(POOL.map(lambda d: [d(verb, topic, verb) for verb in verbs], drivers))
    sent: list[str] = []

    def announce(stage: str) -> None:
        for body in (f"{stage}{i}" for i in range(8)):
            until(body, functools.partial(sender, "send", topic, body))
            sent.append(body)

    def all_arrive() -> None:
        for d, group in itertools.product(drivers, verbs):
            same(set(d.received(group, *sent, seconds=90)), set(sent))

    announce("joined")
    all_arrive()
    announce("before")
    entry.end()
    site.kill_master()
    entry.start()
    announce("after")
    all_arrive()


def local_mode(site: Cluster, entry: Server) -> None:
    d, topic = start(site, "python", entry.address, "local"), create(site, "local")
    d("send", topic, "hello")
    d("simple", topic, topic)
    same(d.received(topic, "hello"), ["hello"])


def descriptors(directory: Path) -> None:
    file = directory / "descriptors"
    command = builds.java(directory, "Descriptors", HERE / "Descriptors.java", artifacts=builds.SERVER)
    file.write_bytes(subprocess.check_output(command))
    output("go", "test", "./proxy/internal/mqv2", cwd=REPOSITORY, env={"APACHE_DESCRIPTORS": str(file)}, seconds=None)


def run(suite: Suite) -> None:
    if suite.castor and LONG and suite.only in {"", "traces"}:
        with clusters.group(suite.directory / "traces", keys=BROKER_KEYS).start() as site:
            suite.case("traces", traces, site)
        if suite.only:
            return
    if suite.castor and (suite.only == "broadcast" if suite.only else LONG):
        with clusters.group(suite.directory / "broadcast", keys=BROKER_KEYS).start() as site:
            suite.case("broadcast", broadcast, site)
        if suite.only:
            return
    if suite.castor and suite.only in {"", "proxy_replaced"}:
        home = suite.directory / "replaced"
        site = clusters.group(home, keys=BROKER_KEYS) if LONG else clusters.single(home, suite.impl, BROKER_KEYS)
        with site.start():
            suite.case("proxy_replaced", proxy_replaced, site)
        if suite.only:
            return
    if suite.castor and suite.only in "consumer_killed":
        with clusters.single(suite.directory / "killed", suite.impl, BROKER_KEYS).start() as site:
            suite.case("consumer_killed", consumer_killed, site)
        if suite.only:
            return
    if suite.castor:
        with Recommended(suite.directory / "cluster", HOST_KEYS).start() as site:
            entry = site.proxy
            drivers = scenarios(suite, site, entry)
            keyed = [d for d in drivers if LONG and d.name != "remoting"]
            if LONG and suite.only in "go":
                keyed.append(start(site, "go", entry.address))
            for d in keyed:
                suite.case(f"{d.name}/stick_a_key", stick_a_key, site, d)
            suite.case("master_killed", ride_through, drivers, site.kill_master)
            for d in keyed:
                suite.case(f"{d.name}/stays_stuck", stays_stuck, d)
            if LONG:
                site.heal()
                suite.case("host_lost", ride_through, drivers, site.stop_master)
                suite.case("proxy_killed", proxy_killed, site, drivers)
    with clusters.single(suite.directory / "local", suite.impl, BROKER_KEYS) as site:
        site.namesrv.start()
        entry = local_proxy(site).start()
        site.await_route("TBW102")
        suite.case("local_mode", local_mode, site, entry)
        if LONG:
            scenarios(suite, site, entry)
    suite.case("descriptors", descriptors, suite.directory)


if __name__ == "__main__":
    main(run)
