"""The outcome: medians and ratios, the table and bench.json."""
import math
import os
import pathlib
import platform
import re
import statistics

from tests.bench.model import CASTOR, JAVA, PRODUCTS, VERSIONS, Row

COLUMNS = ["Measurement", "Castor", "Compared with", "Its figure", "Ratio", "Floor", "Aim", "Result"]
FLOOR_MISSED = "FLOOR MISSED"
UNDECIDED, UNSTEADY = "below the floor, within the noise", "the other is not steady"


def evaluate(rows, samples):
    """One dict per row. samples: implementation → rounds → load → result."""
    return [_evaluate_row(row, samples) for row in rows]


def _evaluate_row(row, samples):
    entry = {"name": row.name, "title": row.title, "unit": row.unit, "against": row.against}
    for side, impl in ("other", row.against), (CASTOR, CASTOR):
        values = [row.value(results) for results in _rounds(row, samples, impl)]
        entry[side] = statistics.median(values) if values else None
        entry[f"{side}_samples"] = values
    other, castor = entry["other"], entry[CASTOR]
    entry["ratio"] = None
    entry["steady"] = all(results[load].get("steady", True) for results in samples.get(row.against, [])
                          for load in row.loads if load in results)
    if other and castor and entry["steady"]:
        entry["ratio"] = castor / other if row.more_is_better else other / castor
    is_ratio = bool(row.against) and not row.absolute
    entry["floor"], entry["floor_met"] = _judge(row, entry, row.least, is_ratio or row.against == JAVA)
    entry["aim"], entry["aim_met"] = _judge(row, entry, row.aim, is_ratio)
    entry["undecided"] = False
    if row.bound and entry["floor_met"] is False:
        bound = statistics.median(map(row.bound, _rounds(row, samples, CASTOR)))
        if bound >= row.floor:
            entry["floor_met"], entry["undecided"] = None, True
    return entry


def _rounds(row: Row, samples: dict[str, list[dict]], impl: str) -> list[dict]:
    """The rounds of one side that have all loads of a row."""
    return [results for results in samples.get(impl, []) if all(load in results for load in row.loads)]


def _judge(row: Row, entry: dict, limit: float | None, is_ratio: bool) -> tuple[str, bool | None]:
    """Returns a limit as text and whether it is met, which is None without a limit or a figure."""
    if limit is None:
        return "–", None
    if is_ratio:
        return f"{limit:g}×", None if entry["ratio"] is None else entry["ratio"] >= limit
    found = entry[CASTOR]
    if row.more_is_better:
        return f"≥ {limit:g}", None if found is None else found >= limit
    return f"≤ {limit:g}", None if found is None else found <= limit


def missed_floors(entries):
    """The names of the rows that fail the run."""
    return [entry["name"] for entry in entries if entry["floor_met"] is False]


def number(value):
    """A figure with about three digits."""
    if value is None:
        return "–"
    if value == 0:
        return "0"
    digits = 2 - math.floor(math.log10(abs(value)))
    return f"{round(value, digits):,.{max(0, digits)}f}"


def spread(values: list[float]) -> str:
    """The median of some rounds, with the lowest and the highest if they differ."""
    if not values:
        return "–"
    median, low, high = number(statistics.median(values)), number(min(values)), number(max(values))
    return median if low == high else f"{median} ({low}–{high})"


def ratio(value):
    return "–" if value is None else f"{number(value)}×"


def verdict(entry):
    if entry["floor_met"] is False:
        return FLOOR_MISSED
    if entry["undecided"]:
        return UNDECIDED
    if not entry["steady"]:
        return UNSTEADY
    if entry["aim_met"] is not None:
        return "aim met" if entry["aim_met"] else "aim missed"
    return "floor met" if entry["floor_met"] else "–"


def cells(e):
    against = f"{PRODUCTS[e['against']]} {VERSIONS[e['against']]}".strip() if e["against"] else "–"
    return [f"{e['title']} ({e['unit']})", spread(e["castor_samples"]), against, spread(e["other_samples"]),
            ratio(e["ratio"]), e["floor"], e["aim"], verdict(e)]


def table(entries):
    """A Markdown table, which also reads well in a terminal."""
    lines = [COLUMNS, *map(cells, entries)]
    widths = [max(len(line[column]) for line in lines) for column in range(len(lines[0]))]
    lines.insert(1, ["-" * width for width in widths[:1]] + ["-" * (width - 1) + ":" for width in widths[1:-1]]
                 + ["-" * max(widths[-1], 3)])
    out = []
    for line in lines:
        padded = [line[0].ljust(widths[0]), *map(str.rjust, line[1:-1], widths[1:-1]),
                  line[-1].ljust(max(widths[-1], 3))]
        out.append("| " + " | ".join(padded) + " |")
    return "\n".join(out)


def machine():
    """What the figures were taken on."""
    cpu = re.search(r"^model name\s*: (.*)$", pathlib.Path("/proc/cpuinfo").read_text(), re.M)
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    return {"cpu": cpu[1] if cpu else platform.machine(), "cpus": os.cpu_count(), "memory_gib": round(memory),
            "kernel": platform.release()}
