"""The ha suite: a name server, three controllers and three brokers of one group, whose master changes under official
clients and tools. The contract with its caller is in ../run.

First mqadmin, Java's and ours, looks at the group and commands it; then the Java and the Go client work while the
master is killed.
"""
import http.server
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from tests.clients.interop.goclient.run import go_results
from tests.clients.interop.ha import tools
from tests.clients.interop.java.run import java_results
from tests.lib import clusters
from tests.lib.checks import check
from tests.lib.clusters import Cluster
from tests.lib.servers import Server
from tests.lib.suites import Suite, main


class Control:
    """Lets programs with clients break the group by HTTP. Each answer is the address of the master afterwards.

    GET /together   kills the master when all programs have asked for it, or have ended
    GET /alone      waits until the other programs have ended, and mends everything
    GET /stop, /handover, /heal
    """

    SECONDS = 150

    def __init__(self, group: Cluster, programs: int) -> None:
        self.group, self.programs, self.asked = group, programs, 0
        self.successor: Server | None = None
        self.changed = threading.Condition()
        actions: dict[str, Callable[[], Server]] = {
            "together": self.together, "alone": self.alone, "stop": group.stop_master, "handover": group.hand_over,
            "heal": self.heal}

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                try:
                    status, text = 200, actions[self.path.strip("/")]().address
                except Exception as error:
                    status, text = 500, repr(error)
                self.send_response(status)
                self.end_headers()
                self.wfile.write(text.encode())

            def log_message(self, format: str, *_: object) -> None:
                pass

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()

    def together(self) -> Server:
        with self.changed:
            self.asked += 1
            self.changed.notify_all()
            self.changed.wait_for(lambda: self.asked >= self.programs, self.SECONDS)
            self.successor = self.successor or self.group.kill_master()
            return self.successor

    def alone(self) -> Server:
        with self.changed:
            self.changed.wait_for(lambda: self.programs == 1, self.SECONDS)
        return self.heal()

    def heal(self) -> Server:
        self.group.heal()
        return self.group.master()

    def ended(self) -> None:
        """A program has ended."""
        with self.changed:
            self.programs -= 1
            self.changed.notify_all()


def run(suite: Suite) -> None:
    group = suite.enter_context(clusters.group(suite.directory, suite.impl).start())
    if cases := suite.select(tools.CASES):
        world = tools.World(group)
        for case in cases:
            suite.case(case.__name__, case, world)
        world.admin.driver.close()
    group.heal()
    control = Control(group, 2)

    def follow(results: Iterator[str]) -> None:
        try:
            for line in results:
                suite.record(line)
        finally:
            control.ended()

    # The programs run at the same time, so the master is killed once, under both.
    env = {"HA_CONTROL": control.url}
    with ThreadPoolExecutor() as pool:
        list(pool.map(follow, [java_results(group, suite.only, env), go_results(group, suite.only, env)]))
    check(suite.results, "no case ran")


if __name__ == "__main__":
    main(run)
