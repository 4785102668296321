"""The turmoil suite: the Java and the Go suite once more, on a group of three brokers whose master is killed under them, again and
again. The contract with its caller is in ../run.

A killed broker is started again after a moment, and the next master is killed when all are in sync. The clients ask for routes every second,
as in the other suites (Java), or with Go's defaults.
"""
import random
import re
import threading
from collections.abc import Callable, Iterator

from tests.clients.interop.goclient.run import go_results
from tests.clients.interop.java.run import java_results
from tests.lib import clusters
from tests.lib.checks import check
from tests.lib.clusters import Cluster
from tests.lib.suites import Suite, main

RESULT = re.compile(r"(?:ok|FAIL) ([^ :]+)")

# What a client says whose request was under way to a broker that died, or went to one that was not there, and what a case says that measures time,
# that has seen two masters, or whose query two addresses of the group answered, since one of them got it a tenth of a second late.
# Requests that clients do not try again by themselves (of tools, queries, pull consumers, of one fixed broker) may end so: their case is run again.
# So is a failed case whose send has met a new master, because the one that died may have stored it too.
AGAIN = re.compile(r"RemotingConnectException|RemotingSendRequestException|RemotingTimeoutException|Invoke Broker\[|connection refused|EOF|broken pipe|reset by peer|"
                   r"connection closed|not online|CODE: 208|\bms\b.*: want|took \d+ ms|not within|waited \d+m|did not end|SIGSEGV|"
                   r"came after .* due|call timeout|the store host|may be stored twice|want \[(\w+)\], got \[\1, \1\]")
ATTEMPTS = 6
# No failover excuses this.
DISORDER = "has lost its order"

# What some cases may say while masters are killed, and why.
CONFIG = "a broker's configuration is its own, and goes with it"
EXCUSED = {
    "admin.trace": ("three trace records", "the client sends each trace record once"),
    "TestTrace": ("trace", "the client sends each trace record once"),
    "send.sync": ("offset in queue", "the client sends again what a dead master may have taken"),
    "send.oneway": ("messages in", "nobody answers a one-way message"),
    "TestSendOneway": ("", "nobody answers a one-way message"),
    "config.tuning-key": ("", CONFIG),
    "config.no-sql": ("succeeded", CONFIG),
    "config.no-auto-create": ("succeeded", CONFIG),
    "config.log-deletion": ("", CONFIG),
}


class Trouble(threading.Thread):
    """Kills the master again and again. What has gone wrong is in error."""

    SECONDS = (4, 8)  # from a whole group to the next kill
    DOWN = 1  # until it is started again

    def __init__(self, group: Cluster) -> None:
        super().__init__(daemon=True)
        self.group, self.kills = group, 0
        self.error: RuntimeError | None = None
        self.lock, self.over = threading.Lock(), threading.Event()

    def run(self) -> None:
        try:
            while not self.over.wait(random.uniform(*self.SECONDS)):
                self.kill()
        except RuntimeError as error:
            self.error = error

    def kill(self) -> None:
        with self.lock:
            self.group.kill_master()
            self.kills += 1
            self.over.wait(self.DOWN)
            self.group.heal()


def may_repeat(failure: str) -> bool:
    return AGAIN.search(failure) is not None and DISORDER not in failure


def repeat(suite: Suite, results: Callable[[str], Iterator[str]], case: str = "", attempts: int = ATTEMPTS) -> None:
    """Runs another suite's cases, or only the one named, and then again each whose failure allows that."""
    again = []
    for line in results(case or suite.only):
        name = result[1] if (result := RESULT.match(line)) else ""
        if not name or case not in ("", name) and name not in ("java", "build"):  # These two: the program failed.
            continue
        if line.startswith("FAIL ") and name in EXCUSED and EXCUSED[name][0] in line:
            line = f"excused {name}: {EXCUSED[name][1]}"
        elif line.startswith("FAIL ") and may_repeat(line) and attempts and name not in ("java", "build"):
            again.append(name)
            line = f"again {line[5:]}"
        suite.record(line)
    for name in again:
        repeat(suite, results, name, attempts - 1)


def run(suite: Suite) -> None:
    group = suite.enter_context(clusters.group(suite.directory, suite.impl, {"traceTopicEnable": "true"}).start())
    trouble, env = Trouble(group), {"TURMOIL": "1"}
    trouble.start()
    try:
        repeat(suite, lambda only: java_results(group, only, env, trouble.kill))
        repeat(suite, lambda only: go_results(group, only, env))
    finally:
        trouble.over.set()
        trouble.join()
    print(f"masters killed: {trouble.kills}")
    check(not trouble.error, trouble.error)
    check(any(suite.results), "no case passed")


if __name__ == "__main__":
    main(run)
