"""The types that describe the benchmark. A scenario starts servers, a load measures them, and a row shows a figure."""

import dataclasses
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from typing import Any

from tests.lib import builds

CASTOR, UNSYNCED, JAVA, RELEASE, LOOP = "castor", "unsynced", "java", "release", "loop"
VERSIONS = {JAVA: builds.RELEASE, UNSYNCED: "", RELEASE: "95bb8e5", LOOP: ""}
PRODUCTS = {JAVA: "Apache", UNSYNCED: "Castor without syncs", RELEASE: "Castor", LOOP: "bare loop"}
SLOW_TO_START = {JAVA}  # These are warmed up until they are steady.
APACHE_FLOOR, NO_FLOOR = 1, 0

ALL_ACK = {"allAckInSyncStateSet": "true", "minInSyncReplicas": 2, "inSyncReplicas": 2}
ACCESS_CONTROL = {
    "authenticationEnabled": "true", "authorizationEnabled": "true",
    "initAuthenticationUser": '{"username":"root","password":"benchmark"}',
    "authenticationMetadataProvider":
        "org.apache.rocketmq.auth.authentication.provider.LocalAuthenticationMetadataProvider",
    "authorizationMetadataProvider":
        "org.apache.rocketmq.auth.authorization.provider.LocalAuthorizationMetadataProvider",
}


@dataclasses.dataclass(frozen=True)
class Scenario:
    """The servers that some loads share. The default is a name server and one broker."""

    conf: dict = dataclasses.field(default_factory=dict)  # Additional broker properties.
    heap: str = "4g"  # The heap of each Apache broker.
    warm: bool = True  # An unmeasured load runs first, so that a JVM compiles its hot paths.
    once: bool = False  # The scenario has one round, unless --rounds is given.
    noisy: bool = False  # The scenario has three times the rounds, unless --rounds is given.
    reuse: bool = False  # A side that is slow to start has all of its rounds on the same servers.
    cloud: bool = False  # Each broker's store is on the model of a cloud disk.
    group: int = 0  # The number of replicas, which run with three controllers.
    classic: bool = False  # Apache's group is a SYNC_MASTER and slaves, without controllers.
    same_files: bool = False  # Castor's group is classic too.
    # start(impl, directory, scenario) replaces the default servers. Its value becomes Steps.broker.
    start: Callable[[str, str, "Scenario"], AbstractContextManager] | None = None


def only_directory(_impl: str, directory: str, _scenario: Scenario) -> nullcontext[str]:
    """A Scenario.start for loads that start their own servers."""
    return nullcontext(directory)


@dataclasses.dataclass(frozen=True)
class Load:
    """One measurement, which yields a dict of figures. Exactly one of bench, step and run is set."""

    scenario: str
    bench: str = ""  # Arguments of `castor bench`.
    step: str = ""  # The name of a method of Steps.
    run: Callable[[Any], dict] | None = None  # A function that takes the Steps.
    quick: bool = True  # The load is part of --quick.
    once: bool = False  # As for a scenario.


@dataclasses.dataclass(frozen=True)
class Row:
    """A figure of Castor, and the same figure of the implementation that it is compared with.

    The floor and the aim are ratios that say how many times better Castor is. If the row is absolute or is compared
    with nothing, they are limits on Castor's own figure. Only a missed floor fails a run.

    The floor of a row that is compared with Apache is always a ratio. It is APACHE_FLOOR unless the row states another,
    or NO_FLOOR. A time, a rate or a share of a profile depends on the machine, so it has no floor of its own.
    """

    name: str
    title: str
    unit: str
    value: Callable[[dict], float]  # Computes the figure from one round's results, by load.
    loads: tuple[str, ...]
    more_is_better: bool
    _: dataclasses.KW_ONLY
    against: str | None = JAVA
    floor: float | None = None
    aim: float | None = None
    absolute: bool = False
    # Computes the highest figure that the noise of its pairs allows. The floor is missed only if that is below it.
    bound: Callable[[dict], float] | None = None

    @property
    def least(self) -> float | None:
        """The floor that applies, if any."""
        if self.against != JAVA:
            return self.floor
        return APACHE_FLOOR if self.floor is None else self.floor or None


def figure(load: str, *path: str) -> Callable[[dict], float]:
    """Returns a Row.value that looks up one figure of one load."""

    def value(results: dict) -> float:
        found = results[load]
        for key in path:
            found = found[key]
        return found

    return value
