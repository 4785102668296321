"""Carries out the Dockerfile without a container engine. This machine stands in for both base images."""

import functools
import json
import os
import shlex
import tempfile
from pathlib import Path
from string import Template

from tests.deploy.machine import Machine, run
from tests.deploy.support import REPOSITORY


@functools.cache
def build() -> tuple[Machine, list[str]]:
    """Returns the image and its entry point."""
    stages: list[list[tuple[str, str]]] = []
    for line in (REPOSITORY / "Dockerfile").read_text().replace("\\\n", "").splitlines():
        instruction, _, argument = line.partition(" ")
        if instruction == "FROM":
            stages.append([])
        elif instruction not in ("", "#"):
            stages[-1].append((instruction, argument))
    first, second = stages
    return _assemble(second, _compile(first))


def _compile(stage: list[tuple[str, str]]) -> Path:
    source = Path(tempfile.mkdtemp())
    patterns = (REPOSITORY / ".dockerignore").read_text().splitlines()
    ignored = [f"--exclude=./{pattern}" for pattern in patterns if not pattern.startswith("#")]
    run("sh", "-c", f"tar -c {shlex.join(ignored)} . | tar -x -C {source}", cwd=REPOSITORY)
    for instruction, argument in stage:
        if instruction == "RUN":
            run("sh", "-c", argument, cwd=source, env={**os.environ, "TARGETARCH": "amd64"})
    return source


def _assemble(stage: list[tuple[str, str]], source: Path) -> tuple[Machine, list[str]]:
    image, entrypoint = Machine(), []
    for instruction, raw in stage:
        argument = Template(raw).safe_substitute(image.env)
        match instruction:
            case "ENV":
                name, value = argument.split("=", 1)
                image.env[name] = value
            case "COPY":
                *options, origin, target = argument.split()
                image.copy(Path(origin.replace("/src/", f"{source}/")), target)
                for option in options:
                    if option.startswith("--chown="):
                        image.as_root(f"chown -R {option.removeprefix('--chown=')} {target}")
            case "WORKDIR":
                image.workdir = argument
            case "RUN":
                image.sh(raw)
            case "USER":
                image.user = argument.split(":")[0]
                image.env["HOME"] = image.as_root(f"getent passwd {image.user}").split(":")[5]
            case "ENTRYPOINT":
                entrypoint = json.loads(argument)
            case _:
                assert instruction == "EXPOSE", f"{instruction} is not implemented"
    image.close()
    return image, entrypoint
