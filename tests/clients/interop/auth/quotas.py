"""Applications under quotas. A slow machine can only make them slower, so all bounds on time are lower bounds."""
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from tests.lib.checks import check, expect, wait
from tests.lib.drivers import Driver

RATE_IN, RATE_OUT, COUNT = 10, 5, 16
# How a library reports a refusal for a quota, and how many attempts it makes.
REFUSALS = {
    "java5": ("CODE: 2 ", 3), "java51": ("CODE: 14 ", 3), "java4": ("CODE: 14 ", 3), "go": ("CODE: 14,", 4),
    "javagrpc": ("TooManyRequests", 3), "node": ("TooManyRequests", 3), "python": ("42900", 1),
}


class Quotas:
    """Gives each application a rate for its user and one for its group. admin runs mqadmin against the master."""

    def __init__(self, apps: list[Driver], admin: Callable[[str], str]) -> None:
        self.apps, self.admin = apps, admin
        self.update("User", f"--messagesIn {RATE_IN}")
        self.update("Group", f"--messagesOut {RATE_OUT}")

    def update(self, kind: str, limits: str) -> None:
        self.admin(f"updateQuota -s {','.join(f'{kind}:{app.name}' for app in self.apps)} {limits}")

    def throttled(self, subject: str, quota: str) -> int:
        rows = map(str.split, self.admin(f"listQuota -s {subject}").splitlines())
        return next(int(row[-1]) for row in rows if row[1:3] == [subject, quota])

    def each(self, step: Callable[[Driver], None]) -> None:
        with ThreadPoolExecutor(len(self.apps)) as pool:
            list(pool.map(step, self.apps))

    def slowed(self, label: str) -> None:
        """No send fails, and neither producer nor consumer outruns its rate."""
        def one(app: Driver) -> None:
            began, bodies = time.monotonic(), [f"{label}-{n}" for n in range(COUNT)]
            for body in bodies:
                app("send", app.name, body)
            sent = time.monotonic() - began
            consumed = delivery_time(app, bodies) - began
            print(f"  {label} master, {app.name}: {COUNT} sent in {sent:.1f} s, consumed in {consumed:.1f} s\n", end="")
            # A rate has saved up a little, and the last requests leave a debt.
            check(sent > (COUNT - 3) / RATE_IN, f"{app.name} sent {COUNT} in {sent:.2f} s")
            check(consumed > (COUNT - 5) / RATE_OUT, f"{app.name} consumed {COUNT} in {consumed:.2f} s")

        self.each(one)

    def far_over(self, label: str) -> None:
        """At one byte a second, a single message leaves a debt that outlasts the test.

        It must follow other traffic, because a pull that was held before its group had any quota is not charged.
        """
        large, refused, last = f"{label}-large".ljust(900, "x"), f"{label}-refused", f"{label}-last"

        def pulls(app: Driver) -> int:
            return self.throttled(f"Group:{app.name}", "bytesOut")

        def overdraw(app: Driver) -> None:
            app("send", app.name, large)
            delivery_time(app, [large])
            succeeded, reason = app.attempt("send", app.name, refused)
            code, attempts = REFUSALS[app.name]
            check(not succeeded and code in reason and "[QUOTA]" in reason, f"{app.name}: {reason}")
            expect(self.throttled(f"Topic:{app.name}", "bytesIn"), attempts, f"the attempts of {app.name}")
            if code.startswith("CODE"):  # A pull counts when it is delayed, and again when it gets FLOW_CONTROL.
                wait("a refused pull", lambda: pulls(app) >= before[app] + 2, pause=0.5)

        def recover(app: Driver) -> None:
            app("send", app.name, last)
            delivery_time(app, [last])  # The topic has one queue.
            check(refused not in deliveries(app), f"{app.name} received a message that was refused")

        self.update("Topic", "--bytesIn 1")
        self.update("Group", "--bytesOut 1")
        before = {app: pulls(app) for app in self.apps}
        self.each(overdraw)
        self.update("Topic", "--bytesIn 0")
        self.update("Group", "--bytesOut 0")
        self.each(recover)

    def across(self, fault: Callable[[], object]) -> None:
        """Sends may fail during a fault, but each that was acknowledged is delivered."""
        over = threading.Event()
        acknowledged: dict[str, list[str]] = {app.name: [] for app in self.apps}

        def send(app: Driver) -> None:
            bodies, number = acknowledged[app.name], 0
            while not over.is_set():
                number += 1
                if app.attempt("send", app.name, f"across-{number}")[0]:
                    bodies.append(f"across-{number}")
                else:
                    over.wait(0.1)
            delivery_time(app, bodies)

        def await_progress() -> None:
            goals = {name: len(bodies) + 3 for name, bodies in acknowledged.items()}
            wait(lambda: f"{goals} in {acknowledged}", lambda: all(len(acknowledged[n]) >= goals[n] for n in goals))

        with ThreadPoolExecutor(1) as pool:
            sending = pool.submit(self.each, send)
            try:
                await_progress()
                fault()
                await_progress()
            finally:
                over.set()
            sending.result()


def deliveries(app: Driver) -> dict[str, float]:
    """Returns the bodies that the application's group has received, each with the time of its first delivery."""
    reports = list(zip(app.bodies[app.name], app.times[app.name], strict=False))
    return {report.split("@")[0]: at for report, at in reversed(reports)}


def delivery_time(app: Driver, bodies: list[str]) -> float:
    """Waits for some bodies, and returns when the last one arrived."""
    app.wait(str(bodies)[:99], lambda: set(bodies) <= deliveries(app).keys())
    return max(map(deliveries(app).__getitem__, bodies), default=0)
