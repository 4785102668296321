#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../../.." && pwd)" exec python3 "$0" "$@"'
"""Compares the proxy with Apache's, each in front of its own broker, and measures the memory of idle consumers."""
import argparse
import re
import subprocess
import tempfile
import time
from pathlib import Path

from tests.interop.grpc.proxied import BROKER_KEYS, create, local_proxy, proxy
from tests.lib import REPOSITORY, builds, clusters
from tests.lib.processes import output
from tests.lib.suites import exit_on_sigterm


def rates(directory: Path, load: Path, mode: str, impl: str, messages: int) -> dict[str, float]:
    """Returns messages per second, measured after a round of warming up."""
    with clusters.single(directory / f"{impl}-{mode}", impl, BROKER_KEYS) as site:
        entry = proxy(site) if mode == "cluster" else local_proxy(site)
        entry.jvm = ["-Xms1g", "-Xmx1g"]
        site.broker.jvm = [*entry.jvm, "-XX:MaxDirectMemorySize=512m", "-XX:+UseSerialGC"]
        (site if mode == "cluster" else site.namesrv).start()
        entry.start()
        site.await_route("TBW102")
        for topic in (create(site, name) for name in ("warm", "measured")):
            result = {row: float(output(load, row, entry.address, topic, messages, seconds=300))
                      for row in ("send", "receive")}
    return result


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
    parser.add_argument("--rows", nargs="+", choices=["cluster", "local", "idle"], default=["cluster", "local", "idle"])
    parser.add_argument("--messages", type=int, default=300_000)
    parser.add_argument("--consumers", type=int, default=5000)
    options = parser.parse_args()
    exit_on_sigterm()
    with tempfile.TemporaryDirectory(prefix="castor-proxy-bench-") as directory:
        load = builds.go(REPOSITORY / "proxy/internal/load")
        for mode in options.rows:
            if mode == "idle":
                idle(Path(directory), load, options.consumers)
                continue
            ours, theirs = (rates(Path(directory), load, mode, impl, options.messages) for impl in ("castor", "java"))
            for row, rate in ours.items():
                print(f"{mode} {row}: {rate:.0f}/s, Apache {theirs[row]:.0f}/s, {rate / theirs[row]:.1f} x", flush=True)


if __name__ == "__main__":
    main()
