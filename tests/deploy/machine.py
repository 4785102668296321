"""Machines and containers made of Linux namespaces, on a bridge that ./run has created."""

import itertools
import os
import shlex
import signal
import subprocess
import tempfile
from pathlib import Path

if "CASTOR_DEPLOY_TEST" not in os.environ:
    raise SystemExit("start these tests with tests/deploy/run, which isolates them")

_numbers = itertools.count(2)
# Each machine changes its own copy of these folders.
OVERLAID = ("etc", "usr", "var", "home")


def run(*command: str | Path, cwd: Path | None = None, env: dict[str, str] | None = None, timeout: int = 600) -> str:
    """Returns a command's output, or fails with it. Background processes may outlive the command."""
    with tempfile.TemporaryFile("w+", errors="replace") as output:
        try:
            subprocess.run(
                command, cwd=cwd, env=env, stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                timeout=timeout, check=True,
            )
        except subprocess.SubprocessError as error:
            output.seek(0)
            raise AssertionError(f"{error}\n{output.read()[-4000:]}") from None
        output.seek(0)
        return output.read()


class Machine:
    """Has its own address, processes and system folders, which start as those of an image."""

    def __init__(self, image: "Machine | None" = None) -> None:
        number = next(_numbers)
        self.address = f"10.77.0.{number}"
        self.link = f"veth{number}"  # Its port on the bridge.
        self.folder = Path(tempfile.mkdtemp())
        self.env: dict[str, str] = dict(image.env) if image else {"PATH": "/usr/sbin:/usr/bin", "HOME": "/home"}
        self.user: str = image.user if image else "0"
        self.workdir: str = image.workdir if image else "/home"
        self._started: list[subprocess.Popen[bytes]] = []
        self._holder = subprocess.Popen(
            "unshare --net --mount --pid --fork --kill-child --mount-proc sh -c".split() + ["echo; cat; exit"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE,
        )
        assert self._holder.stdout and self._holder.stdout.readline()
        self.enter = ["nsenter", "--net", "--mount", "--pid", "--target", str(_child(self._holder.pid))]
        run(*f"ip link add {self.link} up master bridge0 type veth peer name eth0 netns {self._holder.pid}".split())
        self.as_root(f"""
            ip link set lo up
            ip address add {self.address}/24 dev eth0
            ip link set eth0 up
            ip route add default via 10.77.0.1
            mount -t tmpfs tmpfs /run
        """)
        for name in OVERLAID:
            upper, work = self.folder / name, self.folder / f"{name}.work"
            lower = f"{image.folder / name}:/{name}" if image else f"/{name}"
            options = f"lowerdir={lower},upperdir={upper},workdir={work}"
            self.as_root(f"mkdir {upper} {work}; mount -t overlay overlay -o {options} /{name}")

    def as_root(self, script: str) -> str:
        """Runs a script that prepares the machine."""
        return run(*self.enter, "sh", "-ec", script)

    def write(self, path: str, text: str) -> None:
        """Creates a file that belongs to root."""
        self.as_root(f"mkdir -p {Path(path).parent}; printf %s {shlex.quote(text)} >{path}")

    def copy(self, source: Path, target: str) -> None:
        """Copies a file or a folder to the machine."""
        staged = Path(tempfile.mkdtemp()) / source.name
        run("cp", "-a", source, staged)
        self.as_root(f"mkdir -p {Path(target).parent}; mv {staged} {target}")

    def sh(self, script: str) -> str:
        """Runs a script with the machine's user, folder and environment."""
        return run(*self.enter, *self._as_user(), "bash", "-eo", "pipefail", "-c", script, timeout=90)

    def start(self, command: list[str]) -> None:
        """Runs a command as process 1, as a container does."""
        with open(self.folder / "log", "ab") as log:
            prefix = [*self.enter, "unshare", "--pid", "--fork", "--mount-proc", *self._as_user()]
            self._started.append(subprocess.Popen([*prefix, *command], stdout=log, stderr=log))

    def stop(self, how: signal.Signals) -> int:
        """Signals the command that was started last, and returns its exit code."""
        process = self._started.pop()
        os.kill(_child(_child(process.pid)), how)
        return process.wait(60)

    def log(self) -> str:
        """Returns the output of the started commands."""
        path = self.folder / "log"
        return path.read_text() if path.exists() else ""

    def close(self) -> None:
        """Ends every process of the machine."""
        if self._holder.returncode is None:
            self._holder.communicate(timeout=60)
        for process in self._started:
            process.wait()

    def _as_user(self) -> list[str]:
        variables = [f"{name}={value}" for name, value in self.env.items()]
        switch = ["setpriv", "--reuid", self.user, "--regid", self.user, "--clear-groups", "--no-new-privs"]
        return [*switch, "env", "-i", "-C", self.workdir, *variables]


def _child(pid: int) -> int:
    return int(run("pgrep", "--oldest", "--parent", str(pid)))
