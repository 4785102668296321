"""The code blocks of docs/migrate/migration.md."""

import os
import re
import subprocess
import textwrap
from collections.abc import Mapping

from tests.lib import BIN, REPOSITORY
from tests.lib.checks import check, expect
from tests.lib.processes import execute


class Page:
    """Finds each block of the numbered steps by a text that only it contains."""

    def __init__(self) -> None:
        sections = re.split(r"^## ", (REPOSITORY / "docs/migrate/migration.md").read_text(), flags=re.MULTILINE)
        steps = "".join(section for section in sections if section[0].isdigit())
        blocks = re.findall(r"^ *```\w+\n(.*?)^ *```", steps, re.DOTALL | re.MULTILINE)
        self.blocks = [textwrap.dedent(block) for block in blocks]
        self.unused = set(self.blocks)

    def block(self, marker: str) -> str:
        found = {block for block in self.blocks if marker in block}
        expect(len(found), 1, f"the number of blocks with {marker!r}")
        self.unused -= found
        return found.pop()

    def keys(self, marker: str, **addresses: object) -> dict[str, object]:
        """Returns a block of keys, with the test's own addresses and paths in place of the examples."""
        keys = dict(line.split("=", 1) for line in self.block(marker).splitlines())
        check(addresses.keys() <= keys.keys(), f"the block with {marker!r} lacks one of {list(addresses)}")
        return {**keys, **addresses}

    def run(self, marker: str, variables: Mapping[str, str]) -> subprocess.CompletedProcess[str]:
        """Runs a block of commands until one fails."""
        return execute("sh", "-euc", self.block(marker), env={**variables, "PATH": f"{BIN}:{os.environ['PATH']}"})
