"""Writes the headlines of a run into the manual, and its other rows into tests/bench/README.md."""

import html
import re
from pathlib import Path
from typing import Any

from tests.bench import report
from tests.bench.model import JAVA
from tests.bench.rows import ROWS

BEGIN, END = "<!-- bench:begin -->", "<!-- bench:end -->"
RESULTS, MANUAL = "tests/bench/README.md", "docs/reference/performance.md"
CASTOR_CELL, PRODUCT_CELL, OTHER_CELL, RATIO_CELL, RESULT_CELL = 1, 2, 3, 4, 7

# The loads that the manual shows on the local disk and on cloud disks.
RATES = {
    "application": "64 producers, one broker",
    "application-unsynced": "64 producers, one broker",
    "application-group": "64 producers, three replicas",
    "application-group-unsynced": "64 producers, three replicas",
    "application-tls": "64 producers, one broker with TLS",
    "protected": "64 producers, three replicas with TLS",
    "lone": "One producer, one broker",
    "lone-unsynced": "One producer, one broker",
    "kind-transaction": "Transactions",
    "kind-transaction-unsynced": "Transactions",
    "kind-large": "Bodies of 128 KiB",
    "kind-level": "Delay levels",
    "kind-timer": "Timers",
    "kind-groups": "20 consumer groups",
    "kind-topics": "200 topics",
    "kind-sql": "An SQL92 filter that takes 1%",
    "tools": "Apache's own tools, one broker",
    "tools-protected": "Apache's own tools, three replicas with TLS",
    "grpc-send": "gRPC sends",
    "grpc-receive": "gRPC receives with acknowledgements",
}
# The rows of the manual. It also gets every row in which Apache is better.
HEADLINES = {
    f"{prefix}{name}": f"{title}{disk}{', both modes' * name.endswith('-unsynced')} (msg/s)"
    for prefix, disk in (("", ""), ("cloud-", ", cloud disks")) for name, title in RATES.items()
} | {
    "backlog-cached": "Backlog in the page cache (msg/s)",
    "backlog-restarted": "The same after a restart of Castor (msg/s)",
    "backlog-sparse": "One of its ten topics, from disk (msg/s)",
    "backlog-beside": "All of it from disk, beside 1,000 sends a second (msg/s)",
    "backlog-p99": "99th percentile of those sends (ms)",
    "memory-resident": "Memory of an idle broker, resident (MiB)",
    "memory": "Of that, not backed by files (MiB)",
    "first-ack": "From the start to the first acknowledgement (s)",
}
PLOTS = {
    "performance-sends.svg": {
        "application": "One broker", "application-group": "Three replicas",
        "cloud-application": "One broker, cloud disk", "cloud-application-group": "Three replicas, cloud disks"},
    "performance-backlog.svg": {
        "backlog-cached": "In the page cache", "backlog-restarted": "After a restart of Castor",
        "backlog-sparse": "One of ten topics, from disk", "backlog-beside": "From disk, beside a producer"},
}

Cells = dict[str, list[str]]  # By row, as in report.COLUMNS. Outside the manual, the number of rounds follows.


def write(repository: Path, entries: list[dict[str, Any]], run: dict[str, Any]) -> None:
    """Updates the measured rows. Other rows stay only after a partial run on the same machine."""
    host = run["machine"]
    caption = f"Measured on {host['cpus']} × {host['cpu']}, {host['memory_gib']} GiB, Linux {host['kernel']}."
    is_merged = caption in (repository / RESULTS).read_text() and not run.get("whole")
    found = _read(repository) if is_merged else {}
    found |= {e["name"]: [*report.cells(e), str(len(e["castor_samples"]))] for e in entries if e["castor_samples"]}
    cells = {row.name: found[row.name] for row in ROWS if row.name in found}

    headlines = _headlines(cells)
    alignment = ["---", "--:", "---", *["--:"] * 4, "---"]
    manual = [report.COLUMNS, alignment]
    manual += [[title, *cells[name][CASTOR_CELL:len(report.COLUMNS)]] for name, title in headlines.items()]
    results = [["Row", *report.COLUMNS, "Rounds"], ["---", *alignment, "--:"]]
    results += [[f"`{name}`", *line] for name, line in cells.items() if name not in headlines]
    _replace(repository / RESULTS, results, caption)
    _replace(repository / MANUAL, manual, f"{caption}\n\n{_missed_floors(cells)}")
    for file, titles in PLOTS.items():
        (repository / MANUAL).with_name(file).write_text(_plot(titles, cells))


