#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../../.." && pwd)" exec python3 "$0" "$@"'
"""Kill a broker under load, again and again, and check that everything it has acknowledged is still there.

  run [--kills N] [--seed N] [--keep]

A round: messages are sent (load/), the broker is killed with SIGKILL at a random moment, sometimes once more while it
starts or after it was told to stop, and started again; then the load checks what it has seen so far. The first half of
the rounds runs with SYNC_FLUSH, the second with ASYNC_FLUSH, each on one store. After the last round of a half,
everything that was ever acknowledged is compared (load/doc.go says how), the broker stops in order, and `castor doctor`
looks at the store.

Takes the binaries from $CASTOR_BIN or bin/. Prints a line for each round and finally `N passed, N failed`; the exit
code is 1 if a round failed. A failed round leaves its store, which the next rounds do not touch. --seed repeats the
moments of an earlier run.
"""
import argparse
import random
import shutil
import sys
import tempfile
import time
from pathlib import Path

from tests.cluster.crash.driver import NEEDED, SMALL_FILES, Load
from tests.lib.checks import Failed, check
from tests.lib.ports import listens
from tests.lib.processes import castor
from tests.lib.servers import Server
from tests.lib.suites import exit_on_sigterm

START_SECONDS = 30
LOAD_SECONDS = (0.05, 1.0)  # from the first message to the kill
AGAIN = 0.3  # how often a broker is killed once more while it starts
AGAIN_SECONDS = 0.06
STOPPING = 0.2  # how often it is told to stop before it is killed
STOPPING_SECONDS = 0.1

CONF = {"brokerName": "crash", "brokerIP1": "127.0.0.1", "brokerIP2": "127.0.0.1", "fastListenPort": -1,
        **NEEDED, **SMALL_FILES}


class Broker(Server):
    """The broker on one store, over its many lives, with the load that remembers what it has answered."""

    def __init__(self, directory: Path, flush: str) -> None:
        super().__init__(directory, "broker", keys=CONF)
        self.keys |= {"haListenPort": self.port + 1, "flushDiskType": flush, "storePathRootDir": self.store}
        self.load: Load | None = None

    def tell_load(self, command: str) -> str:
        assert self.load
        return self.load.tell(command)

    def end_load(self) -> None:
        if self.load:
            self.load.close()
            self.load = None

    def close(self) -> None:
        self.end_load()
        super().close()

    def serve(self) -> float:
        """Starts the broker and returns how long it took to serve, in seconds."""
        begin = time.monotonic()
        self.launch().wait("the port", lambda: listens(self.port), START_SECONDS, 0.005)
        return time.monotonic() - begin

    def kill(self, may_have_stopped: bool = False) -> None:
        """Kills the broker, which must be alive, or have been told to stop and have done so in order."""
        code = self.process.poll()
        check(code is None or may_have_stopped and code == 0, f"the broker ended by itself with {code}")
        self.end()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kills", type=int, default=20, metavar="N", help="rounds")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1 << 32))
    parser.add_argument("--keep", action="store_true", help="leave the stores")
    options = parser.parse_args()
    exit_on_sigterm()
    directory = Path(tempfile.mkdtemp(prefix="castor-crash-"))
    print(f"seed {options.seed}, in {directory}", flush=True)
    rng = random.Random(options.seed)
    sync = (options.kills + 1) // 2
    failed = half("SYNC_FLUSH", range(1, sync + 1), directory, rng)
    failed += half("ASYNC_FLUSH", range(sync + 1, options.kills + 1), directory, rng)
    if failed or options.keep:
        print(f"stores and logs are in {directory}")
    else:
        shutil.rmtree(directory, ignore_errors=True)
    print(f"{options.kills - failed} passed, {failed} failed")
    return 1 if failed else 0


def half(flush: str, numbers: range, directory: Path, rng: random.Random) -> int:
    """Runs the rounds with one kind of flush; the value is how many failed."""
    failed, broker = 0, None
    try:
        for number in numbers:
            try:
                if broker is None:
                    broker = Broker(directory / f"{flush}-{number}", flush)
                    broker.serve()
                    broker.load = Load(broker, [broker], rng.randrange(1 << 32))
                outcome = one(broker, rng)
                if number == numbers[-1]:
                    broker.tell_load("finish")
                    broker.end_load()
                    broker.terminate(START_SECONDS)
                    castor("doctor", "-c", broker.conf)
                print(f"ok {number} {flush}: {outcome}", flush=True)
            except Failed as error:
                failed += 1
                print(f"FAIL {number} {flush}: {error}", flush=True)
                if broker is not None:
                    broker.close()
                broker = None
    finally:
        if broker is not None:
            broker.close()
    return failed


def one(broker: Broker, rng: random.Random) -> str:
    """One round on a broker that serves; it serves again at the end. Returns what happened."""
    seconds, stopping, again = rng.uniform(*LOAD_SECONDS), rng.random() < STOPPING, rng.random() < AGAIN
    pause = rng.random()
    broker.tell_load("send")
    time.sleep(seconds)
    if stopping:
        broker.process.terminate()
        time.sleep(pause * STOPPING_SECONDS)
    broker.kill(may_have_stopped=stopping)
    broker.tell_load("hold")
    if again:
        broker.launch()
        time.sleep(pause * AGAIN_SECONDS)
        broker.kill()
    took = broker.serve()
    found = broker.tell_load("verify")
    how = " while it stopped" * stopping + ", and while it started" * again
    return f"killed after {seconds:.2f} s{how}; open in {took:.2f} s: {found}"


if __name__ == "__main__":
    sys.exit(main())
