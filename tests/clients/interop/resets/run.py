"""What a reset or a skip does to running consumers: Java 4.9 and 5 with push and lite pull, and the Go client.

Each case runs with each client on the recommended cluster: without a failover, with a crash of the master before its
reset, and with one after it. --only selects by the printed names. With --peer, the cases that Apache RocketMQ can pass
run on one of its brokers. The contract with the caller is in ../run.

A program reads these commands. A group reads the topic of its name, which has one queue. A consumer buffers about ten
messages, and fails the body `bad`.

  push|orderly|lite GROUP       starts a consumer
  suspend|resume|close GROUP
  idle GROUP                    the application stops polling its lite pull consumer
  job GROUP OFFSET              starts a lite pull consumer with assign and seek
  member GROUP                  starts a lite pull consumer that is never polled
  commit GROUP OFFSET           lets it commit an offset
"""
import itertools
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.lib import builds, frames, recommended
from tests.lib.checks import check, eventually, expect, until, wait
from tests.lib.clusters import BROKER_NAME, Cluster
from tests.lib.drivers import Driver
from tests.lib.mqadmin import MQAdmin
from tests.lib.recommended import ALSO_PLAIN_TEXT, Recommended
from tests.lib.suites import Suite, main

HERE = Path(__file__).resolve().parent
CONSUMER_CONNECTIONS = 203
# Each client is a program and the verb that starts its consumer.
CLIENTS = {"java4": ("java4", "push"), "java5": ("java5", "push"), "go": ("go", "push"),
           "java4lite": ("java4", "lite"), "java5lite": ("java5", "lite")}
COUNT = 100  # This is more than a consumer buffers.
COMMIT_SECONDS = 6  # A client commits every 5 s.
# The broker sends a reset to a consumer that has seemed stuck for 20 s. Its client then pauses for 10 s, and resumes.
REMINDER_SECONDS = 45
# After a reminder, Java 4 and Go also wait up to 20 s for their next rebalance.
FOLLOW_SECONDS = 120


class World:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.admin = cluster, MQAdmin(cluster)
        # A JVM's first TLS handshake is slow, and would outlast mqadmin's timeout while all cases start.
        self.admin("topicList").ok()
        self.programs = {name: self._start(name) for name in ("java4", "java5", "go")}

    def _start(self, name: str) -> Driver:
        home, artifacts = self.cluster.directory / name, builds.CLIENT if name == "java5" else builds.CLIENT_4
        command = ([str(builds.go(builds.GO_CLIENT / "resets"))] if name == "go" else
                   builds.java(home, "Consumers", HERE / "Consumers.java", artifacts=artifacts, heap="512m"))
        return self.cluster.enter_context(
            Driver(home, *command, self.cluster.namesrv.address, env=self.cluster.client_env))


class Group:
    """A consumer group with its topic, and the client of its consumers."""

    def __init__(self, world: World, name: str, client: str) -> None:
        self.world, self.cluster, self.name = world, world.cluster, name
        program, self.kind = CLIENTS[client]
        self.program, self.end = world.programs[program], 0
        # Go's client has no lite pull consumer.
        self.java = world.programs["java5"] if program == "go" else self.program

    def create(self, group: str) -> None:
        until(f"the group {group}", lambda: self.cluster.entry().must(frames.CREATE_GROUP, {"groupName": group}))
        self.cluster.create_topic(f"%RETRY%{group}", 1)

    def begin(self, kind: str = "") -> list[str]:
        """Starts a consumer, and returns the bodies that it has then received and committed."""
        self.cluster.create_topic(self.name, 1)
        self.create(self.name)
        bodies = self.send("old", COUNT)
        self.tell(kind or self.kind)
        self.await_bodies(bodies)
        self.await_offset(self.end)
        return bodies

    def tell(self, verb: str) -> None:
        self.program(verb, self.name)

    def send(self, label: str, count: int = 0) -> list[str]:
        """Sends numbered bodies, or without a count the label itself."""
        bodies = [f"{label}-{i}" for i in range(count)] or [label]
        fields = {"a": "producers", "b": self.name, "c": "TBW102", "d": 1, "e": 0, "f": 0, "g": 0, "h": 0, "i": ""}
        replies = self.cluster.master().exchange(frames.SEND, [(fields, body.encode()) for body in bodies], seconds=30)
        check(all(reply.ok for reply in replies), f"sending to {self.name}: {replies[-1]}")
        self.end += len(bodies)
        return bodies

    def received(self) -> list[str]:
        return [body for program in self.world.programs.values() for body in program.bodies[self.name]]

    def forget(self) -> None:
        for program in self.world.programs.values():
            program.bodies[self.name].clear()

    def await_bodies(self, bodies: list[str]) -> None:
        wait(lambda: f"{len(set(bodies) - set(self.received()))} of {len(bodies)} messages",
             lambda: set(bodies) <= set(self.received()), FOLLOW_SECONDS)

    def offset(self) -> int:
        reply = self.cluster.master().call(frames.QUERY_OFFSET, consumerGroup=self.name, topic=self.name, queueId=0)
        return int(reply.fields.get("offset", -1))

    def await_offset(self, offset: int, seconds: float = FOLLOW_SECONDS) -> None:
        wait(lambda: f"the offset {offset} in place of {self.offset()}", lambda: self.offset() == offset, seconds, 1)

    def suspend(self) -> None:
        """Suspends the consumer, and ends the pull that the broker may still hold for it."""
        self.tell("suspend")
        self.send("last")
        eventually(lambda: self.offset() == self.end, 2 * COMMIT_SECONDS, 1)

    def replay(self) -> None:
        self.forget()
        self.world.admin("resetOffsetByTime", "-g", self.name, "-t", self.name, "-s", 0).ok()

    def skip(self) -> None:
        self.forget()
        self.world.admin("skipAccumulatedMessage", "-g", self.name, "-t", self.name).ok()

    def skip_and_follow(self) -> None:
        """Skips what a suspended consumer has left, and waits until that consumer is at the new offset."""
        self.skip()
        self.tell("resume")
        if isinstance(cluster := self.cluster, Recommended):
            wait("the end of the reset", lambda: not is_pending(cluster, self.name), FOLLOW_SECONDS, 3)
        else:  # Apache RocketMQ ends it at the next pull, which no request shows.
            time.sleep(REMINDER_SECONDS)

    def expect_only(self, *wanted: str) -> None:
        """Checks what the group has received since its reset, up to a new message."""
        bodies = [*wanted, *self.send("new")]
        self.await_bodies(bodies)
        self.await_offset(self.end)
        expect(sorted(set(self.received()) - set(bodies)), [], "the further messages")


