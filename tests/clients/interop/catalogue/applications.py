"""The applications. Each checks what must hold on Apache and on Castor, and returns its figures.

An application leaves its consumers running, so that run.py can take them through faults and look for alerts.
"""
import time
from collections.abc import Callable, Sequence

from tests.clients.interop.catalogue.relay import relay
from tests.clients.interop.catalogue.world import CONSUMER_CONNECTIONS, COUNT, DEADLINE, HERE, QUEUES, Reader, World
from tests.lib import builds
from tests.lib.checks import expect, wait

# A client that has missed a notification divides the queues anew after 20 s. A broker that waits for a lost member
# takes 35 s.
TAKEOVER_SECONDS = 30
# A broker that waits for an idle member takes 20 s.
PROMPT_SECONDS = 15


def spring_listeners(w: World) -> str:
    """Two listeners have one group and a topic each, and a third has its own group. Some messages fail once."""
    w.retrying_group("SpringShop")
    w.retrying_group("SpringAudit")
    topics = [w.topic("SpringOrders"), w.topic("SpringRefunds")]
    w.owners |= dict.fromkeys([*topics, "SpringAudit"], w.programs["spring"])
    w.readers |= {name: Reader(name, [name]) for name in topics} | {"SpringAudit": Reader("SpringAudit", topics[:1])}
    w.command("spring", "start", name="spring")
    plain = [w.send(topic, program="spring") for topic in topics]
    failing = [w.send(topic, w.bodies(QUEUES, "fails"), program="spring") for topic in topics]
    own = w.arrive(["SpringAudit"], plain[0]), w.arrive(["SpringAudit"], failing[0], times=2)
    shared = w.arrive_on_castor(topics, sum(plain, [])), w.arrive_on_castor(topics, sum(failing, []), times=2)
    return "own group {}, retries {}; shared group {}, retries {}".format(*own, *shared)


def first_queues(bodies: list[str]) -> list[str]:
    """Returns the bodies that have gone to the queues 0 and 1."""
    return [body for i, body in enumerate(bodies) if i % QUEUES < 2]


def listener_beside_an_idle_simple_consumer(w: World) -> str:
    """The application never calls its consumer of all tags. The listener's tag comes behind another."""
    g = w.service("IdleSimple")
    w.start(g, "-idle", "simple", "grpc", idle=True)
    w.send(g, tag="refunded")
    sent = w.send(g)
    return w.arrive([w.start(g, program="grpc", tags="paid")], sent, seconds=PROMPT_SECONDS)


def listener_beside_an_idle_lite_consumer(w: World) -> str:
    """The idle consumer keeps half of the queues, also on Apache. That deserves an alert, so the group is deleted.

    Here Castor may be later than Apache. The idle consumer pulls as a new release does that is about to read, so
    Castor waits for it at a tag that only it wants. It must not wait a second time.
    """
    g = w.service("IdleLite")
    idle, listener = w.start(g, "-idle", "lite", idle=True, instance="b"), w.start(g, tags="paid", instance="a")
    figures = [w.arrive([listener], first_queues(w.send(g)))]
    for seconds in DEADLINE, PROMPT_SECONDS:
        w.send(g, tag="refunded")
        figures.append(w.arrive([listener], first_queues(w.send(g)), seconds=seconds))
    w.stop(idle)
    w.stop(listener)
    w.delete_group(g)
    return "{}; behind other tags {}, and again {}".format(*figures)


def release_adds_a_topic(w: World) -> str:
    """A canary gets its share of production. Then the other instances follow, one at a time."""
    g, added = w.service("Adds", 8), w.topic("AddsNew")
    old = [w.start(g, f"-old{i}") for i in range(3)]
    new = [w.start(g, "-canary", topics=f"{g},{added}")]
    canary = w.divide_evenly(g, old + new)
    sent = w.send(added)
    for name in old:
        sent += w.send(g)
        w.stop(name)
        new.append(w.start(g, f"-new{len(new)}", topics=f"{g},{added}"))
    return f"canary {canary}; release {w.arrive(old + new, sent)}"


