#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../../.." && pwd)" exec python3 "$0" "$@"'
"""Cut the power of real file systems under load, and check that everything acknowledged is still there.

Each host has a loop device with the stores of its broker and its controller. A cut stops all servers, shuts the file
systems down without a flush, and mounts them again. Some cuts are repeated during the start, and after some one of
three hosts stays off until the others have a master. load/doc.go says what is checked after a cut and at the end.

The cuts are shared among new clusters, which take turns: one broker or three replicas under controllers, on ext4 or
XFS. The first four have the default settings, and the next four small files. A last broker with ASYNC_FLUSH must lose
something, or the cuts would prove nothing.

Needs root, loop devices, e2fsprogs and xfsprogs, and otherwise exits with 77. Takes the binaries from $CASTOR_BIN or
bin/. A cluster that fails leaves its logs and the images of its disks.
"""
import argparse
import contextlib
import itertools
import math
import random
import shutil
import signal
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

from tests.cluster.crash.driver import NEEDED, SMALL_FILES, Load
from tests.lib import disks
from tests.lib.checks import Failed, check, wait
from tests.lib.clusters import Cluster
from tests.lib.frames import Fields
from tests.lib.processes import castor
from tests.lib.servers import Server, start_all
from tests.lib.suites import exit_on_sigterm

UNCHECKED = 77
LOAD_SECONDS = (0.05, 1.0)  # from the first message to the cut
AGAIN, AGAIN_SECONDS = 0.25, 0.3  # how often the power fails again during the start, and how late at most
LATE = 0.15  # how often one of three hosts stays off
MOST_CUTS = 10  # of one cluster, whose history is judged as a whole after each
LOSS = "by key finished, but no message"  # A broker answers so when the load asks for a message that it has lost.


class Setup(NamedTuple):
    replicas: int
    file_system: str
    small_files: bool = False

    def __str__(self) -> str:
        return f"{self.replicas}-{self.file_system}{'-small' * self.small_files}"


SETUPS = [Setup(replicas, file_system, small) for small in (False, True)
          for replicas, file_system in [(1, "ext4"), (3, "xfs"), (1, "xfs"), (3, "ext4")]]


class Hosts(Cluster):
    """A cluster whose stores lie on a loop device for each broker."""

    def __init__(self, directory: Path, setup: Setup, keys: Fields) -> None:
        keys = {**NEEDED, **(SMALL_FILES if setup.small_files else {}), **keys}
        super().__init__(directory, keys=keys, brokers=setup.replicas, controllers=3 if setup.replicas > 1 else 0)
        self.disks = [disks.LoopDisk(self.directory / f"disk{i}", setup.file_system) for i in range(setup.replicas)]
        for disk, broker in zip(self.disks, self.brokers, strict=True):
            self.enter_context(disk)
            broker.keys["storePathRootDir"] = disk.folder / "broker"
        for disk, controller in zip(self.disks, self.controllers, strict=False):  # One broker has none.
            controller.keys["controllerStorePath"] = disk.folder / "controller"
        self.servers = [*self.brokers, *self.controllers, self.namesrv]
        for server in self.servers:
            self.callback(server.close)  # The servers must end before their disks do.

    def cut(self) -> None:
        """The servers are stopped first, so that none of them sees its disk fail and answers a client."""
        for server in self.servers:
            check(server.process.poll() is None, f"{server.name} has ended by itself: {server.log()[-2000:]}")
        for server in self.servers:
            server.send_signal(signal.SIGSTOP)
        for disk in self.disks:
            disk.cut()
        for server in self.servers:
            server.end()
        for disk in self.disks:
            disk.remount()

    def start_without(self, host: int) -> None:
        absent = self.brokers[host], self.controllers[host]
        start_all(*(server for server in self.servers if server not in absent))
        wait("a master among two hosts", lambda: "0" in self.routed())

    def serve(self) -> Server:
        """Starts all that is off, and returns the master."""
        self.heal()
        master = self.master()
        # Until it has confirmed the log that it was elected with, it answers queries as a follower does.
        wait("a master that serves", lambda: master.status("brokerActive") == "true")
        return master