def is_pending(cluster: Recommended, group: str) -> bool:
    return "have not followed" in cluster.castor("consumer", "show", group)


# A case yields before its reset and after it. The master can crash at either point.
Case = Callable[[Group], Iterator[None]]


def replace_after_late_commits(g: Group, target: int) -> None:
    """The old consumer commits on its timer and at its shutdown. Java 5's push consumer alone follows at once."""
    def has_moved() -> bool:
        return g.offset() != target and not eventually(g.received, 2)

    check(not eventually(has_moved, COMMIT_SECONDS, 0.5), f"a commit has taken back the reset to {target}")
    g.tell("close")
    check(not has_moved(), f"the shutdown has taken back the reset to {target}")
    g.tell(g.kind)


def late_commit_after_replay(g: Group) -> Iterator[None]:
    bodies = g.begin()
    if g.kind == "lite":
        g.tell("idle")
    yield
    g.replay()
    yield
    replace_after_late_commits(g, 0)
    g.expect_only(*bodies)


def late_commit_after_skip(g: Group) -> Iterator[None]:
    g.begin()
    g.suspend()
    if g.kind == "lite":
        g.tell("idle")
    g.send("skipped", COUNT)
    yield
    g.skip()
    g.tell("resume")
    yield
    replace_after_late_commits(g, g.end)
    g.expect_only()


def stuck_with_a_full_buffer(g: Group) -> Iterator[None]:
    assert isinstance(g.cluster, Recommended)
    g.begin("orderly")
    g.send("bad")
    behind = g.send("behind", COUNT)
    wait("the retries", lambda: g.received().count("bad") > 3)
    yield
    g.cluster.castor("consumer", "reset", g.name, "-topic", g.name, "-skip", f"{BROKER_NAME}/0@{COUNT}", "-yes")
    yield
    g.await_bodies(behind)
    g.await_offset(g.end)
    expect([body for body in g.received() if body in behind], behind, "the messages behind the bad one")
    letters = g.cluster.master().must(frames.MAX_OFFSET, topic=f"%DLQ%{g.name}", queueId=0).fields["offset"]
    expect(letters, "1", "the number of dead letters")


def stay_suspended(g: Group) -> list[str]:
    """Returns a message that the consumer has not taken, although a reminder would have resumed it by now."""
    waiting = g.send("waiting")
    eventually(g.received, REMINDER_SECONDS)
    expect(g.received(), [], "the messages of the suspended consumer")
    g.tell("resume")
    return waiting


def suspended_at_a_replay(g: Group) -> Iterator[None]:
    bodies = g.begin()
    g.suspend()
    yield
    g.replay()
    yield
    g.expect_only(*bodies, "last", *stay_suspended(g))


def suspended_at_a_skip(g: Group) -> Iterator[None]:
    g.begin()
    g.suspend()
    g.send("skipped", COUNT)
    yield
    g.skip()
    yield
    g.expect_only(*stay_suspended(g))


