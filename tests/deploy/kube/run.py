#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../../.." && pwd)" exec /usr/bin/python3 "$0" "$@"'
"""Runs the Helm chart on the real nodes of ./nodes, by the manual and under load.

Needs bin/castor, the git history, Java 17, Maven and `.ci/install nodes`. Where the nodes cannot run, it says why and
exits with 77. A pod runs the Python client with Debian's interpreter, which therefore also runs this.
"""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.deploy.kube import load, recommended, released
from tests.deploy.kube.release import NODES, Release
from tests.deploy.kube.story import Scenario
from tests.lib import builds
from tests.lib.processes import execute, output
from tests.lib.suites import Suite, exit_on_sigterm

SKIPPED = 77
STORIES = {"recommended": recommended.SCENARIOS, "released": released.SCENARIOS}
SCENARIOS = {scenario.__name__: scenario for story in STORIES.values() for scenario in story}


def parse_arguments() -> argparse.Namespace:
    listing = "\n".join(f"{name}:" + "".join(f"\n  {s.__name__}: {s.__doc__}" for s in story)
                        for name, story in STORIES.items())
    parser = argparse.ArgumentParser(description=__doc__, epilog=listing,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", default=list(STORIES),
                        help="a story, or a scenario, which may need earlier ones; by default, all")
    parser.add_argument("--nodes", type=Path, help="use the running nodes of this folder as they are, and leave them")
    parser.add_argument("--keep", action="store_true", help="keep the logs of a successful run too")
    parser.add_argument("--visiting", type=Path, help=argparse.SUPPRESS)  # The logs, in the nodes' network.
    options = parser.parse_args()
    if unknown := set(options.names) - {*STORIES, *SCENARIOS}:
        parser.error(f"unknown names: {', '.join(sorted(unknown))}")
    return options


def play(directory: Path, names: list[str]) -> bool:
    """Runs scenarios until one is cut short."""
    release, whole = Release(directory), []

    def run(scenario: Scenario) -> None:
        try:
            scenario(release)
        except load.RequestsFailed:
            whole.append(scenario.__name__)
            raise

    with Suite(directory, "castor", "") as suite:
        for name in names:
            if not suite.case(name, run, SCENARIOS[name]):
                release.attempt("kubectl get pods -o wide; kubectl events; "
                                "kubectl logs -l app.kubernetes.io/name=castor --prefix --tail 500 --ignore-errors")
                if name not in whole:
                    break
        return all(suite.results)


def visit(nodes: Path, directory: Path, names: list[str]) -> bool:
    """Runs play in the network of running nodes."""
    for build in load.remoting_command, load.grpc_command:  # Downloads are impossible there.
        build(directory)
    shutil.copytree(builds.python_package(builds.PYTHON_CLIENT), nodes / "files/python", dirs_exist_ok=True)
    output("chmod", "-R", "a+rX", nodes / "files/python")
    env = {key: value for key, value in os.environ.items() if not key.lower().endswith("_proxy")}
    with subprocess.Popen([NODES, "visit", sys.executable, __file__, "--visiting", directory, *names],
                          env={**env, "NODES": str(nodes)}) as test:
        try:
            return test.wait() == 0
        finally:
            test.terminate()


def on_new_nodes(directory: Path, names: list[str]) -> bool:
    env = {"NODES": str(directory / "nodes")}
    try:
        output(NODES, "up", env=env, seconds=None)
        return visit(directory / "nodes", directory, names)
    finally:
        output(NODES, "down", env=env, seconds=None)


def main() -> int:
    options = parse_arguments()
    exit_on_sigterm()
    if options.visiting:
        return 0 if play(options.visiting, options.names) else 1
    if (obstacle := execute(NODES, "check")).returncode:
        print(f"skipped: {obstacle.stderr.strip()}")
        return SKIPPED
    os.umask(0o022)  # The site's user reads the files.
    directory = Path(tempfile.mkdtemp(prefix="castor-kube-", dir="/tmp"))
    directory.chmod(0o755)
    print(f"logs are in {directory}", flush=True)
    passed = True
    for story, scenarios in STORIES.items():
        names = [s.__name__ for s in scenarios if {story, s.__name__} & set(options.names)]
        if names and options.nodes:
            passed &= visit(options.nodes.absolute(), directory, names)
        elif names:
            passed &= on_new_nodes(directory, list(dict.fromkeys([scenarios[0].__name__, *names])))
    if passed and not options.keep:
        shutil.rmtree(directory)
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
