"""The manual's steps for finding a slow consumer, with the applications of Parcels.java."""

import re
from pathlib import Path

from tests.clients.interop.console.browser import Browser

MANUAL = Path(__file__).parents[4] / "docs/operate/console.md"


def row(b: Browser, name: str) -> dict[str, str]:
    """Returns the cells, by heading, of the first row that begins with a link whose text ends with the name."""
    cells: dict[str, str] = b.script("""
        const link = [...document.querySelectorAll('td:first-child a')].find(a => a.innerText.endsWith(arguments[0]));
        const headings = link.closest('table').querySelectorAll('th');
        return Object.fromEntries([...link.closest('tr').cells].map((c, i) => [headings[i].innerText, c.innerText]));
        """, name)
    return cells


def find_the_slow_consumer(b: Browser) -> None:
    """Uses only the names that the manual prints in bold, in their order."""
    section = MANUAL.read_text().split("## Find the slow consumer")[1].split("\n## ")[0]
    consumers, reason, completed, produced, clients, stacks = re.findall(r"\*\*(.+?)\*\*", section)[:6]
    b.open("/")
    b.press(consumers)
    b.expect(rf"{completed} Clients packing Slow client .*It completes", reload=True)  # It is the first row.
    b.screenshot("slow-consumer")
    slow, healthy = row(b, "packing"), row(b, "labels")
    assert "@table-2 holds" in slow[reason] and float(slow[completed]) < float(slow[produced]), slow
    assert healthy["State"] == "Keeping up" and float(healthy[completed]) > float(slow[completed]), healthy
    assert b.script("return document.querySelector('tbody tr .trend') && document.querySelector('tbody tr .bad')")

    b.press("packing")
    b.expect(rf"Delete Slow client · The client \S+@table-2 holds .* {clients} Client ", reload=True)
    b.screenshot("slow-group")
    lags = [int(row(b, name)["Lag"].replace(",", "")) for name in ("@table-1", "@table-2")]
    assert lags[1] > 4 * lags[0], lags
    b.press(r"\S+@table-2")
    b.expect(f"{stacks}.*Parcels.waitForTheScales", reload=True)

    b.open("/producers")
    b.expect(r"parcel-desk \S+ 127.0.0.1:\d+ JAVA 5", reload=True)