def skip_backlog(g: Group) -> Iterator[None]:
    """Lets a running consumer follow a skip of the messages from offset COUNT + 1 on, and then closes it."""
    g.suspend()
    g.send("skipped", COUNT)
    yield
    g.skip_and_follow()
    yield
    g.tell("close")


SKIPPED = [f"skipped-{i}" for i in range(COUNT)]


def clone_counts(g: Group) -> Iterator[None]:
    backup = f"{g.name}-backup"
    g.begin()
    g.create(backup)
    g.world.admin("cloneGroupOffset", "-s", g.name, "-d", backup, "-t", g.name).ok()
    yield from skip_backlog(g)
    g.world.admin("cloneGroupOffset", "-s", backup, "-d", g.name, "-t", g.name).ok()
    expect(g.offset(), COUNT, "the offset after the clone")
    g.tell(g.kind)
    g.expect_only("last", *SKIPPED)


def tool_at_the_master_counts(g: Group) -> Iterator[None]:
    """Without a group's address, the request of cloneGroupOffset goes to the master itself."""
    g.begin()
    yield from skip_backlog(g)
    g.cluster.master().must(frames.COMMIT_OFFSET, consumerGroup=g.name, topic=g.name, queueId=0, commitOffset=COUNT)
    expect(g.offset(), COUNT, "the offset after the tool's commit")


def later_member_counts(g: Group) -> Iterator[None]:
    g.begin()
    yield from skip_backlog(g)
    g.java("member", g.name)
    wait("the member", lambda: g.cluster.master().call(CONSUMER_CONNECTIONS, consumerGroup=g.name).ok, pause=1)
    g.java("commit", g.name, COUNT + 1)
    g.await_offset(COUNT + 1, 20)
    g.java("close", g.name)
    g.tell(g.kind)
    g.expect_only(*SKIPPED)


def job_counts(g: Group) -> Iterator[None]:
    g.begin()
    yield from skip_backlog(g)
    g.java("job", g.name, COUNT + 1)
    g.await_bodies(SKIPPED)
    g.java("commit", g.name, COUNT + 2)
    g.await_offset(COUNT + 2, 20)


AS_ON_APACHE: list[Case] = [suspended_at_a_replay, suspended_at_a_skip, clone_counts, tool_at_the_master_counts,
                            later_member_counts, job_counts]
CASES: list[Case] = [late_commit_after_replay, late_commit_after_skip, stuck_with_a_full_buffer, *AS_ON_APACHE]
# The number of a case's parts that run before the crash.
CRASHES = {"crash-before": 1, "crash-after": 2}


class Run:
    """One case with one client. A failure of an early part is kept for the end."""

    def __init__(self, world: World, case: Case, client: str, variant: str) -> None:
        self.name, self.early_parts = name_of(case, client, variant), CRASHES.get(variant, 2)
        self._group = Group(world, self.name.replace("/", "-"), client)
        self._parts, self._error = case(self._group), list[Exception]()

    def advance(self) -> None:
        try:
            next(self._parts, None)
        except Exception as error:
            self._error.append(error)

    def finish(self) -> None:
        for _ in self._parts:
            pass
        if self._error:
            raise self._error[0]


def name_of(case: Case, client: str, variant: str) -> str:
    return f"{variant}/{client}/{case.__name__}"


def select(suite: Suite, variants: list[str]) -> list[tuple[Case, str, str]]:
    cases = CASES if suite.castor else AS_ON_APACHE
    possible = [(case, client, variant) for variant, case, client in itertools.product(variants, cases, CLIENTS)
                if case is not stuck_with_a_full_buffer or CLIENTS[client][1] == "push"]
    return [choice for choice in possible if suite.only in name_of(*choice)]


def run_together(suite: Suite, runs: list[Run], midway: Callable[[], object]) -> None:
    with ThreadPoolExecutor(len(runs)) as pool:
        list(pool.map(Run.advance, runs))
        # Those that wait for their consumers go first, so that the crash closely follows the other resets.
        for waits in True, False:
            list(pool.map(Run.advance, [r for r in runs if r.early_parts == 2 and r.name.endswith("_counts") == waits]))
        midway()
        list(pool.map(lambda run: suite.case(run.name, run.finish), runs))


def run(suite: Suite) -> None:
    for variants in [["steady"], list(CRASHES)] if suite.castor else [["steady"]]:
        if not (selected := select(suite, variants)):
            continue
        keys = ALSO_PLAIN_TEXT if suite.castor else {}
        with recommended.or_peer(suite.directory / variants[0], suite.impl, keys).start() as cluster:
            world = World(cluster)
            runs = [Run(world, *choice) for choice in selected]
            run_together(suite, runs, cluster.kill_master if len(variants) > 1 else lambda: None)


if __name__ == "__main__":
    main(run)
