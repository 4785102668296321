"""Ordinary, healthy applications with official clients. None may be worse off on Castor, or raise an alert.

All applications run at once on one cluster, and unchanged with --peer on Apache RocketMQ. Each prints its figures.
--only selects applications by a regular expression. The contract with the caller is in ../run.

  applications.py   the applications, and what must hold for each
  alerts.py         the status of Castor, while they are connected and after they have left
  world.py          the cluster and the programs
"""
import re
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from tests.clients.interop.catalogue.alerts import Watch, no_alert_after_they_have_left, no_alert_while_connected
from tests.clients.interop.catalogue.applications import APPLICATIONS
from tests.clients.interop.catalogue.world import World
from tests.lib.suites import Suite, main


def run(suite: Suite) -> None:
    w = World(suite)
    watch = Watch(w) if suite.castor else None

    def case(application: Callable[[World], str]) -> bool:
        name = application.__name__
        return suite.case(name, lambda: suite.record(f"  {name}: {application(w)}"))

    with ThreadPoolExecutor(len(APPLICATIONS)) as pool:
        list(pool.map(case, [one for one in APPLICATIONS if re.search(suite.only, one.__name__)]))
    if watch:
        w.kill_doomed()
        suite.story([no_alert_while_connected, no_alert_after_they_have_left], watch)


if __name__ == "__main__":
    main(run)
