"""Ordinary, healthy applications with official clients. None may be worse off on Castor, or raise an alert.

All applications run at once on one cluster, and unchanged with --peer on Apache RocketMQ. Each prints its figures.
LONG=1 adds the broken applications and the alerts, which depend on the phase of the clients' heartbeats.
--only selects applications by a regular expression. The contract with the caller is in ../run.

  applications.py   the applications, and what must hold for each
  broken.py         applications that lose messages, which Castor must name
  faults.py         a drain and a crash under the running applications
  alerts.py         the status of Castor, while they are connected and after they have left
  world.py          the cluster and the programs
"""
import re
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from tests.clients.interop.catalogue import broken
from tests.clients.interop.catalogue.alerts import Watch, no_alert_after_they_have_left, no_alert_while_connected
from tests.clients.interop.catalogue.applications import APPLICATIONS, go_beside_java
from tests.clients.interop.catalogue.faults import through_a_crash, through_a_drain
from tests.clients.interop.catalogue.world import World
from tests.lib.recommended import Recommended
from tests.lib.suites import LONG, Suite, main


def run(suite: Suite) -> None:
    selected = [one for one in APPLICATIONS if re.search(suite.only, one.__name__)]
    w = World(suite, has_go=go_beside_java in selected)
    watch = Watch(w) if suite.castor and LONG else None

    def case(application: Callable[[World], str]) -> bool:
        name = application.__name__
        return suite.case(name, lambda: suite.record(f"  {name}: {application(w)}"))

    with ThreadPoolExecutor(len(APPLICATIONS) + len(broken.BROKEN)) as pool:
        started = pool.map(lambda group: broken.start(w, group), broken.BROKEN if watch else [])
        list(pool.map(case, selected))
        list(started)
    if isinstance(w.cluster, Recommended):
        w.kill_doomed()
        if all(suite.results):  # An application that has failed has left its consumers in any state.
            suite.story([through_a_drain, through_a_crash], w, w.cluster)
    if watch:
        suite.story([no_alert_while_connected, no_alert_after_they_have_left], watch)


if __name__ == "__main__":
    main(run)
