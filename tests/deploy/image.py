"""Builds the Dockerfile and runs its containers, with Podman and runc behind the command `docker`.

No registry is reachable, so the base images are imported from ./base-images. The build uses this machine's Go with its
caches. The engine has its own files below TMPDIR, and its networks are in the namespace of ./run.
"""

import contextlib
import functools
import json
import os
import shutil
import subprocess
import tempfile
import threading
import unittest
from collections.abc import Iterator
from pathlib import Path

from tests.deploy.machine import run
from tests.lib import REPOSITORY, manual
from tests.lib.checks import wait

PAGE = "deploy/containers.md"
# A nested machine may have lower limits than Podman asks for by default, and no systemd.
ENGINE = """
[containers]
default_ulimits = ["nofile=16384:16384", "nproc=4096:4096"]
log_driver = "k8s-file"
http_proxy = false
[network]
network_backend = "netavark"
network_config_dir = "{0}/networks"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
tmp_dir = "{0}/tmp"
"""
STORAGE = '[storage]\ndriver = "overlay"\ngraphroot = "{0}/images"\nrunroot = "{0}/run"\n'
DOCKER = """#!/bin/sh
command=$1
shift
case $command in
compose) exec docker-compose "$@" ;;
build) exec podman build --pull=never --network=host --ulimit nofile=16384:16384 --ulimit nproc=4096:4096 {} "$@" ;;
*) exec podman "$command" "$@" ;;
esac
"""


def docker(*arguments: str | Path) -> str:
    """Returns the output of a command of the engine."""
    return run("docker", *arguments, env=_environment())


def shell(script: str, folder: Path = REPOSITORY) -> str:
    """Runs commands of the manual."""
    return run("bash", "-eo", "pipefail", "-c", script, cwd=folder, env=_environment(), timeout=1200)


@functools.cache
def _environment() -> dict[str, str]:
    folder = Path(tempfile.mkdtemp())
    go = run("go", "env", "GOROOT", "GOMODCACHE", "GOCACHE").split()
    mounts = [f"-v {source}:{target}" for source, target in zip(go, ["/usr/local/go", "/go", "/cache"], strict=True)]
    (folder / "containers.conf").write_text(ENGINE.format(folder))
    (folder / "storage.conf").write_text(STORAGE.format(folder))
    (folder / "docker").write_text(DOCKER.format(" ".join(mounts)))
    (folder / "docker").chmod(0o755)
    return {
        **os.environ, "PATH": f"{folder}:{os.environ['PATH']}:/usr/sbin", "DOCKER_HOST": f"unix://{folder}/api",
        "CONTAINERS_CONF": f"{folder}/containers.conf", "CONTAINERS_STORAGE_CONF": f"{folder}/storage.conf",
        "DISABLE_HC_SYSTEMD": "true",
    }


@functools.cache
def _obstacle() -> str:
    """Imports the base images, and returns why this machine cannot run a container, if so."""
    for program in "podman", "runc", "iptables":
        if not shutil.which(program, path=_environment()["PATH"]):
            return f"{program} is missing; `.ci/install search` installs it"
    try:
        roots = run(Path(__file__).with_name("base-images")).strip()
    except AssertionError:
        return "the base images are missing; `.ci/install search` makes them"
    go = {"PATH": "/usr/local/go/bin:/usr/sbin:/usr/bin", "GOMODCACHE": "/go", "GOCACHE": "/cache", "GOPROXY": "off",
          "GOFLAGS": os.environ.get("GOFLAGS", "")}
    try:
        for name, variables in ("debian:bookworm-slim", {"PATH": "/usr/sbin:/usr/bin"}), ("golang:1.26", go):
            changes = [f"--change=ENV {variable}={value}" for variable, value in variables.items() if value]
            docker("import", *changes, f"{roots}/{name.split(':')[0]}.tar", f"docker.io/library/{name}")
        docker("run", "--rm", "-p", "127.0.0.1:9876:9876", "debian:bookworm-slim", "true")
    except AssertionError as error:
        return f"Podman cannot run a container with a published port here: {error}"
    return ""


@functools.cache
def build() -> None:
    """Builds the image `castor` as the manual says, or skips the test."""
    if obstacle := _obstacle():
        raise unittest.SkipTest(obstacle)
    shell(manual.blocks(PAGE, "The image")[0])


def clear() -> None:
    """Removes all containers, volumes and networks of this engine."""
    docker("rm", "--all", "--force", "--time=0")
    docker("volume", "prune", "--force")
    docker("network", "prune", "--force")


@contextlib.contextmanager
def compose_api() -> Iterator[None]:
    """Serves Docker's API, and runs the health checks, for which Podman would need systemd's timers."""
    ended, env = threading.Event(), _environment()

    def check_health() -> None:
        while not ended.wait(2):
            for name in docker("ps", "--quiet", "--filter=health=starting", "--filter=health=unhealthy").split():
                subprocess.run(["podman", "healthcheck", "run", name], env=env, capture_output=True, check=False)

    checker = threading.Thread(target=check_health)
    with subprocess.Popen(["podman", "system", "service", "--time=0", env["DOCKER_HOST"]], env=env) as service:
        checker.start()
        try:
            wait("Podman's API", Path(env["DOCKER_HOST"].removeprefix("unix://")).exists)
            yield
        finally:
            ended.set()
            checker.join()
            service.terminate()


class Container:
    """A container that exists."""

    def __init__(self, name: str) -> None:
        self.name = name

    @classmethod
    def start(cls, name: str, *arguments: str | Path) -> "Container":
        """Takes the arguments of `docker run`."""
        docker("run", "--detach", "--name", name, *arguments)
        return cls(name)

    @property
    def address(self) -> str:
        (network,) = json.loads(docker("inspect", self.name))[0]["NetworkSettings"]["Networks"].values()
        return str(network["IPAddress"])

    def sh(self, script: str) -> str:
        """Runs a script with the container's user, folder and environment."""
        return docker("exec", self.name, "bash", "-eo", "pipefail", "-c", script)

    def log(self) -> str:
        return docker("logs", self.name)

    def stop(self) -> int:
        """Stops the container with Docker's default patience, and returns its exit code."""
        docker("stop", "--time=10", self.name)
        return int(docker("wait", self.name))