def around_markers(page: str) -> tuple[str, str]:
    """What a page holds before and after the markers, which it must have."""
    if page.count(BEGIN) != 1 or page.count(END) != 1 or page.index(BEGIN) > page.index(END):
        raise ValueError(f"the page must have {BEGIN} and {END} once, in this order")
    before, rest = page.split(BEGIN)
    return before, rest.split(END)[1]


def _read(repository: Path) -> Cells:
    """The rows that both pages hold together."""
    names = {f"{row.title} ({row.unit})": row.name for row in ROWS} | {title: name for name, title in HEADLINES.items()}
    cells = {names[title]: [title, *line] for title, line in _table(repository / MANUAL).items() if title in names}
    return cells | {name.strip("`"): line for name, line in _table(repository / RESULTS).items()}


def _missed_floors(cells: Cells) -> str:
    """Counts the floors of both pages that do not hold, or may not. The tables mark their rows."""
    missed = [name for name, line in cells.items() if line[RESULT_CELL] == report.FLOOR_MISSED]
    here = sum(name in HEADLINES for name in missed)
    unknown = sum(line[RESULT_CELL] in (report.UNDECIDED, report.UNSTEADY) for line in cells.values())
    sentence = f"Castor misses {here} of these floors, and {len(missed) - here} in the [further rows](../../{RESULTS})."
    return f"{sentence} The measurements could not decide {unknown} more." if unknown else sentence


def _table(page: Path) -> Cells:
    """The lines between the markers, by their first cells."""
    text = page.read_text().partition(BEGIN)[2].partition(END)[0]
    return {m[1]: m[2].split(" | ") for m in re.finditer(r"^\| (.+?) \| (.*) \|$", text, re.MULTILINE)}


def _replace(page: Path, lines: list[list[str]], caption: str) -> None:
    before, after = around_markers(page.read_text())
    table = "".join(f"| {' | '.join(line)} |\n" for line in lines)
    page.write_text(f"{before}{BEGIN}\n{table}\n{caption}\n{END}{after}")


def _numbers(cell: str) -> list[float]:
    return [float(text.replace(",", "")) for text in re.findall(r"\d[\d,.]*", cell)]


def _headlines(cells: Cells) -> dict[str, str]:
    """The rows of the manual with their titles."""
    titles = {name: title for name, title in HEADLINES.items() if name in cells}
    for row in ROWS:
        ratio = _numbers(cells[row.name][RATIO_CELL]) if row.name in cells else []
        if row.against == JAVA and ratio and ratio[0] < 1:
            titles.setdefault(row.name, cells[row.name][0])
    return titles


def _plot(titles: dict[str, str], cells: Cells) -> str:
    """A pair of bars for each row that has a ratio. A line marks the range of the rounds."""
    left, width, pair = 210, 340, 52
    shown = {title: cells[name] for name, title in titles.items() if name in cells and cells[name][RATIO_CELL] != "–"}
    longest = max((n for line in shown.values() for n in _numbers(line[CASTOR_CELL] + " " + line[OTHER_CELL])),
                  default=1)
    parts = ['<rect width="100%" height="100%" fill="#fff"/>',
             f'<text x="{left}" y="20" font-weight="bold">Messages a second</text>']
    for number, (title, line) in enumerate(shown.items()):
        top = 34 + number * pair
        parts.append(f'<text x="{left - 10}" y="{top + 24}" text-anchor="end">{html.escape(title)}</text>')
        for y, cell, product, colour in ((top, line[CASTOR_CELL], "Castor", "#1f6fb2"),
                                         (top + 21, line[OTHER_CELL], line[PRODUCT_CELL], "#b8bec6")):
            ends = [left + n / longest * width for n in _numbers(cell)]
            parts += [f'<rect x="{left}" y="{y}" width="{ends[0] - left:.0f}" height="18" fill="{colour}"/>',
                      f'<path d="M{min(ends):.0f} {y + 9}H{max(ends):.0f}" stroke="#111"/>',
                      f'<text x="{max(ends) + 6:.0f}" y="{y + 14}">{cell.split()[0]} {html.escape(product)}</text>']
    size = f'width="{left + width + 170}" height="{40 + len(shown) * pair}"'
    head = f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="13" fill="#111">'
    return "\n".join([head, *parts, "</svg>", ""])
