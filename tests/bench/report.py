"""The outcome: medians and ratios, the table, bench.json, and the manual's table."""
import math
import os
import pathlib
import platform
import re
import statistics
from typing import Any

from tests.bench.model import CASTOR, PRODUCTS, VERSIONS
from tests.bench.rows import ROWS

BEGIN, END = "<!-- bench:begin -->", "<!-- bench:end -->"
COLUMNS = ["Measurement", "Castor", "Compared with", "Its figure", "Ratio", "Floor", "Aim", "Result"]


def evaluate(rows, samples):
    """One dict per row. samples: implementation → rounds → load → result."""
    return [_evaluate_row(row, samples) for row in rows]


def _evaluate_row(row, samples):
    entry = {"name": row.name, "title": row.title, "unit": row.unit, "against": row.against}
    for side, impl in ("other", row.against), (CASTOR, CASTOR):
        values = [row.value(results) for results in samples.get(impl, []) if all(load in results for load in row.loads)]
        entry[side] = statistics.median(values) if values else None
        entry[f"{side}_samples"] = values
    other, castor = entry["other"], entry[CASTOR]
    entry["ratio"] = None
    if other and castor:
        entry["ratio"] = castor / other if row.more_is_better else other / castor
    for key, limit in ("floor", row.floor), ("aim", row.aim):
        entry[key], entry[f"{key}_met"] = _judge(row, entry, limit)
    return entry


def _judge(row, entry, limit):
    """Returns a limit as text and whether it is met, which is None without a limit or a figure."""
    if limit is None:
        return "–", None
    if row.against and not row.absolute:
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


def ratio(value):
    return "–" if value is None else f"{number(value)}×"


def verdict(entry):
    if entry["floor_met"] is False:
        return "FLOOR MISSED"
    if entry["aim_met"] is not None:
        return "aim met" if entry["aim_met"] else "aim missed"
    return "floor met" if entry["floor_met"] else "–"


def _cells(e):
    against = f"{PRODUCTS[e['against']]} {VERSIONS[e['against']]}".strip() if e["against"] else "–"
    return [f"{e['title']} ({e['unit']})", number(e[CASTOR]), against, number(e["other"]), ratio(e["ratio"]),
            e["floor"], e["aim"], verdict(e)]


def table(entries):
    """A Markdown table, which also reads well in a terminal."""
    lines = [COLUMNS, *map(_cells, entries)]
    widths = [max(len(line[column]) for line in lines) for column in range(len(lines[0]))]
    lines.insert(1, ["-" * width for width in widths[:1]] + ["-" * (width - 1) + ":" for width in widths[1:-1]]
                 + ["-" * max(widths[-1], 3)])
    out = []
    for line in lines:
        cells = [line[0].ljust(widths[0]), *map(str.rjust, line[1:-1], widths[1:-1]),
                 line[-1].ljust(max(widths[-1], 3))]
        out.append("| " + " | ".join(cells) + " |")
    return "\n".join(out)


def machine():
    """What the figures were taken on."""
    cpu = re.search(r"^model name\s*: (.*)$", pathlib.Path("/proc/cpuinfo").read_text(), re.M)
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    return {"cpu": cpu[1] if cpu else platform.machine(), "cpus": os.cpu_count(), "memory_gib": round(memory),
            "kernel": platform.release()}


def write_docs(docs: pathlib.Path, entries: list[dict[str, Any]], run: dict[str, Any]) -> None:
    """Updates the measured rows of the manual. Other rows stay only after a partial run on the same machine."""
    page = docs / "performance.md"
    text = page.read_text()
    before, after = around_markers(text)
    old = text[len(before):len(text) - len(after)]
    host = run["machine"]
    caption = f"Measured on {host['cpus']} × {host['cpu']}, {host['memory_gib']} GiB, Linux {host['kernel']}."
    lines = dict.fromkeys((row.name for row in ROWS), "")
    if caption in old and not run.get("whole"):
        lines |= {m[1]: m[0] for m in re.finditer(r"^\| `(.+?)` .*\n", old, re.MULTILINE) if m[1] in lines}
    for e in entries:
        if e["castor_samples"]:
            lines[e["name"]] = f"| `{e['name']}` | {' | '.join(_cells(e))} | {len(e['castor_samples'])} |\n"
    head = f"| Row | {' | '.join(COLUMNS)} | Rounds |\n|---|---|--:|---|--:|--:|--:|--:|---|--:|\n"
    page.write_text(f"{before}{BEGIN}\n{head}{''.join(lines.values())}\n{caption}\n{END}{after}")


def around_markers(page):
    """What a page holds before and after the markers, which it must have."""
    if page.count(BEGIN) != 1 or page.count(END) != 1 or page.index(BEGIN) > page.index(END):
        raise ValueError(f"the page must have {BEGIN} and {END} once, in this order")
    before, rest = page.split(BEGIN)
    return before, rest.split(END)[1]
