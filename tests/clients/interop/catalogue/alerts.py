"""What Castor's status says of the applications while hours pass.

The brokers' clocks are stepped, so the alerts keep their real thresholds and the messages really expire. The alerts of
the broken applications also show that the time has passed.
"""
import json
from functools import partial

from tests.clients.interop.catalogue.broken import BROKEN, EXPIRING, LAGGING, UNREAD, members, restart
from tests.clients.interop.catalogue.world import COUNT, DEADLINE, QUEUES, World
from tests.lib import CASTOR
from tests.lib.checks import check, expect, until
from tests.lib.processes import execute, output

MISSED = "CastorMessagesMissed"
OF_THE_MACHINE = {"CastorDiskAlmostFull", "CastorSlowSends"}
CRASHED = "Crashed"


class Watch:
    def __init__(self, w: World) -> None:
        """Starts a service that is killed later."""
        self.w, self.minutes = w, 0
        w.arrive([w.start(w.service(CRASHED), program="doomed")], w.send(CRASHED))
        w.may_kill = lambda: w.committed(CRASHED, CRASHED) == COUNT  # A group without offsets has no lag.

    def status(self, *flags: str) -> str:
        return execute(CASTOR, "status", *flags, env=self.w.cluster.tool_env).stdout

    def alerts(self) -> dict[tuple[str, str], str]:
        """Returns the summary of each alert by its name and subject."""
        causes = json.loads(self.status("--json"))["alerts"]
        return {(alert["name"], alert["subject"]): str(alert["summary"])
                for cause in causes for alert in [cause, *cause.get("effects", [])]}

    def missed(self) -> dict[str, int]:
        """Returns the account of each broken application."""
        rows = json.loads(output(CASTOR, "admin", "missedMessages", "--json", env=self.w.cluster.tool_env))
        return {group: sum(row["count"] for row in rows if row["group"] == group) for group in BROKEN}

    def pass_time(self, minutes: int, *wanted: tuple[str, str]) -> None:
        """Steps the clocks, and waits until the wanted alerts are raised and no application has one."""
        self.minutes += minutes
        draft = self.w.clock_file.with_suffix(".next")
        draft.write_text(f"{self.minutes}m")
        draft.rename(self.w.clock_file)

        def judge() -> None:
            alerts = self.alerts()
            expect([text for (name, subject), text in alerts.items()
                    if subject not in (CRASHED, *BROKEN) and name not in OF_THE_MACHINE], [], "the false alerts")
            check(set(wanted) <= set(alerts), f"want {set(wanted) - set(alerts)} among {alerts}")

        until(f"the alerts after {self.minutes} minutes", judge, DEADLINE, 1)

    def all_is_well(self) -> None:
        """Deals with the alert of the crashed service as its remedy says. Nothing else may be left."""
        output(CASTOR, "admin", "dismissMissedMessages", "-g", CRASHED, "-t", CRASHED, env=self.w.cluster.tool_env)

        def judge() -> None:
            text = self.status()
            if not text.endswith("all is well\n"):
                names = {name for name, _ in self.alerts()}
                check(names and names <= OF_THE_MACHINE, text)

        until("a good status", judge, DEADLINE, 1)


def no_alert_while_connected(watch: Watch) -> None:
    w = watch.w
    # A restarted broker knows a member only from its next heartbeat. Until then, the other one may read all queues.
    for group in (group for group, b in BROKEN.items() if b.alert == UNREAD):
        restart(w, group)
    for group in CRASHED, *BROKEN:
        w.send(group)
    w.cluster.hand_over()  # The new master has seen none of the pulls.
    watch.pass_time(50, (LAGGING, CRASHED), (EXPIRING, CRASHED), *((b.alert, group) for group, b in BROKEN.items()))
    expect(watch.missed(), dict.fromkeys(BROKEN, 0), "the account before the expiry")
    watch.pass_time(20, (MISSED, CRASHED), *((MISSED, group) for group, b in BROKEN.items() if b.missed))
    owed = {group: b.missed for group, b in BROKEN.items()}
    # The first queue that expires raises the alert.
    until("the expiry of all queues", lambda: expect(watch.missed(), owed, "the account"), DEADLINE)
    for group in BROKEN:
        for name in members(w, group):
            w.stop(name)
        w.delete_group(group)
    watch.all_is_well()


def no_alert_after_they_have_left(watch: Watch) -> None:
    """Each topic gets further messages, which the applications read before they shut down."""
    w = watch.w
    sent = {topic: w.senders.get(topic, partial(w.send, topic))(w.bodies(2 * QUEUES)) for topic in w.plain_topics}
    for (_, topic), names in w.audiences().items():
        w.arrive_in_their_queues(names, sent.get(topic, []))
    watch.pass_time(11, (LAGGING, CRASHED))
    w.shut_down()
    watch.pass_time(39, (EXPIRING, CRASHED))
    watch.pass_time(20, (MISSED, CRASHED))
    watch.all_is_well()
