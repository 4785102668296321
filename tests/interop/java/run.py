"""The Java suite: src/ against the official client 5.5.0. The contract with its caller is in ../run."""
import os
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

from tests.lib import builds, clusters
from tests.lib.clusters import Cluster
from tests.lib.processes import Process
from tests.lib.suites import Suite, main


def command(home: Path, name: str) -> list[str]:
    """Returns the command that runs a class of src/."""
    return builds.java(home, f"castor.interop.{name}", *Path(__file__).parent.glob("src/**/*.java"), heap="768m")


def java_results(cluster: Cluster, only: str, env: Mapping[str, str] = {},
                 restart: Callable[[], None] | None = None) -> Iterator[str]:
    """Yields the lines that the cases print. With HA_CONTROL they are the cases of the suite in ../ha.

    A case that prints `@RESTART broker` has the broker killed and started, and then reads `ok` or what went wrong.
    """
    home, flags = cluster.directory / "java", ["--ha"] * ("HA_CONTROL" in env)
    program = Process(home, *command(home, "Main"), cluster.namesrv.address, *flags, "--only", only,
                      env={**os.environ, "IMPL": cluster.impl, **env})
    with program.launch(piped=True):
        failed = False
        for line in program.process.stdout or ():
            failed |= line.startswith("FAIL ")
            if line.startswith("@RESTART "):
                try:
                    (restart or cluster.restart)()
                    answer = "ok"
                except RuntimeError as error:
                    answer = repr(error)
                print(answer, file=program.process.stdin, flush=True)
            elif not line.endswith(" failed\n") or line.startswith("FAIL "):  # The suite prints its own sum.
                yield line
        if program.process.wait() != 0 and not failed:
            yield f"FAIL java: ended with {program.process.returncode}: {program.log()[-1000:]!r}"


def run(suite: Suite) -> None:
    with clusters.single(suite.directory, suite.impl).start() as cluster:
        for line in java_results(cluster, suite.only):
            suite.record(line)


if __name__ == "__main__":
    main(run)
