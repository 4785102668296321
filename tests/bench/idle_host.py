#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../.." && pwd)" exec python3 "$0" "$@"'
"""Measures the processor time and the wake-ups of three idle hosts of `castor server`. README.md has the method."""

import argparse
import tempfile
import time
from pathlib import Path

from tests.lib import REPOSITORY
from tests.lib.processes import processor_seconds
from tests.lib.recommended import Recommended
from tests.lib.suites import exit_on_sigterm

AIM_PERCENT = 1.5


def usage(pid: int) -> tuple[float, int]:
    """Returns the processor time of a process, and how often its threads have been given a processor."""
    tasks = Path(f"/proc/{pid}/task").glob("*/schedstat")
    return processor_seconds(pid), sum(int(task.read_text().split()[2]) for task in tasks)


def title(pid: int) -> str:
    program, *arguments = Path(f"/proc/{pid}/cmdline").read_text().split("\0")
    return f"{Path(program).name} {arguments[0]}"


def measure(cluster: Recommended, seconds: float) -> None:
    families = {ip: host.family() for ip, host in cluster.hosts.items()}
    master, leader = cluster.master(), cluster.leader()
    before = {pid: usage(pid) for family in families.values() for pid in family}
    time.sleep(seconds)
    after = {pid: usage(pid) for pid in before}
    percent = {pid: 100 * (after[pid][0] - before[pid][0]) / seconds for pid in before}
    for ip, family in families.items():
        roles = [role for role, server in (("master", master), ("leader", leader)) if server and server.ip == ip]
        print(f"{', '.join([ip, *roles])}: {sum(percent[pid] for pid in family):.2f} % of a processor")
        for pid in family:
            wake_ups = (after[pid][1] - before[pid][1]) / seconds
            print(f"  {title(pid):20}{percent[pid]:5.2f} %{wake_ups:6.0f} wake-ups a second")
    print(f"mean: {sum(percent.values()) / len(families):.2f} % of a processor (aim {AIM_PERCENT})")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--settle", type=float, default=15, help="seconds before measuring (default: %(default)s)")
    parser.add_argument("--seconds", type=float, default=30, help="seconds to measure (default: %(default)s)")
    options = parser.parse_args()
    exit_on_sigterm()
    (REPOSITORY / "out").mkdir(exist_ok=True)
    with (tempfile.TemporaryDirectory(dir=REPOSITORY / "out") as folder,
          Recommended(Path(folder), {}, direct=True).start() as cluster):
        cluster.balancer.close()  # Its checks would be the hosts' only clients.
        time.sleep(options.settle)
        measure(cluster, options.seconds)
        cluster.heal()  # The checks at the cluster's end need the balancer.


if __name__ == "__main__":
    main()
