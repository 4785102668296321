"""The measurements themselves, each on a running broker. A result is a dict of figures."""
import json
import os
import pathlib
import re
import subprocess
import time
from collections.abc import Callable

from tests.bench import broker as brokers
from tests.bench import steady
from tests.bench.loop import BareLoop
from tests.bench.model import SLOW_TO_START
from tests.lib import BIN, CASTOR, frames
from tests.lib.processes import execute

SLACK_SECONDS = 180           # beyond a load's own time, before it is given up
FILL_SECONDS = 3600
RECORD_BYTES = 1280           # about what a message of 1 KiB takes in the log
OLD_TOPIC = "old"
WARM_MESSAGES = 400_000
WARM_PULL_FILL = 10_000       # A pull reads its topic again and again.


class Steps:
    """Runs loads against one broker."""

    def __init__(self, broker, timing):
        self.broker = broker
        self.timing = timing
        self.timers = 0
        self.env = dict(os.environ)

    def run(self, name, load):
        """The figures of one load."""
        if load.run:
            return load.run(self)
        if load.bench:
            return self.bench(name, load.bench)
        return getattr(self, load.step)()

    def bench(self, topic, arguments):
        """The figures of one `castor bench`."""
        arguments = arguments.split()
        if arguments[0] in ("pull", "pop"):
            arguments += ["--fill", str(self.timing.fill)]
        if arguments[0] == "pop" and self.broker.impl == "java":  # It can deliver a new group's first batch twice.
            arguments.append("--allow-repeats")
        warm_up = self.warm_peer(" ".join(arguments), lambda number: self._window(topic, number, arguments))
        result = self.castor(self.timing.seconds + self.timing.warmup, *arguments, "-t", topic,
                              "--seconds", str(self.timing.seconds), "--warmup", str(self.timing.warmup))
        if isinstance(self.broker, brokers.Group) and self.broker.impl == "castor":
            self.broker.check_in_sync()
        result["p99_ms"] = result["latency_us"]["p99"] / 1000
        return result | warm_up

    def _window(self, topic: str, number: int, arguments: list[str]) -> float:
        topic = f"{topic}-warm-{number}"
        fill = ["--fill", str(WARM_PULL_FILL)] if arguments[0] == "pull" else []
        seconds = steady.WINDOW_SECONDS
        return float(self.castor(seconds, *arguments, *fill, "-t", topic, "--seconds", str(seconds))["rate"])

    def warm_peer(self, load: str, window: Callable[[int], float]) -> dict:
        """Warms another product up, once for each load and user. Returns figures that belong to the load's result."""
        if self.broker.impl not in SLOW_TO_START:
            return {}
        if not self.timing.steady:
            return {"steady": False}
        key = load, self.env.get("ROCKETMQ_ACCESS_KEY", "")
        if key not in self.broker.warmed:
            self.broker.warmed[key] = steady.warm(window)
        return {"warm_rates": self.broker.warmed[key], "steady": steady.is_steady(self.broker.warmed[key])}

    def warm_up(self):
        """A load that is not measured. Its messages are limited, because a log that grows quickly through memory that
        the machine has not used before would slow a fast broker down."""
        if self.timing.steady and self.broker.impl in SLOW_TO_START:  # Each load has its own warm-up.
            return
        seconds = self.timing.broker_warmup
        self.castor(seconds, "send", "-t", "warm", "--seconds", str(seconds), "--messages", str(WARM_MESSAGES),
                    "--coalesce")

    def signed(self) -> dict:
        """The rate of a normal user with ten rules."""
        self._become_user(10)
        self.warm_up()
        return self.bench("signed", "send --inflight 64")

    def signed_many_rules(self) -> dict:
        """The rate of a normal user with 10,000 rules."""
        self._become_user(10_000)
        return self.bench("signed", "send --inflight 64")

    def _become_user(self, rules: int) -> None:
        mqadmin = BIN / "mqadmin"
        user, resources = f"user{rules}", ["Topic:*", "Group:*", *(f"Topic:t{i}-*" for i in range(rules - 2))]
        lines = [f"createAcl -s User:{user} -a All -d Allow -r {','.join(resources[first:first + 2000])}"
                 for first in range(0, rules, 2000)]
        self.env |= {"ROCKETMQ_ACCESS_KEY": "root", "ROCKETMQ_SECRET_KEY": "benchmark"}
        for line in f"createUser -u {user} -p benchmark", *lines:
            subprocess.run([mqadmin, *line.split(), "-b", self.broker.broker.address], env=self.env, check=True,
                           stdout=subprocess.DEVNULL)
        self.env["ROCKETMQ_ACCESS_KEY"] = user

    def million_timers(self) -> dict:
        """Memory with a million pending timers, and the lateness of 5,000 more a second."""
        memory = self._pending_timers(1_000_000)
        return self.bench("lateness", "lateness --rate 5000") | memory

    def ten_million_timers(self) -> dict:
        """Memory with ten million pending timers."""
        return self._pending_timers(10_000_000)

    def _pending_timers(self, count: int) -> dict:
        self.castor(FILL_SECONDS, "timer", "-t", "pending", "--messages", str(count - self.timers), "--size", "8",
                     "--delay", "24h", "--inflight", "256", "--coalesce", "--seconds", str(FILL_SECONDS))
        self.timers = count
        return self.memory()

    def first_ack(self):
        return {"seconds": self.broker.first_ack}

    def memory(self):
        """The memory of the idle broker. The anonymous part is its own, and not the page cache's."""
        time.sleep(self.timing.idle)
        return {"anonymous_mib": anonymous_mib(self.broker.pid()), "resident_mib": resident_mib(self.broker.pid())}

    def leases(self) -> dict[str, float]:
        """The master's memory with a million unacknowledged messages, and how soon its successor confirms a pop."""
        group = self.broker
        self.castor(FILL_SECONDS, "pop", "-t", "leases", "--ack", "none", "--fill", "1000000", "--size", "64",
                     "--seconds", str(FILL_SECONDS))
        master = group.master()
        mib, began = anonymous_mib(master.process.pid), time.monotonic()
        master.end()
        while time.monotonic() < began + SLACK_SECONDS:
            new = group.elected()
            if new not in (None, master) and new.call(
                    frames.POP, consumerGroup="probe", topic="leases", queueId=-1, maxMsgNums=1,
                    invisibleTime=60_000, pollTime=0, bornTime=0, initMode=0).ok:
                return {"mib": mib, "seconds": time.monotonic() - began}
            time.sleep(0.005)
        raise RuntimeError("no new master serves a pop")

    def fill(self, gib):
        """Sends about so many GiB to OLD_TOPIC and returns the number of messages."""
        messages = int(gib * 2**30 / RECORD_BYTES)
        return self.castor(FILL_SECONDS, "send", "-t", OLD_TOPIC, "--messages", str(messages), "--inflight", "256",
                           "--coalesce", "--seconds", str(FILL_SECONDS))["messages"]

    def castor(self, seconds, *arguments):
        """The result of `castor bench` with these arguments, which is expected to take so many seconds."""
        if isinstance(self.broker, BareLoop):
            return self.broker.bench(*arguments)
        done = execute(CASTOR, "bench", *arguments, "-n", self.broker.namesrv.address, "--pid", self.broker.pid(),
                       "--json", env=self.env, seconds=seconds + SLACK_SECONDS)
        if not done.stdout:
            raise RuntimeError(done.stderr.strip() or f"castor bench ended with {done.returncode}")
        result = json.loads(done.stdout)
        if done.returncode != 0:
            raise RuntimeError(f"castor bench {' '.join(arguments)}: {done.stdout.strip()}")
        return result


def anonymous_mib(pid: int) -> float:
    return _status_mib(pid, "RssAnon")


def resident_mib(pid: int) -> float:
    return _status_mib(pid, "VmRSS")


def _status_mib(pid: int, key: str) -> float:
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return int(re.findall(rf"^{key}:\s+(\d+) kB", status, re.MULTILINE)[0]) / 1024


def disk_speed(folder, size):
    """MB/s at which a new file of size bytes in folder is written and synced, with nobody beside it."""
    os.sync()  # what the load has left
    file, piece = folder / "speed", os.urandom(1 << 20)
    with file.open("wb", buffering=0) as out:
        began = time.monotonic()
        for _ in range(size // len(piece)):
            out.write(piece)
        os.fsync(out.fileno())
        took = time.monotonic() - began
    file.unlink()
    return size / took / 1e6
