#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../../../.." && pwd)" exec python3 "$0" "$@"'
"""Measures the proxy's processor time for a send, and its memory with idle consumers. tests/bench has its rates."""
import argparse
import contextlib
import re
import subprocess
import tempfile
import time
from pathlib import Path

from tests.clients.interop.grpc.proxied import BROKER_KEYS, create, proxy
from tests.lib import REPOSITORY, builds, clusters
from tests.lib.ports import free_ports, listens
from tests.lib.processes import Process, output, processor_seconds
from tests.lib.suites import exit_on_sigterm


def send_cost(load: Path, server: Process, address: str, topic: str, messages: int) -> float:
    """Returns a server's processor time for each send, in µs."""
    before = processor_seconds(server.process.pid)
    output(load, "send", address, topic, messages, seconds=300)
    return (processor_seconds(server.process.pid) - before) * 1e6 / messages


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
    rows = ["cpu", "idle"]
    parser.add_argument("--rows", nargs="+", choices=rows, default=rows)
    parser.add_argument("--messages", type=int, default=50_000)
    parser.add_argument("--consumers", type=int, default=5000)
    options = parser.parse_args()
    exit_on_sigterm()
    with tempfile.TemporaryDirectory(prefix="castor-proxy-bench-") as directory:
        load = builds.go(REPOSITORY / "proxy/internal/load")
        if "cpu" in options.rows:
            processor_time(Path(directory), load, options.messages)
        if "idle" in options.rows:
            idle(Path(directory), load, options.consumers)


if __name__ == "__main__":
    main()
