#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../../.." && pwd)" exec python3 "$0" "$@"'
"""Varies each field of each request of producers and consumers, and compares with Apache RocketMQ: run.py [PATTERN]

Whatever Apache serves, Castor's master, follower and proxy must serve with the same answer and effect, unless
listed.py says why not. The pattern selects scenes by their names. CASTOR_BIN names a folder with another binary.
A failed run leaves the servers' logs.
"""
import contextlib
import re
import shutil
import sys
import tempfile
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from tests.clients.fields import scenes, tables, variants
from tests.clients.fields.listed import LISTED
from tests.clients.fields.scenes import Scene
from tests.clients.fields.trial import Site, Trial, fresh_token
from tests.clients.fields.variants import SAMPLE, UNSENT, Variant
from tests.lib import builds, clusters, frames
from tests.lib.checks import check, expect
from tests.lib.frames import Fields, Reply
from tests.lib.suites import exit_on_sigterm

# The first reads JSON with fastjson 1, which matches the names of members loosely. It has no lite topics.
RELEASES = "5.3.3", builds.RELEASE
KEYS: Fields = {
    **clusters.TOLERANT, **clusters.FEATURES, "timerWheelEnable": "true", "recallMessageEnable": "true",
    "transactionTimeOut": 3600_000}
APACHE_KEYS: Fields = {
    **clusters.SHORT_SPIN, **clusters.UNSAVED_TIMERS, "brokerFastFailureEnable": "false", "timerPrecisionMs": 200,
    "mappedFileSizeConsumeQueue": 20_000, "enableSingleTopicRegister": "true", "enableLmq": "true",
    "enableMultiDispatch": "true", "transactionOpBatchInterval": 3600_000}
CASTOR_KEYS: Fields = {"controllerHeartBeatTimeoutMills": 30_000, "watchdogTimeoutMillis": 0}
TRIALS_AT_ONCE = 8


class Outcome(NamedTuple):
    code: int
    answer: str
    effect: str


class Result(NamedTuple):
    outcome: Outcome
    remark: str


Results = dict[str, Result]  # By the name of the variant.


def start_apache(stack: contextlib.ExitStack, directory: Path, release: str) -> Site:
    cluster = stack.enter_context(clusters.Cluster(directory / release, "java", {**KEYS, **APACHE_KEYS}))
    for server in cluster.namesrv, cluster.broker:
        server.artifacts = f"namesrv,broker:{release}"
        server.jvm = [*server.jvm, "-Xmx512m"]
    cluster.start()
    return Site(f"Apache {release}", cluster, cluster.broker.port, cluster.broker.port, cluster.namesrv.port, 5)


def start_castor(stack: contextlib.ExitStack, directory: Path) -> list[Site]:
    cluster = clusters.Cluster(directory / "castor", "castor", {**KEYS, **CASTOR_KEYS}, brokers=2, controllers=1)
    stack.enter_context(cluster).start()
    master, names = cluster.master().port, cluster.namesrv.port
    proxy = cluster.add_proxy({}).start().port + 1
    return [Site("the master", cluster, master, master, names, 15),
            Site("a follower", cluster, master, cluster.followers()[0].port, names, 15, is_follower=True),
            Site("a proxy", cluster, master, proxy, proxy, 15)]


def prepare(scene: Scene, site: Site, count: int) -> list[Trial]:
    """Returns trials whose topic and consumer groups exist."""
    topic = site.cluster.create_topic(f"topic{fresh_token()}", 1, "+message.type=LITE" if scene.is_lite else "")
    trials = [Trial(site, topic) for _ in range(count)]
    attributes = {"+lite.bind.topic": topic} if scene.is_lite else {}
    groups = [{"groupName": t.group, "attributes": attributes} for t in trials]
    trials[0].must("UpdateAndCreateSubscriptionGroupList", {"groupConfigList": groups})
    scenes.seed(trials[0], scene.is_lite)
    return trials


def variants_of(scene: Scene, site: Site) -> list[Variant]:
    (trial,) = prepare(scene, site, 1)
    with contextlib.closing(trial):
        sample = scene.sample(trial)
    found = [variant for key, kind in tables.header(scene.request).items()
             for variant in variants.of_field(key, kind, key in sample.fields)]
    if scene.body:
        expect(tables.lacking_members(scene.body, sample.body), [], f"the members that {scene.name} lacks")
        found += variants.of_members("body", sample.body)
    return [*found, *scene.more]


def play(scene: Scene, site: Site, wanted: Sequence[Variant], patience: int) -> Results:
    """Tries some variants, the sample, and what happens without the request."""
    def act(t: Trial, variant: Variant) -> Reply:
        request = scene.sample(t)
        if variant is UNSENT:
            return Reply(frames.NO_ANSWER, "", {})
        is_route = scene.request == "GetRouteInfoByTopic"
        connection = t.connection("names", site.names, site.seconds) if is_route else t.client
        return connection.call(scene.request, request, variant)

    def observe(t: Trial, reply: Reply) -> Result:
        def neutral(seen: object) -> str:
            return repr(seen).replace(t.token, "").replace(t.topic, "topic")

        answer = scene.answer(reply) if reply.ok else None
        return Result(Outcome(reply.code, neutral(answer), neutral(scene.effect and scene.effect(t))), reply.remark)

    wanted = [SAMPLE, *wanted, UNSENT]
    trials = prepare(scene, site, len(wanted))
    with contextlib.ExitStack() as stack, ThreadPoolExecutor(TRIALS_AT_ONCE) as pool:
        for trial in trials:
            stack.callback(trial.close)
        replies = list(pool.map(act, trials, wanted))
        time.sleep(scene.seconds * patience if scene.effect else 0)
        return dict(zip((variant.name for variant in wanted), pool.map(observe, trials, replies), strict=True))


