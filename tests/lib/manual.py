"""The commands that the manual prints, and its samples of their output."""

import re
import textwrap
from collections.abc import Sequence

from tests.lib import REPOSITORY
from tests.lib.checks import check, expect

_VARYING = re.compile("|".join([
    r"\(Castor \S+\)", r"/\S*/cluster/", r"\b(mq|ns)\d\b",  # A version, the operator's folder, or a host.
    r"\bmq-proxy-\w+-\w+", r"\w{3} \w{3} \d+ [\d:]{8} \d{4}",  # The pod of a Deployment, or a time of Helm.
    r"\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-][\d:]+)", r"\b[0-9a-fA-F]{8,}\b", r"\b(\d[\d.]*(h|ms|m|s))+\b",
    r"<?\d+(\.\d+)*( ([KMGT]i)?B\b|[KMG]\b)?",
]))
_WAIT = re.compile(r"waiting[:,] |Waiting: |It may need the other hosts")


def _steps(page: str, heading: str) -> list[tuple[str, str]]:
    """Returns each sh block of a section with the sample that follows it, which may be empty."""
    section = (REPOSITORY / "docs" / page).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    steps: list[tuple[str, str]] = []
    for language, block in re.findall(r"^ *```(sh|text)\n(.*?)^ *```", section, re.S | re.M):
        text = textwrap.dedent(block)
        steps.append((text, "") if language == "sh" else (steps.pop()[0], text))
    check(steps, f"{page} has no commands under {heading}")
    return steps


def blocks(page: str, heading: str) -> list[str]:
    """Returns the sh blocks of one section of a page."""
    return [commands for commands, _ in _steps(page, heading)]


def compare(page: str, heading: str, outputs: Sequence[str | None]) -> None:
    """Checks that the samples of a section show the whole outputs of its sh blocks.

    What Match of internal/testkit/manual ignores may differ. On real hosts, so may the order of the lines, which host
    has which role, and the lines that report a wait. None stands for an output that another test compares.
    """
    steps = _steps(page, heading)
    expect(len(outputs), len(steps), f"the number of outputs for {heading}")
    wrong = [f"{page} shows\n{sample}\nbut {commands}prints\n{output}"
             for (commands, sample), output in zip(steps, outputs, strict=True)
             if sample and output is not None and _normalize(sample) != _normalize(output)]
    check(not wrong, "\n".join(wrong))


def _normalize(text: str) -> list[str]:
    lines = (" ".join(line.split()) for line in text.splitlines())
    return sorted(_VARYING.sub("0", line) for line in lines if line and not _WAIT.match(line))
