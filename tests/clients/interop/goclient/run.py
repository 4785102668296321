"""The Go client suite: the tests of this folder's module. The contract with its caller is in ../run."""
import collections
import json
import os
import re
import subprocess
from collections.abc import Iterator, Mapping

from tests.lib import builds, clusters
from tests.lib.clusters import Cluster
from tests.lib.suites import Suite, main


def go_results(cluster: Cluster, only: str, env: Mapping[str, str] = {}) -> Iterator[str]:
    """Yields a line for each test. With HA_CONTROL they are the tests of the suite in ../ha."""
    which, ha = ["-skip", "^TestHa", "-run", re.escape(only)], "HA_CONTROL" in env
    if ha:
        which = ["-run", "^TestHa" if only in "TestHa" else "^TestHa.*" + re.escape(only)]
    command = ["go", "test", "-json", "-count=1", "-parallel=8", "-timeout=150s", *which, "."]
    env = {**os.environ, **env, "NAMESRV": cluster.namesrv.address, "BROKER_ADDR": cluster.master().address,
           "rocketmq.client.localOffsetStoreDir": str(cluster.directory / "go-offsets")}
    output: dict[str, list[str]] = collections.defaultdict(list)
    running, ran = set(), False
    with subprocess.Popen(command, cwd=builds.GO_CLIENT, env=env, text=True, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        for line in process.stdout or ():
            try:
                event = json.loads(line)
            except ValueError:  # a word of the go command itself
                event = {"Action": "output", "Output": line}
            test, action = event.get("Test", ""), event["Action"]
            if action in ("output", "build-output") and not event["Output"].startswith(("===", "---", "FAIL", "PASS")):
                output[test].append(event["Output"].strip())
            elif action == "run":
                running.add(test)
            elif test and action in ("pass", "fail"):
                running.remove(test)
                ran = True
                yield (f"ok {test} {event['Elapsed'] * 1000:.0f}" if action == "pass" else
                       f"FAIL {test}: {' | '.join(output[test]) or 'no message'}")
    yield from (f"FAIL {test}: did not end" for test in sorted(running))
    if not (ran or running or ha and only):
        yield f"FAIL build: {' | '.join(output[''])}"


def run(suite: Suite) -> None:
    with clusters.single(suite.directory, suite.impl).start() as cluster:
        for line in go_results(cluster, suite.only):
            suite.record(line)


if __name__ == "__main__":
    main(run)
