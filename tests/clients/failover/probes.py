"""The probe processes: Probe.java and ../interop/goclient/probe. One of each serves a whole run.

A probe reads lines `TOPIC COMMAND`:

    start NAMESRV PERIOD_MS   start three consumers, then three producers
          [USER PASSWORD]     which sign their requests and use TLS; only in Java
    period PERIOD_MS          change the time between two sends of a producer
    stop                      stop the producers and start the backlog consumer
    close                     shut down all clients of the topic

It prints lines `TOPIC TIME_MS EVENT`, in which a BODY is `PRODUCER:KEY:NUMBER`:

    sent BODY | acked BODY | failed BODY REASON | received BODY CONSUMER QUEUE | done COMMAND
"""

import contextlib
import subprocess
import threading
from collections.abc import Callable
from pathlib import Path

from tests.clients.failover.history import History
from tests.lib.checks import wait


class Probe:
    """A running probe. Its events are also written to NAME.events in the directory."""

    def __init__(self, name: str, command: list[str], directory: Path) -> None:
        self.name = name
        self.sessions: dict[str, Session] = {}
        self.log = directory / f"{name}.log"
        with self.log.open("wb") as log:
            # Linux shares processors between sessions. In that of the test, a JVM's threads would starve the test.
            self.process = subprocess.Popen(command, text=True, bufsize=1, stdin=subprocess.PIPE,
                                            stdout=subprocess.PIPE, stderr=log, start_new_session=True)
        threading.Thread(target=self._read, args=[directory / f"{name}.events"], daemon=True).start()

    def _read(self, path: Path) -> None:
        assert self.process.stdout
        with path.open("w") as events:
            for line in self.process.stdout:
                events.write(line)
                topic, *words = line.rstrip().split(" ", 4)
                if session := self.sessions.get(topic):
                    session.record(int(words[0]) / 1000, *words[1:])

    def close(self) -> None:
        """Ends the process."""
        self.process.kill()
        self.process.wait()


class Session:
    """New clients of one probe, on a topic of their own."""

    def __init__(self, probe: Probe, topic: str) -> None:
        self.probe, self.topic = probe, topic
        self._lock = threading.Lock()
        self._history = History()
        self._done: set[str] = set()
        probe.sessions[topic] = self

    def record(self, at: float, event: str, *words: str) -> None:
        """Adds an event."""
        with self._lock:
            if event == "done":
                self._done.add(words[0])
            else:
                self._history.record(at, event, *words)

    def command(self, name: str, arguments: str = "") -> None:
        """Runs a command in the probe and waits for its end."""
        process = self.probe.process
        assert process.stdin
        self._done.discard(name)
        with contextlib.suppress(BrokenPipeError):
            process.stdin.write(f"{self.topic} {name} {arguments}\n")
        wait(f"{name} of {self.topic}", lambda: name in self._done or process.poll() is not None)
        if name not in self._done:
            raise RuntimeError(f"the {self.probe.name} probe has exited; see {self.probe.log}")

    def holds(self, condition: Callable[[History], bool]) -> bool:
        """Evaluates a condition on the events so far."""
        with self._lock:
            return condition(self._history)

    def finish(self) -> History:
        """Stops recording and returns the events."""
        del self.probe.sessions[self.topic]
        with self._lock:
            return self._history
