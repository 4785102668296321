"""Programs with official clients, behind one line protocol.

A program reads commands, each a line of words with tabs between them. Of its output, these lines count:

    @ done RESULT     the command succeeded
    @ failed REASON   the command failed
    @ GROUP BODY      at any time: a consumer of the group has received a message

clients/castor/Protocol.java and tests/clients/interop/goclient/driver implement the program's side.
"""

import collections
import contextlib
import os
import queue
import threading
import time
from collections.abc import Mapping
from pathlib import Path

from tests.lib.checks import Failed, check
from tests.lib.processes import Process


class Driver(Process):
    """A running program, which is named after its folder."""

    def __init__(self, home: Path, *command: object, env: Mapping[str, str] = {}, seconds: float = 120) -> None:
        direct = {key: value for key, value in os.environ.items() if not key.lower().endswith("_proxy")}
        super().__init__(home, *command, env={**direct, **env})
        self.seconds = seconds
        self.bodies: dict[str, list[str]] = collections.defaultdict(list)
        self.times: dict[str, list[float]] = collections.defaultdict(list)
        self._answers: queue.Queue[tuple[bool, str] | None] = queue.Queue()  # None: the program has ended.
        self._lock = threading.Lock()
        self.launch(piped=True)
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        with (self.directory / "out").open("a", buffering=1) as out:
            for line in self.process.stdout or ():
                match line.rstrip("\n").split(" ", 2):
                    case ["@", "done" | "failed" as outcome, text]:
                        self._answers.put((outcome == "done", text.strip()))
                    case ["@", group, body]:
                        self.times[group].append(time.monotonic())
                        self.bodies[group].append(body)
                    case [""]:  # Java begins each report with a line end.
                        pass
                    case _:
                        out.write(line)
        self._answers.put(None)

    def attempt(self, *words: object) -> tuple[bool, str]:
        """Returns whether a command succeeded, and its result or reason."""
        with self._lock:
            with contextlib.suppress(queue.Empty, BrokenPipeError):
                print(*words, sep="\t", file=self.process.stdin, flush=True)
                if answer := self._answers.get(timeout=self.seconds):
                    return answer
            self.close()  # A late answer would be taken for that of the next command.
        raise Failed(f"{self.name} ended or took {self.seconds} s in {words}: {self.log()[-1000:]}")

    def __call__(self, *words: object) -> str:
        """Returns the result of a command that must succeed."""
        succeeded, text = self.attempt(*words)
        check(succeeded, f"{self.name}: {words}: {text}")
        return text

    def refused(self, reason: str, *words: object) -> None:
        """Runs a command that must fail, with the reason among its words."""
        succeeded, text = self.attempt(*words)
        check(not succeeded and reason in text, f"{self.name}: {words}: got {text!r}, want the error {reason!r}")

    def received(self, group: str, *wanted: str, seconds: float = 60) -> list[str]:
        """Waits for some bodies, and returns all that a group has received."""
        self.wait(f"{str(wanted)[:99]} in {group}", lambda: set(wanted) <= set(self.bodies[group]), seconds)
        return self.bodies[group]

    def deliveries(self, group: str) -> list[tuple[str, int]]:
        """Returns body and store time of each record that a group has reported as BODY@LOG_OFFSET@STORE_TIME_MS."""
        records = [body.split("@") for body in set(self.bodies[group])]
        return sorted((record[0], int(record[2])) for record in records)
