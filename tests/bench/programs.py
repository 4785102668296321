"""Finds, installs or builds the programs that Castor is compared with. They are kept in $CASTOR_TOOLS."""

import functools
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from tests.bench.model import JAVA, JETSTREAM, KAFKA, LOOP, PRODUCTS, RABBITMQ, RELEASE, VERSIONS
from tests.lib import REPOSITORY, builds

TOOLS = Path(os.environ.get("CASTOR_TOOLS") or Path.home() / ".cache" / "castor-tools").absolute()


class MissingError(Exception):
    """A program is not installed and could not be installed."""


def prepare(impl: str) -> None:
    """Installs the programs of an implementation, so that no installation runs during a measurement."""
    if impl in (JAVA, KAFKA):
        for program in "java", "mvn":
            if not shutil.which(program):
                raise MissingError(f"{PRODUCTS[impl]} needs a JDK and Maven: {program} is not on PATH")
    if impl == KAFKA:
        kafka()
    elif impl == LOOP:
        bare_loop()
    elif impl == RELEASE:
        release()
    elif impl == RABBITMQ:
        rabbitmq()
        peerload()
    elif impl == JETSTREAM:
        nats_server()
        peerload()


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


def rabbitmq() -> Path:
    """Returns the conda environment with RabbitMQ and Erlang."""
    version = VERSIONS[RABBITMQ]
    prefix = TOOLS / f"rabbitmq-server-{version}"
    if not (prefix / "bin" / "rabbitmq-server").exists():
        _run(f"install conda-forge's rabbitmq-server={version} into {prefix}",
             "micromamba", "create", "-q", "-y", "-p", prefix, "-c", "conda-forge", f"rabbitmq-server={version}")
    return prefix


def nats_server() -> Path:
    """Returns the NATS server's binary."""
    version = VERSIONS[JETSTREAM]
    binary = TOOLS / f"nats-server-{version}" / "nats-server"
    if not binary.exists():
        _run(f"install NATS {version} as {binary}",
             "go", "install", f"github.com/nats-io/nats-server/v2@v{version}", GOBIN=str(binary.parent))
    return binary


def kafka() -> str:
    """Returns the class path of Kafka's server and client, which Maven fetches into $CASTOR_CACHE."""
    try:
        return builds.jars(f"org.apache.kafka:kafka_2.13:{VERSIONS[KAFKA]}")
    except (OSError, RuntimeError) as error:
        raise MissingError(f"cannot fetch Kafka: {error}") from None


def peerload() -> Path:
    """Builds the load generator for RabbitMQ and JetStream, and returns its binary."""
    return _build("tests/bench/peerload")


def bare_loop() -> Path:
    """Builds the bare loop and returns its binary."""
    return _build("tests/bench/bareloop")


def shapes() -> Path:
    """Builds the load program that acts as applications do, and returns its binary."""
    return _build("tests/bench/shapes")


def crowd() -> Path:
    """Builds the program that connects many idle consumers, and returns its binary."""
    return _build("tests/bench/crowd")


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
