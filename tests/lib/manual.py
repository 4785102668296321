"""The commands that the manual prints."""

import re
import textwrap

from tests.lib import REPOSITORY
from tests.lib.checks import check


def blocks(page: str, heading: str) -> list[str]:
    """Returns the sh blocks of one section of a page."""
    section = (REPOSITORY / "docs" / page).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    found = [textwrap.dedent(block) for block in re.findall(r"^ *```sh\n(.*?)^ *```", section, re.S | re.M)]
    check(found, f"{page} has no commands under {heading}")
    return found
