"""Finds or builds the programs that Castor is compared with. They are kept in $CASTOR_TOOLS."""

import functools
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from tests.bench.model import JAVA, LOOP, PRODUCTS, RELEASE, VERSIONS
from tests.lib import REPOSITORY, builds

TOOLS = Path(os.environ.get("CASTOR_TOOLS") or Path.home() / ".cache" / "castor-tools").absolute()


class MissingError(Exception):
    """A program is not installed and could not be installed."""


def prepare(impl: str) -> None:
    """Installs the programs of an implementation, so that no installation runs during a measurement."""
    if impl == JAVA:
        for program in "java", "mvn":
            if not shutil.which(program):
                raise MissingError(f"{PRODUCTS[impl]} needs a JDK and Maven: {program} is not on PATH")
    elif impl == LOOP:
        bare_loop()
    elif impl == RELEASE:
        release()


def release(commit: str = VERSIONS[RELEASE]) -> Path:
    """Returns the folder with a release's binaries, which are built from the git history."""
    folder = TOOLS / f"castor-{commit}"
    if not folder.exists():
        TOOLS.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=TOOLS) as temporary:
            source, purpose = Path(temporary), f"build the release {commit} from the git history"
            _run(purpose, "git", "archive", "-o", source / "source.tar", commit)
            _run(purpose, "tar", "xf", "source.tar", cwd=source)
            _run(purpose, "make", "build", cwd=source, GOFLAGS=f"{os.environ.get('GOFLAGS', '')} -buildvcs=false")
            (source / "bin").rename(folder)
    return folder


def bare_loop() -> Path:
    """Builds the bare loop and returns its binary."""
    return _build("tests/bench/bareloop")


def shapes() -> Path:
    """Builds the load program that acts as applications do, and returns its binary."""
    return _build("tests/bench/shapes")


def crowd() -> Path:
    """Builds the program that connects many idle consumers, and returns its binary."""
    return _build("tests/bench/crowd")


def fleet() -> Path:
    """Builds the program that acts as a company's applications, and returns its binary."""
    return _build("tests/bench/fleet")


def grpc_load() -> Path:
    """Builds the load program for proxies, and returns its binary."""
    return _build("proxy/internal/load")


@functools.cache
def _build(package: str) -> Path:
    try:
        return builds.go(REPOSITORY / package)
    except (OSError, RuntimeError) as error:
        raise MissingError(f"cannot build {package}: {error}") from None


def _run(purpose: str, program: str, *arguments: str | Path, cwd: Path = REPOSITORY, **env: str) -> None:
    if not shutil.which(program):
        raise MissingError(f"cannot {purpose}: {program} is not on PATH")
    done = subprocess.run([program, *arguments], cwd=cwd, env=os.environ | env, text=True, capture_output=True)
    if done.returncode != 0:
        raise MissingError(f"cannot {purpose}: {(done.stderr or done.stdout).strip()}")
