"""Runs the folder examples as docs/develop/testing.md says. The contract with the caller is in ../run.

The examples start Castor themselves, so --peer runs nothing.
"""
import os
import shutil
import sys
from pathlib import Path

from tests.lib import BIN, REPOSITORY, builds
from tests.lib.checks import check, expect
from tests.lib.processes import output
from tests.lib.suites import Suite, main

EXAMPLES = REPOSITORY / "examples"


def environment(directory: Path) -> dict[str, str]:
    """Returns the variables with which an example finds castor, whose files then lie in the directory."""
    (directory / "tmp").mkdir(parents=True)
    return {"PATH": f"{BIN}:{os.environ['PATH']}", "TMPDIR": str(directory / "tmp")}


def check_clean(directory: Path) -> None:
    expect(list(directory.glob("tmp/castor-dev-*")), [], "the folders that castor has left")


def go(directory: Path, _: str) -> None:
    text = output("go", "test", "-count=1", "-v", cwd=EXAMPLES / "go", env=environment(directory), seconds=None)
    check("--- PASS" in text, text)


def junit(directory: Path, _: str) -> None:
    shutil.copytree(EXAMPLES / "junit", directory)
    options = " ".join([*builds.QUICK_JVM, f"-Duser.home={directory}"])  # The client logs under its home.
    builds.maven(directory, "test", "-DfailIfNoTests", f"-DargLine={options}", env=environment(directory))
    check_clean(directory)


def pytest(directory: Path, _: str) -> None:
    shutil.copytree(EXAMPLES / "pytest", directory)
    packages = [str(builds.python_package(line)) for line in (directory / "requirements.txt").read_text().split()]
    env = environment(directory) | {"PYTHONPATH": ":".join(packages), "HOME": str(directory)}
    output(sys.executable, "-m", "pytest", cwd=directory, env=env, seconds=300)
    check_clean(directory)


def run(suite: Suite) -> None:
    if suite.castor:
        suite.each([go, junit, pytest])


if __name__ == "__main__":
    main(run)
