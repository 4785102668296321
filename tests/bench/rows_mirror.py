"""The rate at which castor mirror copies a backlog between two single brokers."""

import functools
import json
import subprocess
import time
from pathlib import Path
from typing import Any

from tests.bench.broker import Broker
from tests.bench.model import CASTOR, Load, Row, Scenario, figure
from tests.lib import BIN

MESSAGES, TIMEOUT_SECONDS = 100_000, 120


def copy(name: str, queues: int, options: list[str], steps: Any) -> dict[str, float]:
    """Measures from the start of the mirror until its log counts every message."""
    source, castor = steps.broker, BIN / "castor"
    create = f"admin updateTopic -b {source.broker.address} -t {name} -r {queues} -w {queues}"
    subprocess.run([castor, *create.split(), "-n", source.namesrv.address], check=True, stdout=subprocess.DEVNULL)
    fill = f"send -t {name} --queues {queues} --messages {MESSAGES} --seconds {TIMEOUT_SECONDS}"
    steps.castor(TIMEOUT_SECONDS, *fill.split())
    with Broker(CASTOR, source.directory / name, {}, source.heap) as target:
        command = ["mirror", "-from", source.namesrv.address, "-to", target.namesrv.address, "-topics", name,
                   "-report", "20ms"]
        began = time.monotonic()
        with subprocess.Popen([castor, *command, *options], text=True, stderr=subprocess.PIPE) as mirror:
            try:
                for line in mirror.stderr or ():
                    seconds = time.monotonic() - began
                    if "\tprogress\t" in line and json.loads(line.split("\t")[-1])["copied"] >= MESSAGES:
                        peak_kib = Path(f"/proc/{mirror.pid}/status").read_text().split("VmHWM:")[1].split()[0]
                        return {"rate": MESSAGES / seconds, "mib": int(peak_kib) / 1024}
                    if seconds > TIMEOUT_SECONDS:
                        break
            finally:
                mirror.kill()
    raise RuntimeError("the mirror has not copied the backlog")


CASES = {"mirror": (16, []), "mirror-batched": (16, ["-share-born-time"]), "mirror-queues": (4000, [])}
SCENARIOS = {"mirror": Scenario(warm=False, once=True)}
LOADS = {name: Load("mirror", run=functools.partial(copy, name, *case), quick=False) for name, case in CASES.items()}
ROWS = [
    *(Row(name, " ".join([f"mirror: backlog in {queues:,} queues", *options]), "msg/s", figure(name, "rate"),
          (name,), True, against=None) for name, (queues, options) in CASES.items()),
    Row("mirror-memory", "mirror: peak memory with 4,000 queues", "MiB", figure("mirror-queues", "mib"),
        ("mirror-queues",), False, against=None),
]
