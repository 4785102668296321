"""Compares histories with the floors and formats the table. No I/O."""

from dataclasses import dataclass, field
from math import inf

from tests.clients.failover.faults import Fault
from tests.clients.failover.history import CONSUMERS, PRODUCERS, History

# A fault comes at least 18 s before the clients' route poll, so waiting for the poll exceeds this.
GROSS_GAP = 15.0
# The Go client does not fail the requests of a closed connection. A send times out after 3 s, and
# a pull after 30 s followed by a pause of 3 s. It never retries an asynchronous send.
GO_SEND_TIMEOUT, GO_PULL_TIMEOUT = 3.0, 33.0
JAVA_PULL_TIMEOUT = 30.0

LEGEND = """\
Producers: longest gap in seconds / failed sends. Consumers: longest gap on any queue.
!  misses the floor
*  misses the floor because the Go client, or Java 4.9 behind HAProxy, waits out the requests of a broken connection
!! waited for the route poll or a pull timeout, or exceeds the row's limit, which fails the run"""


@dataclass
class Line:
    """The result of one client library in one row."""

    label: str
    cells: list[str] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)  # These always fail the run.
    misses: list[str] = field(default_factory=list)  # These fail it with --strict.


def floor(fault: Fault, role: str, replicas: int) -> tuple[float, float]:
    """Returns the bound on the gap of a client and the number of its sends that may fail."""
    if role in CONSUMERS:
        return fault.consumer_gap, 0
    if role == "ordered":
        return fault.ordered_gap, fault.ordered_failures * (replicas if fault.stops_every_broker else 1)
    return fault.producer_gap, fault.producer_failures


def may_block(fault: Fault, client: str, role: str) -> bool:
    """Reports whether a producer can outlast the row in a write to a silent host, as Go's SendAsync does."""
    return (client, role) == ("go", "async") and fault.own_hosts and not fault.proxy_to


def judge(fault: Fault, replicas: int, client: str, history: History, window: tuple[float, float]) -> Line:
    """Measures a history in a window of time around the fault."""
    line = Line(f"{replicas} replicas, {client}")
    go_limits = client == "go" and fault.breaks_connections
    for role in (*PRODUCERS, *CONSUMERS):
        gap, failures = history.gap(role, *window), history.failures(role, window[0])
        max_gap, max_failures = floor(fault, role, replicas)
        timeout = (GO_PULL_TIMEOUT if role in CONSUMERS else GO_SEND_TIMEOUT) if go_limits else 0
        # A port keeper answers the pulls, except on a connection that was in the middle of a write.
        allowance = 0 if role in CONSUMERS and not fault.own_hosts else timeout
        if client == "java4" and fault.ends_quietly and role in CONSUMERS:
            timeout = allowance = JAVA_PULL_TIMEOUT
        too_many = len(failures) > max_failures
        cell = f"{gap:.2f}" if role in CONSUMERS else f"{gap:.2f} / {len(failures)}"
        finding = f"{role} {cell}" + (f": {failures[0][:200]}" if failures else "")
        over_limit = role in CONSUMERS and gap > fault.consumer_limit + timeout
        if gap == inf and may_block(fault, client, role):
            cell = "blocked *"
        elif gap == inf or over_limit or (gap > GROSS_GAP + timeout and fault.consumer_gap < inf):
            line.errors.append(finding)
            cell += " !!"
        elif gap >= max_gap + allowance or (too_many and not (go_limits and role == "async")):
            line.misses.append(finding)
            cell += " !"
        elif gap >= max_gap or too_many:
            cell += " *"
        line.cells.append(cell)
    counts = {"lost": history.lost(), "out of order": history.order_violations(), "keys moved": history.keys_moved()}
    line.cells += [*map(str, counts.values()), str(len(history.acked))]
    line.errors += [f"{count} {name}" for name, count in counts.items() if count]
    return line


def format_line(label: str, cells: list[str]) -> str:
    """Aligns one line of the table."""
    widths = (15, 15, 15, 9, 9, 9, 5, 5, 5, 5)
    return f"  {label:<18} " + " ".join(c.ljust(width) for c, width in zip(cells, widths, strict=False)).rstrip()


def header() -> str:
    """Returns the names of the columns."""
    return format_line("", [*PRODUCERS, "push", "orderly", "lite pull", "lost", "order", "moved", "acked"])


def floor_line(fault: Fault) -> str:
    """Returns the floors of a fault as a line of the table."""
    cells = []
    for role in (*PRODUCERS, *CONSUMERS):
        gap, failures = floor(fault, role, 1)
        cell = "-" if gap == inf else f"<{gap:g}"
        if role in PRODUCERS:
            cell += " / " + {0: "0", inf: "-"}.get(failures, "in flight")
        cells.append(cell)
    return format_line("floor", [*cells, "0", "0", "0"])
