"""Commands that run to their end, and processes that stay."""

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Self

from tests.lib import CASTOR
from tests.lib.checks import Failed, check, wait

# A Castor server logs this with each panic that rocketmq_go_panics_total counts.
SURVIVED_PANIC = "request handler panicked"


def execute(*command: object, env: Mapping[str, str] = {}, cwd: Path | None = None,
            seconds: float | None = 120) -> subprocess.CompletedProcess[str]:
    """Runs a command with further variables."""
    return subprocess.run(list(map(str, command)), env={**os.environ, **env}, cwd=cwd, stdin=subprocess.DEVNULL,
                          text=True, capture_output=True, timeout=seconds)


def output(*command: object, env: Mapping[str, str] = {}, cwd: Path | None = None, seconds: float | None = 120) -> str:
    """Returns the standard output of a command that must succeed."""
    done = execute(*command, env=env, cwd=cwd, seconds=seconds)
    check(done.returncode == 0, f"{done.args} ended with {done.returncode}: {done.stdout}{done.stderr}")
    return done.stdout


def processor_seconds(pid: int) -> float:
    """Returns the time that a process has spent in user mode and in the kernel. It is read from the process's clock."""
    return time.clock_gettime(~pid << 3 | 2)  # This is the number that clock_getcpuclockid(3) computes.


def castor(*arguments: object) -> str:
    """Returns the standard output of a Castor command that must succeed."""
    return output(CASTOR, *arguments)


def castor_fails(*arguments: object) -> str:
    """Returns all output of a Castor command that must fail."""
    done = execute(CASTOR, *arguments)
    check(done.returncode != 0, f"{arguments} succeeded: {done.stdout}{done.stderr}")
    return done.stdout + done.stderr


class Process:
    """A program that can be started again. Its folder is its home, and has its output in the file `out`."""

    def __init__(self, directory: Path, *command: object, env: Mapping[str, str] = os.environ) -> None:
        self.directory, self.name = directory.absolute(), directory.name
        self.command, self.env = command, dict(env)
        self.running = False  # It was launched, and end was not called. It may have died since.

    def launch(self, piped: bool = False) -> Self:
        self.directory.mkdir(parents=True, exist_ok=True)
        with (self.directory / "out").open("a") as out:
            # Linux shares processors between sessions, so a busy JVM cannot starve the servers.
            self.process = subprocess.Popen(
                list(map(str, self.arguments())), cwd=self.directory, env=self.env | {"HOME": str(self.directory)},
                stdin=subprocess.PIPE if piped else subprocess.DEVNULL, stdout=subprocess.PIPE if piped else out,
                stderr=out, text=True, errors="replace", start_new_session=True)
        self.running = True
        return self

    def arguments(self) -> Sequence[object]:
        return self.command

    def wait(self, what: str, condition: Callable[[], object], seconds: float = 90, pause: float = 0.05) -> None:
        """Waits for a condition, and fails at once if the process ends."""
        def holds() -> object:
            if (code := self.process.poll()) is not None:
                raise Failed(f"{self.name} ended with {code}: {self.log()[-2000:]}")
            return condition()

        wait(f"{what} of {self.name}", holds, seconds, pause)

    def log(self) -> str:
        return (self.directory / "out").read_text(errors="replace")

    def set_nice(self, nice: int) -> None:
        """Sets the weight of the process and its children against other sessions, from 0 for a full one to 19."""
        Path(f"/proc/{self.process.pid}/autogroup").write_text(str(nice))

    def send_signal(self, how: int) -> None:
        """Signals the process but not its children, such as a port keeper."""
        self.process.send_signal(how)

    def end(self, how: int = signal.SIGKILL, seconds: float = 60) -> int:
        """Signals the process, kills it if it outlasts the time, and returns its exit code."""
        self.send_signal(how)
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(seconds)
        self.process.kill()
        self.running = False
        return self.process.wait()

    def terminate(self, seconds: float = 60) -> None:
        """Stops the process with SIGTERM and expects a clean exit."""
        if code := self.end(signal.SIGTERM, seconds):
            raise Failed(f"{self.name} ended with {code} after SIGTERM: {self.log()[-2000:]}")

    def close(self) -> None:
        """Kills the process and its children."""
        if self.running and self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.end()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        """Also fails if the process has survived a panic, which its clients may not have noticed."""
        self.close()
        log = self.log() if (self.directory / "out").exists() else ""
        check(SURVIVED_PANIC not in log, f"{self.name} has panicked: {log.partition(SURVIVED_PANIC)[2][:2000]}")
