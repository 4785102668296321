"""The Java suite: src/ against the official client 5.5.1. The contract with its caller is in ../run."""
import os
import re
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

from tests.lib import BIN, REPOSITORY, builds, clusters, manual, recommended
from tests.lib.checks import check
from tests.lib.clusters import Cluster
from tests.lib.processes import Process, output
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
                      env={**os.environ, "IMPL": cluster.impl, **cluster.client_env, **env})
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


def manual_example(cluster: Cluster) -> None:
    """Runs the program of the manual's first page for developers, with the commands that it prints."""
    page, home = "develop/applications.md", cluster.directory / "example"
    (source,) = re.findall(r"```java\n(.*?)```", (REPOSITORY / "docs" / page).read_text(), re.DOTALL)
    home.mkdir()
    (home / "Shop.java").write_text(source)
    script = manual.blocks(page, "Send and consume")[0].replace("127.0.0.1:9876", cluster.namesrv.address)
    env = {"PATH": f"{BIN}:{os.environ['PATH']}", "CLASSPATH": builds.jars(builds.CLIENT),
           "JDK_JAVA_OPTIONS": " ".join([*builds.QUICK_JVM, f"-Duser.home={home}"])}
    printed = output("sh", "-ec", script, cwd=home, env=env)
    check("order-17: hello" in printed, f"the example printed {printed!r}")


def run(suite: Suite) -> None:
    with recommended.or_peer(suite.directory, suite.impl).start() as cluster:
        for line in java_results(cluster, suite.only):
            suite.record(line)
    for case in suite.select([manual_example]):  # That page begins with one open broker.
        with clusters.single(suite.directory / "open", suite.impl).start() as cluster:
            suite.case(case.__name__, case, cluster)


if __name__ == "__main__":
    main(run)
