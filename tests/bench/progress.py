"""The results of a run so far. They are saved after each load, so that an interrupted run can continue."""

import dataclasses
import hashlib
import json
from pathlib import Path
from typing import Any

from tests.bench import report
from tests.bench.model import VERSIONS
from tests.bench.rows import Timing
from tests.lib import CASTOR


def conditions(timing: Timing) -> dict[str, Any]:
    """Returns what the parts of one run must have in common."""
    return {"machine": report.machine(), "timing": dataclasses.asdict(timing), "versions": VERSIONS,
            "build": hashlib.sha256(CASTOR.read_bytes()).hexdigest()}


class Progress:
    """samples maps an implementation to its rounds, each of which maps a load to its result."""

    def __init__(self, file: Path, given: dict[str, Any], resume: bool) -> None:
        self.file, self.conditions = file, given
        self.samples: dict[str, list[dict]] = {}
        if not resume:
            return
        if not file.exists():
            raise SystemExit(f"there is no run to resume: {file} does not exist")
        saved = json.loads(file.read_text())
        if changed := [key for key, value in given.items() if saved["conditions"].get(key) != value]:
            raise SystemExit(f"the saved run differs in its {' and '.join(changed)}; leave out --resume")
        self.samples = saved["samples"]

    def has(self, impl: str, number: int, load: str) -> bool:
        rounds = self.samples.get(impl, [])
        return number < len(rounds) and load in rounds[number]

    def add(self, impl: str, number: int, load: str, result: dict) -> None:
        rounds = self.samples.setdefault(impl, [])
        rounds += [{} for _ in range(len(rounds), number + 1)]
        rounds[number][load] = result
        part = self.file.with_suffix(".part")
        part.write_text(json.dumps({"conditions": self.conditions, "samples": self.samples}))
        part.replace(self.file)
