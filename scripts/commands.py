#!/usr/bin/env python3
"""Adds the commands and flags that the help texts of a castor binary show to a list: commands.py BINARY LIST

Each line has a command, a colon and its flags. A flag ends in "=" if it takes a value, and in "?" if an early release
showed it in the help of a parent command. The list for all releases is cmd/castor/testdata/released.txt.
"""

import re
import subprocess
import sys
from pathlib import Path


def flags_in(command: str, text: str) -> set[str]:
    if command.startswith("admin "):
        return {
            name + ("=" if f"<{long[2:]}>" in text else "")
            for short, long in re.findall(r"(?m)^ +(?:(-\w+),)?(--[\w-]+(?: [a-z]+(?=  ))?)", text)
            for name in (short, long)
            if name and " " not in name  # A few of Apache's long names have a space.
        }
    return {name + ("=" if value else "") for name, value in re.findall(r"(?m)^  (-[\w.-]+)( \S)?", text)}


def visit(binary: str, command: str, found: dict[str, set[str]]) -> None:
    done = subprocess.run([binary, *command.split(), "-h"], capture_output=True, text=True, timeout=30, check=True)
    text = (done.stdout + done.stderr).partition("\nExample:")[0]
    found.setdefault(command, set()).update(flags_in(command, text))
    for alias in re.findall(r"\(also as (mq\w+)\)", text):
        found.setdefault(alias, set())
    if re.search(r"(?m)^usage: [a-z ]+ \[?COMMAND\b", text):
        for name in set(re.findall(r"(?m)^ {2,3}([a-z][\w-]+) +\S", text)) - {"castor", "mqadmin"}:
            visit(binary, f"{command} {name}".strip(), found)


def main(binary: str, listed: Path) -> None:
    rows = (line.partition(":") for line in listed.read_text().splitlines())
    found = {command: set(flags.split()) for command, _, flags in rows}
    visit(binary, "", found)
    listed.write_text("".join(" ".join([f"{command}:", *sorted(found[command])]) + "\n"
                              for command in sorted(found.keys() - {""})))


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(sys.argv[1], Path(sys.argv[2]))