def grpc_canary_adds_a_topic(w: World) -> str:
    """Pops have no fixed shares, so each of three members must get at least an eighth."""
    g, added = w.service("GrpcAdds"), w.topic("GrpcAddsNew")
    members = [w.start(g, f"-old{i}", program="grpc") for i in range(2)]
    members.append(w.start(g, "-canary", program="grpc", topics=f"{g},{added}"))
    shares = w.divide(g, members, lambda shares: min(shares) >= COUNT // 8, pause=0.05)
    return f"{shares}; new topic {w.arrive(members[-1:], w.send(added))}"


def canary_with_its_own_strategy(w: World) -> str:
    """The strategy gives the canary queue 0. The new topic has no other queue."""
    g, added = w.service("Gray"), w.topic("GrayNew", 1)
    members = [w.start(g, "-base", gray=True, instance="base"),
               w.start(g, "-canary", gray=True, instance="canary", topics=f"{g},{added}")]
    return w.divide(g, members, lambda shares: shares == [30, 10])


def release_drops_a_topic(w: World) -> str:
    """The dropped topic goes on getting messages."""
    g, dropped = w.service("Drops"), w.topic("DropsOld")
    old = w.start(g, "-old", topics=f"{g},{dropped}")
    w.arrive([old], w.send(dropped))
    new = w.start(g, "-new")
    shares = w.divide_evenly(g, [old, new])
    w.stop(old)
    w.send(dropped)
    return f"{shares}; then {w.arrive([new], w.send(g), seconds=TAKEOVER_SECONDS)}"


def release_drops_a_topic_without_shutdown(w: World) -> str:
    """The old process is killed. It also has a throw-away group, as an anonymous binding of Spring Cloud Stream has."""
    g, dropped = w.service("Killed"), w.topic("KilledOld")
    old = w.start(g, "-old", program="doomed", topics=f"{g},{dropped}")
    anonymous = w.start("KilledAnonymous", program="doomed", topics=dropped)
    sent = w.send(dropped)
    w.arrive([old], sent)
    w.arrive([anonymous], sent)
    new = w.start(g, "-new")
    shares = w.divide_evenly(g, [old, new])
    w.kill_doomed()
    w.await_leaving(anonymous)
    w.send(dropped)
    return f"{shares}; then {w.arrive([new], w.send(g), seconds=TAKEOVER_SECONDS)}"


def release_widens_a_filter(w: World) -> str:
    """While both releases run, Apache loses the new tag in the queues of the old one."""
    g = w.service("Widens")
    old = w.start(g, "-old", tags="paid")
    w.arrive([old], w.send(g))
    new = w.start(g, "-new", tags="paid || refunded")
    w.await_reading(g, new)
    refunded, paid = w.send(g, tag="refunded"), w.send(g)
    both = w.arrive([old, new], paid)
    w.stop(old)
    return f"old tag {both}; new tag {w.arrive_on_castor([new], refunded)}"


def rare_tag(w: World) -> str:
    """A consumer of each protocol wants few of the messages, and none of the last ones."""
    g = w.service("Rare")
    members = [w.start(g, tags="paid"), w.start(w.group("RareGrpc"), program="grpc", topics=g, tags="paid")]
    wanted = w.send(g, w.bodies(1))
    w.send(g, tag="other")
    return "; ".join(w.arrive([name], wanted) for name in members)


def assigned_queues(w: World) -> str:
    g = w.service("Assigned")
    reader, sent = w.start(g, verb="lite", queues="0,1"), w.send(g)
    return w.arrive([reader], first_queues(sent))


def paused_queues(w: World) -> str:
    """It lacks the offsets of those queues, so a question for its running info would stall it."""
    g = w.service("Paused")
    reader = w.start(g, verb="lite", queues="0,1", paused=True, small=True)
    wait("its heartbeat", lambda: w.entry.call(CONSUMER_CONNECTIONS, consumerGroup=g).ok, DEADLINE)
    return w.arrive([reader], first_queues(w.send(g)))


def rare_commits(w: World) -> str:
    """It commits only when it stops."""
    g = w.service("Checkpoints")
    return w.arrive([w.start(g, verb="lite", commits="finally")], w.send(g))


def offsets_kept_elsewhere(w: World) -> str:
    """It never commits, as a stream processor with its own checkpoints may."""
    g = w.service("OwnOffsets")
    return w.arrive([w.start(g, verb="lite", queues="0,1,2,3", commits="never")], w.send(g))


def nightly_job(w: World) -> str:
    """Each run reads what has come since the last one. Messages then wait for hours, well within their retention."""
    g, figures = w.job("Nightly"), []
    for night in range(2):
        sent = w.send(g)
        job = w.start(g, f"-{night}", "lite")
        figures.append(w.arrive([job], sent))
        w.stop(job)
        wait("the last commit", lambda: w.committed(g, g) == (night + 1) * COUNT, DEADLINE)
        expect(sorted(w.received(job)), sorted(sent), "the messages of one night")
    w.send(g)
    return "; ".join(figures)


def throw_away_groups(w: World) -> str:
    """A tool of each protocol reads a topic once, with a group that nobody has created."""
    topic = w.topic("Inspected")
    tools = [w.start(f"Tool-{program}", program=program, topics=topic) for program in ("remoting", "grpc")]
    for tool in tools:
        w.await_reading(topic, tool)
    sent = w.send(topic)
    figures = [w.arrive([tool], sent) for tool in tools]
    for tool in tools:
        w.stop(tool)
    w.send(topic)
    return "; ".join(figures)


def broadcast(w: World) -> str:
    """The members may filter differently."""
    g = w.service("Broadcast")
    members = [w.start(g, f"-{i}", broadcast=True, instance=i, tags=tags) for i, tags in enumerate(["*", "paid"])]
    sent = w.send(g)
    return "; ".join(w.arrive([name], sent) for name in members)


def group_changes_to_broadcasting(w: World) -> str:
    g = w.service("NowBroadcast")
    before = w.start(g, "-before")
    w.arrive([before], w.send(g))
    w.stop(before)
    return w.arrive([w.start(g, broadcast=True, instance=g)], w.send(g))


def containers_with_one_address(w: World) -> str:
    """Containers on different hosts have the same private address, and reach the broker from one address."""
    g = w.service("Containers")
    return w.divide_evenly(g, [w.start(g, f"-{i}", ip="172.17.0.2") for i in range(2)])


def grpc_workers_behind_nat(w: World) -> str:
    g, endpoint = w.service("Nat"), w.cluster.enter_context(relay(w.proxy.ip, w.proxy.port))
    members = [w.start(g, f"-{i}", "simple", "grpc", endpoint=endpoint) for i in range(2)]
    return w.divide(g, members, lambda shares: min(shares) >= COUNT // 8, pause=0.05)


def check_order(w: World, names: Sequence[str], sent: list[str]) -> None:
    first_deliveries = list(dict.fromkeys(w.got(names, sent)))
    for key in range(QUEUES):
        own = sent[key::QUEUES]
        expect([body for body in first_deliveries if body in own], own, "the order")


def ordered(w: World) -> str:
    g = w.service("Ordered")
    members = [w.start(g, f"-{i}", orderly=True) for i in range(2)]
    shares = w.divide_evenly(g, members)
    sent = w.send(g)
    figures = w.arrive(members, sent)
    check_order(w, members, sent)
    return f"{shares}; {figures}"


def grpc_ordered(w: World) -> str:
    g = w.service("Fifo", kind="FIFO")
    member, sent = w.start(g, program="grpc", orderly=True), w.send(g, program="grpc")
    figures = w.arrive([member], sent)
    check_order(w, [member], sent)
    return figures


def transactions(w: World) -> str:
    g = w.service("Transactions", kind="TRANSACTION")
    member = w.start(g)
    undone, done, asked = (w.send(g, w.bodies(QUEUES, label), transaction=True)
                           for label in ("rollback", "commit", "open"))
    figures = f"committed {w.arrive([member], done)}; checked {w.arrive([member], asked)}"
    expect(w.got([member], undone), [], "the messages that were rolled back")
    return figures


def timers(w: World) -> str:
    """One message is due in two seconds, and another waits for a day."""
    g = w.service("Timers", kind="DELAY")
    member = w.start(g)
    soon, tomorrow = w.send(g, ["soon-2", "tomorrow-86400"], delayed=True)
    figures = w.arrive([member], [soon])
    expect(w.got([member], [tomorrow]), [], "the messages that are not due")
    return figures


def priorities_with_an_older_grpc_client(w: World) -> str:
    """Java's client 5.0.8 does not know this type of topic, and fails to start on Apache."""
    g = w.service("Priorities", kind="PRIORITY")
    sent = w.send(g, w.bodies(QUEUES), priority=True)
    if not w.castor:
        w.programs["grpc"].refused("Message type is not specified", "simple", f"name={g}", f"group={g}", f"topics={g}")
        return f"0 of {QUEUES}"
    members = [w.start(g, verb="simple", program="grpc"), w.start(w.group("PrioritiesPush"), program="grpc", topics=g)]
    figures = [w.arrive([name], sent) for name in members]
    expect(w.got(members[:1], sent)[:QUEUES], sent[::-1], "the order")
    return "simple {}; push {}".format(*figures)


def large_properties_with_a_retry(w: World) -> str:
    """The number in a body is the size of a property. The larger one leaves no room for the notes of a retry."""
    g = w.topic("Padded")
    w.retrying_group(g)
    return w.arrive([w.start(g, fails=True)], w.send(g, ["padded-32000", "padded-32550"]), times=2)


def request_and_reply(w: World) -> str:
    """A caller waits for each answer. A broker can answer it only after its heartbeat."""
    g = w.service("Quotes")
    w.owners["caller"] = w.programs["remoting"]
    w.start(g, replies=True)
    began = time.monotonic()
    sent = w.send(g, w.bodies(QUEUES), request="caller")
    expect(w.received("caller"), sent, "the answers")
    w.plain_topics.remove(g)  # Its listener can answer only requests.
    return f"{QUEUES} of {QUEUES} in {time.monotonic() - began:.1f} s"


def dead_letter_worker(w: World) -> str:
    """A listener gives up after one retry, and a worker of another group handles its dead letters."""
    g = w.topic("Poisoned")
    w.retrying_group(g)
    letters = w.cluster.create_topic(f"%DLQ%{g}", 1)
    listener, worker = w.start(g, poisoned=True), w.start(w.group("Undertaker"), topics=letters)
    sent = w.send(g, w.bodies(QUEUES))
    return f"retries {w.arrive([listener], sent, times=2)}; dead letters {w.arrive([worker], sent)}"


def blue_and_green(w: World) -> str:
    """Green is suspended while blue works, and resumed when blue has stopped. Its queues wait meanwhile."""
    g = w.service("BlueGreen")
    green = w.start(g, "-green", instance="green")
    w.arrive([green], w.send(g))
    w.command("remoting", "suspend", name=green)
    w.send(g, w.bodies(QUEUES))  # They answer its last pulls.
    blue = w.start(g, "-blue", instance="blue")
    sent = w.send(g)
    during = w.arrive([blue, green], first_queues(sent), seconds=TAKEOVER_SECONDS)
    w.stop(blue)
    w.command("remoting", "resume", name=green)
    return f"blue {during}; green {w.arrive([blue, green], sent)}"


def release_changes_an_sql_filter(w: World) -> str:
    """While both releases run, Apache applies the newer filter to the queues of both."""
    g = w.service("Sql")
    old = w.start(g, "-old", sql="number < 20")
    w.arrive([old], w.send(g)[:20])
    new = w.start(g, "-new", sql="number < 30")
    w.await_reading(g, new)
    sent = w.send(g)
    both = w.arrive([old, new], sent[:20])
    w.stop(old)
    after = w.arrive([new], w.send(g)[:30])
    return f"old range {both}; new range {w.arrive_on_castor([old, new], sent[20:30])}; afterwards {after}"


def reader_seeks_back(w: World) -> str:
    """It rebuilds its cache from the first message."""
    g = w.service("Replay")
    reader, sent = w.start(g, verb="lite", queues="0,1,2,3"), w.send(g)
    first = w.arrive([reader], sent)
    w.command("remoting", "seek", name=reader)
    return f"{first}; again {w.arrive([reader], sent, times=2)}"


def go_beside_java(w: World) -> str:
    """A service is being rewritten in another language."""
    g = w.service("Mixed")
    w.owners[g] = w.launch("go", builds.go(builds.GO_CLIENT / "members"), w.cluster.namesrv.address)
    w.owners[g]("start", g, "go", "push", g, "*")
    w.readers[g] = Reader(g, [g])
    return w.divide_evenly(g, [g, w.start(g, "-java")])


def java_4_beside_java_5(w: World) -> str:
    """One instance of a service still has the client 4.9.8."""
    g, source = w.service("Older"), HERE.parent / "members/Member.java"
    command = builds.java(w.cluster.directory / "java4", "Member", source, artifacts=builds.CLIENT_4)
    w.owners[g] = w.launch("java4", *command, w.cluster.namesrv.address)
    w.owners[g]("start", g, "java4", "push", g, "*")
    w.readers[g] = Reader(g, [g])
    return w.divide_evenly(g, [g, w.start(g, "-java5")])


def python_worker(w: World) -> str:
    g = w.service("Python")
    w.owners[g] = w.launch("python", *builds.python(), w.proxy.address, 30)
    w.owners[g]("simple", g, g)

    def send(bodies: list[str]) -> list[str]:
        for body in bodies:
            w.owners[g]("send", g, body)
        return bodies

    w.readers[g], w.senders[g] = Reader(g, [g]), send
    return w.arrive([g], send(w.bodies()))


def long_job(w: World) -> str:
    """The worker asks for half an hour, which no step of the clocks shortens."""
    g = w.service("Films", hours=48)
    w.plain_topics.remove(g)
    return w.arrive([w.start(g, verb="simple", program="grpc", slow=True)], w.send(g, w.bodies(1)))


def message_is_put_off(w: World) -> str:
    g = w.service("Hooks", hours=48)
    w.plain_topics.remove(g)
    return w.arrive([w.start(g, verb="simple", program="grpc", postpones=True)], w.send(g, w.bodies(1)))


def counter_needs_no_order(w: World) -> str:
    """A broker cannot tell it from a consumer group that lacks its setting, so it declines the alert."""
    g = w.group(w.topic("Counter", kind="FIFO"), attributes={"+alerts.order": "false"} if w.castor else {})
    return w.arrive([w.start(g, program="grpc")], w.send(g, program="grpc"))


def python_job_without_shutdown(w: World) -> str:
    g = w.job("Cron")
    w.owners[g] = job = w.launch("cron", *builds.python(), w.proxy.address, 30)
    job("simple", g, g)
    job("send", g, "report")
    figures = w.arrive([g], ["report"])
    if w.castor:
        wait("the last acknowledgement", lambda: w.lag(g) == 0, DEADLINE)
    job.end()
    del w.owners[g]
    return figures


APPLICATIONS: list[Callable[[World], str]] = [
    spring_listeners, listener_beside_an_idle_simple_consumer, listener_beside_an_idle_lite_consumer,
    release_adds_a_topic, grpc_canary_adds_a_topic, canary_with_its_own_strategy, release_drops_a_topic,
    release_drops_a_topic_without_shutdown, release_widens_a_filter, rare_tag, assigned_queues, rare_commits,
    offsets_kept_elsewhere, nightly_job, throw_away_groups, broadcast, group_changes_to_broadcasting,
    containers_with_one_address, grpc_workers_behind_nat, ordered, grpc_ordered, transactions, timers,
    priorities_with_an_older_grpc_client, large_properties_with_a_retry, go_beside_java, python_worker,
    request_and_reply, dead_letter_worker, blue_and_green, release_changes_an_sql_filter, reader_seeks_back,
    java_4_beside_java_5, long_job, message_is_put_off, counter_needs_no_order, python_job_without_shutdown,
    paused_queues,
]