def one_cut(hosts: Hosts, load: Load, rng: random.Random) -> str:
    """Returns what happened."""
    seconds, again, pause = rng.uniform(*LOAD_SECONDS), rng.random() < AGAIN, rng.uniform(0, AGAIN_SECONDS)
    late, absent = rng.random() < LATE and len(hosts.brokers) > 1, rng.randrange(len(hosts.brokers))
    load.tell(f"send {hosts.master().address}")
    time.sleep(seconds)
    hosts.cut()
    load.tell("hold")
    if again:
        for server in hosts.servers:
            server.launch()
        time.sleep(pause)
        hosts.cut()
    began = time.monotonic()
    if late:
        hosts.start_without(absent)
    master = hosts.serve()
    took = time.monotonic() - began
    found = load.tell(f"verify {master.address}")
    how = ", and during the start" * again + f", host {absent} was late" * late
    return f"cut after {seconds:.2f} s{how}; back in {took:.1f} s: {found}"


def run_cluster(directory: Path, setup: Setup, keys: Fields, cuts: range, rng: random.Random) -> None:
    with Hosts(directory, setup, keys) as hosts:
        with Load(hosts.serve(), hosts.brokers, rng.randrange(1 << 32)) as load:
            for number in cuts:
                print(f"ok {number} {setup}: {one_cut(hosts, load, rng)}", flush=True)
            load.tell(f"finish {hosts.master().address}")
        hosts.stop()
        for broker in hosts.brokers:
            castor("doctor", "-c", broker.conf)


def run_control(directory: Path, rng: random.Random) -> None:
    with (Hosts(directory, SETUPS[0], {"flushDiskType": "ASYNC_FLUSH"}) as hosts,
          Load(hosts.serve(), hosts.brokers, rng.randrange(1 << 32)) as load):
        for _ in range(3):  # A cut can fall right behind a sync.
            try:
                one_cut(hosts, load, rng)
            except Failed as error:
                check(LOSS in str(error), error)
                print(f"ok control: ASYNC_FLUSH has lost a message: {str(error).splitlines()[0][:200]}", flush=True)
                return
    raise Failed("ASYNC_FLUSH has lost nothing")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cuts", type=int, default=40, metavar="N")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1 << 32))
    parser.add_argument("--only", nargs="+", choices=list(map(str, SETUPS)), help="the clusters that take turns")
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="a setting of the brokers")
    options = parser.parse_args()
    if options.cuts < 1 or not all("=" in setting for setting in options.set):
        parser.error("--cuts takes a number above 0, and --set takes KEY=VALUE")
    if lack := disks.enter_loop_namespace("ext4", "xfs"):
        print(f"skipped: {lack}")
        return UNCHECKED
    exit_on_sigterm()
    directory = Path(tempfile.mkdtemp(prefix="castor-power-"))
    print(f"seed {options.seed}, in {directory}", flush=True)
    setups = [setup for setup in SETUPS if not options.only or str(setup) in options.only]
    keys = dict(setting.split("=", 1) for setting in options.set)
    numbers = range(1, options.cuts + 1)
    share = min(MOST_CUTS, math.ceil(options.cuts / len(setups)))
    failed = []
    for first, setup in [*zip(numbers[::share], itertools.cycle(setups)), (0, None)]:
        name = f"{first}-on-{setup}" if setup else "control"
        rng = random.Random(f"{options.seed} {name}")
        try:
            if setup:
                run_cluster(directory / name, setup, keys, numbers[first - 1:][:share], rng)
            else:
                run_control(directory / name, rng)
            shutil.rmtree(directory / name)
        except Failed as error:
            failed.append(name)
            print(f"FAIL {directory / name}: {error}", flush=True)
    with contextlib.suppress(OSError):  # It keeps the clusters that have failed.
        directory.rmdir()
    print(f"failed: {', '.join(failed)}" if failed else f"{options.cuts} cuts have lost nothing")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
