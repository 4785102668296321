"""Resets and dead letters of a push consumer on two broker groups. Messages arrive, and a master fails, while each
question is open."""

import subprocess
from pathlib import Path

from tests.clients.interop.console.browser import WAIT_SECONDS, Browser
from tests.lib import CASTOR, builds
from tests.lib.checks import wait
from tests.lib.clusters import TwoGroups
from tests.lib.drivers import Driver


class Till:
    """The applications of Till.java."""

    def __init__(self, cluster: TwoGroups) -> None:
        self.cluster, home = cluster, cluster.directory / "till"
        for line in "topic create sales -queues 1", "consumer create till":
            subprocess.run([CASTOR, *line.split(), "-n", cluster.namesrv.address], check=True, capture_output=True)
        command = builds.java(home, "Till", Path(__file__).with_name("Till.java"))
        command.insert(1, f"-Drocketmq.namesrv.addr={cluster.namesrv.address}")
        command.insert(1, "-Drocketmq.client.rebalance.waitInterval=1000")
        self.java = cluster.enter_context(Driver(home, *command))
        self.seen = 0

    def receives(self, b: Browser, *bodies: str) -> None:
        """Waits until the consumer has no lag, and has got these messages and no others since the last call."""
        def got() -> set[str]:
            return set(self.java.bodies["till"][self.seen:])

        wait(lambda: f"{bodies} among {got()}", lambda: got() >= set(bodies), WAIT_SECONDS)
        b.open("/group?group=till")
        b.expect(" Lag 0 Oldest", reload=True)
        assert got() == set(bodies), got()
        self.seen = len(self.java.bodies["till"])

    def fail_over(self, name: str) -> None:
        old = self.cluster.master_of(name)
        old.end()
        wait("the route of a new master", lambda: self.cluster.routed(name).get("0", old.address) != old.address)


def ask_for_reset(b: Browser, target: str, effect: str) -> None:
    b.open(f"/reset?group=till&topic=sales&to={target}")
    b.press("Reset offsets")
    b.expect(effect)


def resets(till: Till, b: Browser) -> None:
    """A skip ends where its question has, and a replay reaches the running consumer."""
    first, old, new = ["a0", "b0"], [f"{'ab'[i % 2]}-old{i}" for i in range(7)], ["a-new1", "a-new2", "b-new3"]
    till.java("send", *first)
    till.java("start")
    till.receives(b, *first)
    till.java("stop")
    till.java("send", *old)
    ask_for_reset(b, "end", "skip 7 messages and receive up to 0 again")
    till.java("send", *new)
    till.fail_over("a")
    b.press("Reset offsets")
    b.expect("Done")
    till.java("start")
    till.receives(b, *new)
    ask_for_reset(b, "start", "skip 0 messages and receive up to 12 again")
    b.press("Reset offsets")
    b.expect("Done")
    till.receives(b, *first, *old, *new)


def dead_letters(till: Till, b: Browser) -> None:
    """A resend leaves out the letter that was dismissed, and the one that came after its question."""
    letters = ["a-dead1", "a-dead2", "b-dead3", "b-dead4"]
    till.java("broken", "true")
    till.java("send", *letters, "b-dismissed")
    b.open("/dead/group?group=till")
    b.expect("To do 5 Resent 0", reload=True)
    b.script("document.querySelectorAll('tbody tr').forEach(r => r.innerText.includes('b-dismissed') || r.remove())")
    b.press("Dismiss")
    b.press("Dismiss")
    b.expect("To do 4 Resent 0 Dismissed 1")
    b.press("Resend those to do")
    b.expect("Resend 4 dead letters of till")
    till.java("send", "a-late")
    export = [str(CASTOR), "deadletter", "export", "till", "-n", till.cluster.namesrv.address]
    wait("the late letter", lambda: b"a-late" in subprocess.run(export, capture_output=True, check=False).stdout)
    till.java("broken", "false")
    till.cluster.master_of("b").end()  # The answer comes before the election has ended.
    b.press("Resend")
    wait(lambda: f"the resend in {b.text()!r}", lambda: is_under_way(b), WAIT_SECONDS)
    b.expect("Finished Sent 4 / 4")
    till.receives(b, *letters)
    b.open("/dead/group?group=till")
    b.expect("To do 1 Resent 4 Dismissed 1.*a-late")


def is_under_way(b: Browser) -> bool:
    """Answers again while a page fails or asks because of the missing master."""
    if "/job" in b.call("/url"):
        return True
    b.press("(Try again|Resend)")
    return False
