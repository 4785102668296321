#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../../.." && pwd)" exec python3 "$0" "$@"'
"""Compares the proxy with Apache's, each in front of its own broker, and measures the memory of idle consumers."""
import argparse
import contextlib
import os
import re
import subprocess
import tempfile
import time
from pathlib import Path

from tests.bench import steady
from tests.interop.grpc.proxied import BROKER_KEYS, create, local_proxy, proxy
from tests.lib import REPOSITORY, builds, clusters
from tests.lib.ports import free_ports, listens
from tests.lib.processes import Process, output
from tests.lib.suites import exit_on_sigterm


def rates(directory: Path, load: Path, mode: str, impl: str, messages: int) -> dict[str, float | None]:
    """Returns messages per second after a warm-up, or None for a rate of Apache that does not become steady."""
    with clusters.single(directory / f"{impl}-{mode}", impl, BROKER_KEYS) as site:
        entry = proxy(site) if mode == "cluster" else local_proxy(site)
        entry.jvm = ["-Xms1g", "-Xmx1g"]
        site.broker.jvm = [*entry.jvm, "-XX:MaxDirectMemorySize=512m", "-XX:+UseSerialGC"]
        (site if mode == "cluster" else site.namesrv).start()
        entry.start()
        site.await_route("TBW102")
        rounds: list[dict[str, float]] = []

        def window(number: int) -> float:
            topic = create(site, f"round{number}")
            rounds.append({row: float(output(load, row, entry.address, topic, messages, seconds=300))
                           for row in ("send", "receive")})
            return rounds[-1]["send"]

        warm = steady.warm(window) if impl == "java" else [window(0)]
        window(len(warm))
    return {row: rate if impl != "java" or steady.is_steady([r[row] for r in rounds]) else None
            for row, rate in rounds[-1].items()}


def send_cost(load: Path, server: Process, address: str, topic: str, messages: int) -> float:
    """Returns a server's processor time for each send, in µs."""
    def ticks() -> int:
        return sum(map(int, Path(f"/proc/{server.process.pid}/stat").read_text().rpartition(")")[2].split()[11:13]))

    before = ticks()
    output(load, "send", address, topic, messages, seconds=300)
    return (ticks() - before) / os.sysconf("SC_CLK_TCK") * 1e6 / messages


def processor_time(directory: Path, load: Path, messages: int) -> None:
    """Compares the proxy with a server of the same gRPC library that does nothing with a send. They take turns."""
    port = free_ports(1)[0]
    with (clusters.single(directory / "cpu", keys=BROKER_KEYS).start() as site,
          contextlib.closing(Process(directory / "bare", load, "bare", f"127.0.0.1:{port}").launch()) as bare):
        entry, topic = proxy(site).start(), create(site, "cpu")
        bare.wait("the port", lambda: listens(port))
        for _ in range(3):
            ours = send_cost(load, entry, entry.address, topic, messages)
            least = send_cost(load, bare, f"127.0.0.1:{port}", topic, messages)
            print(f"processor time of a send: {ours:.1f} µs, bare {least:.1f} µs, {ours / least:.2f} x", flush=True)


def idle(directory: Path, load: Path, consumers: int) -> None:
    with clusters.single(directory / "idle", keys=BROKER_KEYS).start() as site:
        entry = proxy(site).start()
        with subprocess.Popen([load, "idle", entry.address, create(site, "idle"), str(consumers)],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE) as clients:
            assert clients.stdout and clients.stdout.readline()
            time.sleep(25)  # Every consumer repeats its long poll.
            assert clients.poll() is None
            (kib,) = re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{entry.process.pid}/status").read_text())
    print(f"{consumers} idle consumers: peak {int(kib) >> 10} MiB", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    rows = ["cluster", "local", "cpu", "idle"]
    parser.add_argument("--rows", nargs="+", choices=rows, default=rows)
    parser.add_argument("--messages", type=int, default=50_000)
    parser.add_argument("--consumers", type=int, default=5000)
    options = parser.parse_args()
    exit_on_sigterm()
    with tempfile.TemporaryDirectory(prefix="castor-proxy-bench-") as directory:
        load = builds.go(REPOSITORY / "proxy/internal/load")
        for mode in options.rows:
            if mode == "idle":
                idle(Path(directory), load, options.consumers)
                continue
            if mode == "cpu":
                processor_time(Path(directory), load, options.messages)
                continue
            ours, theirs = (rates(Path(directory), load, mode, impl, options.messages) for impl in ("castor", "java"))
            for row, rate in ours.items():
                other = theirs[row]
                against = f"Apache {other:.0f}/s, {rate / other:.1f} x" if rate and other else "Apache is not steady"
                print(f"{mode} {row}: {rate:.0f}/s, {against}", flush=True)


if __name__ == "__main__":
    main()
