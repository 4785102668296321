"""1,000 simulated groups on real controllers and a real name server lose a third of their masters at once."""

from functools import partial
from typing import Any

from tests.bench.broker import Group
from tests.bench.model import Load, Row, Scenario, figure
from tests.lib.checks import wait

GROUPS = 1000
IDLE_SECONDS = 4


class ControlPlane(Group):
    """A name server and three controllers without brokers."""

    def __init__(self, impl: str, directory: str, scenario: Scenario) -> None:
        super().__init__(impl, directory, scenario.conf, scenario.heap, 0)


def lose_masters(flags: str, steps: Any) -> dict:
    """Returns the figures of `castor bench elections`, which fails if a healthy group has an election."""
    servers = steps.broker
    wait("a leader", servers.leader)
    controllers = servers.controller_addresses()
    return steps.castor(IDLE_SECONDS, "elections", "--controllers", controllers, "--groups", str(GROUPS),
                        "--seconds", str(IDLE_SECONDS), *flags.split())


# Two cores cannot carry 45,000 heartbeats per second in packets of their own. So the surviving replicas either
# share connections for them, or all replicas use Apache RocketMQ's interval and timeout.
CASES = {
    "elections-closed": ("crash", "--share"),
    "elections-silent": ("fall silent", "--share --silent"),
    "elections-unshared": ("crash (own connections, 1 s heartbeats)", "--heartbeat 1s --timeout 10s"),
}
LOADS = {name: Load(name, run=partial(lose_masters, flags), quick=False) for name, (_, flags) in CASES.items()}
SCENARIOS = {name: Scenario(warm=False, once=True, start=ControlPlane) for name in LOADS}
ROWS = [
    Row(name, f"{GROUPS:,} groups, a third of the masters {loss}: all routed", "s", figure(name, "seconds"), (name,),
        False, against=None, floor=10, aim=1)
    for name, (loss, _) in CASES.items()
]
