"""The table of drills, whose rows are in the files rows_*.py.

    @drill("CastorOrderIgnored")
    def a_fifo_topic_is_popped_without_order(site: Site) -> None:
        ...                                      # Cause the trouble.
        site.finding().run("castor consumer update")

A row names the findings that it causes: an alert, or a part of a format of package status. It takes each command from
what the status prints, and where a person must act, it first checks that the text says so. Before and after it, all
must be well. Afterwards the application must work, and must have lost nothing. scripts/rules checks that no finding
lacks a row.
"""

from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from tests.cluster.drills.cluster import Site
from tests.lib import REPOSITORY
from tests.lib.checks import check, expect
from tests.lib.frames import Fields

Step = Callable[[Site], None]


class Drill(NamedTuple):
    name: str
    findings: tuple[str, ...]
    keys: Fields
    prepare: Step
    body: Step

    def __str__(self) -> str:
        return f"{self.name}: {'; '.join(self.findings)}"

    def perform(self, directory: Path) -> None:
        with Site(directory, self.findings, self.keys) as site:
            self.prepare(site)
            site.open()
            self.body(site)
            expect(site.unseen(), [], "the findings that never came")
            site.all_is_well()
            site.shop.verify()


DRILLS: dict[str, Drill] = {}
ELSEWHERE: list[str] = []


def drill(*findings: str, keys: Fields = {}, prepare: Step = lambda _: None,
          rescue: bool = False) -> Callable[[Step], Step]:
    """Adds a row. keys go to castor init, and prepare runs before the hosts start.

    A rescue is a drill that loses a majority or a master. It gets a second form, in which Site.before_the_remedy
    restarts all that is left.
    """
    def add(body: Step) -> Step:
        def from_a_cold_start(site: Site) -> None:
            site.awaits_cold_start = True
            body(site)
            check(not site.awaits_cold_start, "the drill has not called before_the_remedy")

        name = f"{body.__module__.rpartition('rows_')[2]}.{body.__name__}"
        DRILLS[name] = Drill(name, findings, keys, prepare, body)
        if rescue:
            DRILLS[f"{name}.cold"] = Drill(f"{name}.cold", findings, keys, prepare, from_a_cold_start)
        return body

    return add


def drill_in_test(*findings: str, file: str, test: str) -> None:
    """Adds a row that another stage of the search runs, because it needs that stage's machines or servers."""
    check(test in (REPOSITORY / file).read_text(), f"{file} has no {test}")
    ELSEWHERE.append(f"{file}, {test}: {'; '.join(findings)}")
