"""Static topics under the Java remoting client and the gRPC client, remapped by Apache's mqadmin and Castor's.

`make static-test` runs it. The contract with the caller is in ../run.
"""

import contextlib
import os
import socket
import time

from tests.clients.interop.static.world import QUEUES, ROUTE_SECONDS, App, World
from tests.lib import CASTOR, frames
from tests.lib.checks import check, expect, wait
from tests.lib.clusters import CLUSTER_NAME
from tests.lib.mqadmin import MQAdmin
from tests.lib.processes import Process, execute
from tests.lib.suites import Suite, main

GET_TOPIC, PUT_STATIC_TOPIC = 351, 513


class Story:
    def __init__(self, world: World) -> None:
        self.world, self.apache = world, MQAdmin(world)
        self.apache.driver.seconds = 120
        self.apps: list[App] = []

    def settled(self, leaders: dict[str, int]) -> None:
        """Checks that the queues have these leaders, that messages flow, and that no send has failed."""
        for app in self.apps:
            wait(f"{leaders} in {app.name}", lambda: self.world.leaders(app.name) == leaders)  # noqa: B023
            app.await_progress()
            expect(app.refused, [], f"the failed sends of {app.name}")

    def unfinished(self) -> bool:
        return "unfinished remapping" in execute(CASTOR, "admin", "status", "-n", self.world.namesrv.address).stderr


def both_tools_create(s: Story) -> None:
    w = s.world
    s.apache("updateStaticTopic", "-b", "a", "-t", "Remoting", "-qn", QUEUES).has("The new mapping data")
    for topic in "Pop", "Grpc", "Simple":
        w.admin("updateStaticTopic", "-b", "a", "-t", topic, "-qn", QUEUES)
    s.apps = w.start_apps()
    s.settled({"a": QUEUES})


def castors_tool_remaps(s: Story) -> None:
    began = time.monotonic()
    for app in s.apps:
        s.world.admin("remappingStaticTopic", "-c", CLUSTER_NAME, "-t", app.name)
    s.settled({"a": QUEUES // 2, "b": QUEUES // 2})
    time.sleep(ROUTE_SECONDS)  # So far the clients may have used their old routes.
    s.settled({"a": QUEUES // 2, "b": QUEUES // 2})
    for app in s.apps:  # The benchmark static-gap has the floor. This leaves room for a busy machine.
        gap = app.longest_gap(began)
        check(gap < ROUTE_SECONDS / 3, f"the consumer of {app.name} has waited {gap:.0f} s, as if for its next route")


def apaches_tool_remaps(s: Story) -> None:
    for app in s.apps:
        s.apache("remappingStaticTopic", "-b", "b", "-t", app.name).has(".after")
    s.settled({"b": QUEUES})
    s.apache("topicStatus", "-t", "Remoting").has("__syslo__global__")


def await_route_request(server: socket.socket, topic: str, stack: contextlib.ExitStack) -> None:
    """Reads requests without answering them, until one names the topic. Earlier ones ask for the broker groups."""
    while True:
        connection, seen = stack.enter_context(server.accept()[0]), b""
        connection.settimeout(60)
        while data := connection.recv(4096):
            seen += data
            if topic.encode() in seen:
                return


def killed_tool_is_finished(s: Story) -> None:
    """The tool waits for a name server that never answers, between its steps, and is killed there."""
    w = s.world
    for app in s.apps:
        with socket.create_server(("127.0.0.1", 0)) as silent, contextlib.ExitStack() as stack:
            silent.settimeout(60)
            servers = f"{w.namesrv.address};127.0.0.1:{silent.getsockname()[1]}"
            command = [CASTOR, "admin", "remappingStaticTopic", "-b", "a", "-t", app.name, "-n", servers]
            env = {**os.environ, "TMPDIR": str(w.directory)}
            tool = stack.enter_context(Process(w.directory / "killed", *command, env=env).launch())
            await_route_request(silent, app.name, stack)
            tool.end()
    check(s.unfinished(), "status names no unfinished remapping")
    s.settled({"b": QUEUES})
    for app in s.apps:
        w.admin("remappingStaticTopic", "-b", "a", "-t", app.name)
    check(not s.unfinished(), "status still names a remapping")
    s.settled({"a": QUEUES})


def begin_as_apache(w: World, topic: str) -> None:
    """Sends the first two requests with which Apache's tool moves queue 0 from a to b."""
    configs = {group: w.master_of(group).must(GET_TOPIC, topic=topic, lo="true").json() for group in "ba"}
    items = configs["a"]["mappingDetail"]["hostedQueues"]["0"]
    physical = configs["b"]["writeQueueNums"]
    items.append(items[-1] | {"bname": "b", "gen": items[-1]["gen"] + 1, "queueId": physical, "logicOffset": -1})
    for group, config in configs.items():
        detail = config["mappingDetail"]
        detail["hostedQueues"]["0"], detail["epoch"] = items, detail["epoch"] + 1000
        fields = frames.topic_fields(topic, config["writeQueueNums"] + (group == "b"))
        w.master_of(group).must(PUT_STATIC_TOPIC, detail, **fields)


def half_remapping_is_finished_through_a_failover(s: Story) -> None:
    w = s.world
    for app in s.apps:
        begin_as_apache(w, app.name)
    check(s.unfinished(), "status names no unfinished remapping")
    for app in s.apps:
        expect(app.refused, [], f"the failed sends of {app.name}")
    w.master_of("a").end()
    for app in s.apps:
        w.admin("remappingStaticTopic", "-b", "b", "-t", app.name)
    for app in s.apps:
        app.await_progress()
        print(f"{app.name}: failed sends in the failover: {app.refused}")
        if app.client == "Remoting":  # It calls the master that was killed, whereas the proxy waits for the next.
            app.refused.clear()
    s.settled({"b": QUEUES})


def nothing_is_lost_or_reordered(s: Story) -> None:
    for app in s.apps:
        print(f"{app.name}: repeated deliveries: {app.audit()}")
        progress = ("consumerProgress", "-g", app.name, "-t", app.name)
        wait(f"no lag of {app.name}", lambda: "Diff Total: 0\n" in s.world.admin(*progress), 60)  # noqa: B023


def run(suite: Suite) -> None:
    with World(suite.directory).start() as world:
        suite.story([both_tools_create, castors_tool_remaps, apaches_tool_remaps, killed_tool_is_finished,
                     half_remapping_is_finished_through_a_failover, nothing_is_lost_or_reordered], Story(world))


if __name__ == "__main__":
    main(run)