def allowed(variant: Variant, judges: Sequence[Results]) -> set[Outcome]:
    """Returns the outcomes of which Castor must have one. There are none if no release serves the variant."""
    sample, unsent = judges[0][SAMPLE.name].outcome, judges[0][UNSENT.name].outcome
    if variant.spoils and variant.part == "fields":  # An earlier release may only lack the field.
        judges = judges[-1:]
    outcomes = {judge[variant.name].outcome for judge in judges}
    if sample in outcomes:
        return {sample}
    if variant.spoils:
        return set()
    outcomes = {outcome for outcome in outcomes if outcome.code == 0}
    if sample.effect != unsent.effect and sample.answer == repr(None):  # Success without the effect is no service.
        return {outcome for outcome in outcomes if outcome.effect != unsent.effect}
    return outcomes


def compare(scene: Scene, apache: Sequence[Site], castor: Sequence[Site], wanted: Sequence[Variant],
            patience: int) -> dict[str, tuple[Variant, str]]:
    """Returns the differences, each with its variant and its description."""
    with ThreadPoolExecutor() as pool:
        results = list(pool.map(lambda site: play(scene, site, wanted, patience), [*apache, *castor]))
    judges = results[:len(apache)]
    sample, unsent = judges[0][SAMPLE.name], judges[0][UNSENT.name]
    check(sample.outcome.code == 0, f"{apache[0].name} does not serve the sample of {scene.name}: {sample}")
    check(not scene.effect or sample.outcome.effect != unsent.outcome.effect, f"{scene.name} has no effect: {sample}")
    differences = {}
    for site, ours in zip(castor, results[len(apache):], strict=True):
        for variant in SAMPLE, UNSENT, *wanted:
            outcomes = {unsent.outcome} if variant is UNSENT else allowed(variant, judges)
            got = ours[variant.name]
            if outcomes and got.outcome not in outcomes:
                text = f"{tuple(got.outcome)} {got.remark!r}, but Apache has {[tuple(o) for o in outcomes]}"
                differences[f"{scene.name} {variant.name} at {site.name}"] = variant, text
    return differences


def pattern_of(difference: str) -> str | None:
    return next((p for patterns in LISTED.values() for p in patterns if re.fullmatch(p, difference)), None)


def search(scene: Scene, apache: Sequence[Site], castor: Sequence[Site], used: set[str | None]) -> int:
    """Prints the unlisted differences of a scene, and returns their number."""
    apache = apache[-1:] if scene.is_lite else apache
    castor = castor if scene.request in tables.relayed() else castor[:-1]
    began = time.monotonic()
    wanted = variants_of(scene, apache[-1])
    differences = compare(scene, apache, castor, wanted, patience=1)
    used.update(map(pattern_of, differences))
    unlisted = {name: found for name, found in differences.items() if not pattern_of(name)}
    listed = len(differences) - len(unlisted)
    if unlisted:  # An effect can come late on a loaded machine, so a difference must repeat.
        doubtful = {variant.name for variant, _ in unlisted.values()}
        again = compare(scene, apache, castor, [v for v in wanted if v.name in doubtful], patience=2)
        for name in sorted(unlisted.keys() - again.keys()):
            print(f"once {name}: {unlisted[name][1]}")
        unlisted = {name: found for name, found in again.items() if name in unlisted}
    for name, (_, text) in sorted(unlisted.items()):
        print(f"FAIL {name}: {text}")
    print(f"{scene.name}: {len(wanted)} variants at {len(castor)} sites, {listed} listed differences, "
          f"{len(unlisted)} others, {time.monotonic() - began:.0f} s", flush=True)
    return len(unlisted)


def main(pattern: str = "") -> int:
    exit_on_sigterm()
    expect({scene.request for scene in scenes.SCENES} ^ tables.of_clients(), set(scenes.WITHOUT_SCENE),
           "the requests without a scene")
    selected = [scene for scene in scenes.SCENES if re.search(pattern, scene.name)]
    check(selected, f"no scene matches {pattern}")
    directory = Path(tempfile.mkdtemp(prefix="castor-fields-"))
    used: set[str | None] = set()
    with contextlib.ExitStack() as stack:
        apache = [start_apache(stack, directory, release) for release in RELEASES]
        castor = start_castor(stack, directory)
        failures = sum(search(scene, apache, castor, used) for scene in selected)
    if not pattern:
        for unused in (p for patterns in LISTED.values() for p in patterns if p not in used):
            print(f"FAIL listed.py allows a difference that does not exist: {unused}")
            failures += 1
    if failures:
        print(f"The logs are in {directory}.")
    else:
        shutil.rmtree(directory)
    return int(failures > 0)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
