#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../.." && pwd)" exec python3 "$0" "$@"'
"""Measure what the console's samples cost a broker with many idle consumer groups.

Brokers of bin/castor, or of the folder $CASTOR_BIN, and of another build run at the same time. The processor time is
their own, and the memory of the samples is what the ledger is charged. The exit code is 1 if a floor is missed.
"""
import argparse
import contextlib
import json
import re
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

from tests.bench import programs
from tests.bench.broker import Broker
from tests.bench.model import CASTOR
from tests.bench.rows_release import RELEASE
from tests.lib import BIN, REPOSITORY, frames
from tests.lib.checks import check, expect
from tests.lib.frames import Fields
from tests.lib.ports import free_ports
from tests.lib.processes import output, processor_seconds
from tests.lib.suites import exit_on_sigterm

TOPICS, QUEUES, BATCH = 10, 4, 250
TIME_FLOOR, TIME_AIM = 1.05, 1.0
MEMORY_FLOOR_MIB, MEMORY_AIM_MIB = 16, 4


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--against", default=RELEASE, metavar="BUILD",
                        help="a commit, or a folder like bin (default: %(default)s, the latest release)")
    parser.add_argument("--groups", type=int, default=5000, help="consumer groups (default: %(default)s)")
    parser.add_argument("--pairs", type=int, default=2, help="brokers of each build (default: %(default)s)")
    parser.add_argument("--settle", type=float, default=60, help="seconds before measuring (default: %(default)s)")
    parser.add_argument("--seconds", type=float, default=300, help="seconds to measure (default: %(default)s)")
    return parser.parse_args()


def define(servers: Broker, groups: int) -> None:
    """Gives each consumer group a lag in each queue of one topic."""
    for topic in range(TOPICS):
        output(BIN / "castor", "bench", "send", "-t", f"t{topic}", "-b", servers.broker.address, "--queues", QUEUES,
               "--inflight", QUEUES, "--warmup", 0, "--seconds", 0.2)
    port = servers.broker.port
    for first in range(0, groups, BATCH):
        part = range(groups)[first:first + BATCH]
        frames.pipeline(port, frames.CREATE_GROUPS, [{}],
                        json.dumps({"groupConfigList": [{"groupName": f"g{n}"} for n in part]}).encode())
        frames.pipeline(port, frames.COMMIT_OFFSET, [
            {"consumerGroup": f"g{n}", "topic": f"t{n % TOPICS}", "queueId": queue, "commitOffset": 1}
            for n in part for queue in range(QUEUES)])


def read_metric(servers: Broker, series: str) -> float:
    port = servers.broker.keys["metricsPromExporterPort"]
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=60) as response:
        found = re.search(rf"^{series}.*}} (\S+)$", response.read().decode(), re.MULTILINE)
    check(found, f"no series matches {series}")
    assert found
    return float(found[1])


def judge(title: str, value: float, floor: float, aim: float) -> bool:
    """Prints a figure, and returns whether it meets its floor."""
    verdict = "aim met" if value <= aim else "floor met" if value <= floor else "FLOOR MISSED"
    print(f"{title}: {value:.3f} (floor {floor}, aim {aim}): {verdict}")
    return value <= floor


def main() -> int:
    options = arguments()
    exit_on_sigterm()
    other = Path(options.against).absolute()
    other = other if other.is_dir() else programs.release(options.against)
    (REPOSITORY / "out").mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(dir=REPOSITORY / "out") as folder, contextlib.ExitStack() as stack:
        brokers = []
        for n, build in enumerate([other, BIN] * options.pairs):
            keys: Fields = {"metricsExporterType": "PROM", "metricsPromExporterHost": "127.0.0.1",
                            "metricsPromExporterPort": free_ports(1)[0]}
            servers = Broker(CASTOR, f"{folder}/{n}", keys, "")
            servers.use_build(build)
            brokers.append(stack.enter_context(servers))
            define(servers, options.groups)
        time.sleep(options.settle)
        began = [processor_seconds(servers.pid()) for servers in brokers]
        time.sleep(options.seconds)
        spent = [processor_seconds(servers.pid()) - before for servers, before in zip(brokers, began, strict=True)]
        sampled = read_metric(brokers[1], 'rocketmq_go_sampled_consumer_groups{.*state="kept"')
        expect(sampled >= options.groups, True, f"whether all consumer groups have samples ({sampled})")
        charged = read_metric(brokers[1], 'rocketmq_go_memory_used_bytes{.*limit="samples"')
    for name, seconds in ("before", spent[0::2]), ("now", spent[1::2]):
        print(f"{name}:", ", ".join(f"{100 * s / options.seconds:.2f}%" for s in seconds), "of a processor")
    met = [judge("idle processor time, now against before", sum(spent[1::2]) / sum(spent[0::2]), TIME_FLOOR, TIME_AIM),
           judge("memory of the samples in MiB", charged / 2**20, MEMORY_FLOOR_MIB, MEMORY_AIM_MIB)]
    return 0 if all(met) else 1


if __name__ == "__main__":
    sys.exit(main())
