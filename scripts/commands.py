#!/usr/bin/env python3
"""Lists the commands and flags that the help texts of castor binaries show: commands.py BINARY...

Each line has a command, a colon and its flags. A flag ends in "=" if it takes a value, and in "?" if the help of a
parent command shows it for a subcommand. The output for all releases is cmd/castor/testdata/released.txt.
"""

import re
import subprocess
import sys

PARENTS = {"", "admin", "bench", "cold", "config", "consumer", "group", "host", "mirror", "store", "topic", "user"}


def flags_in(command: str, text: str) -> set[str]:
    if command.startswith("admin "):
        return {
            name + ("=" if f"<{long[2:]}>" in text else "")
            for short, long in re.findall(r"(?m)^ +(?:(-\w+),)?(--[\w-]+(?: [a-z]+(?=  ))?)", text)
            for name in (short, long)
            if name and " " not in name  # A few of Apache's long names have a space.
        }
    flags = {name + ("=" if value else "") for name, value in re.findall(r"(?m)^  (-[\w.-]+)( \S)?", text)}
    if flags or command not in PARENTS:
        return flags
    usage = " ".join(re.findall(r"(?m)(?:usage: |^or: |^)castor .*", text))
    return {name + "?" for name in re.findall(r"[ \[|](-[a-z]+) [A-Z]", usage)}


def visit(binary: str, command: str, found: dict[str, set[str]]) -> None:
    done = subprocess.run([binary, *command.split(), "-h"], capture_output=True, text=True, timeout=30, check=False)
    text = (done.stdout + done.stderr).partition("\nExample:")[0]
    found.setdefault(command, set()).update(flags_in(command, text))
    for alias in re.findall(r"\(also as (mq\w+)\)", text):
        found.setdefault(alias, set())
    if command in PARENTS:
        names = re.findall(r"(?m)^ {2,3}([a-z]\w+) +\S", text) + re.findall(rf": castor {command} ([a-z]+) ", text)
        for name in set(names) - {"castor", "mqadmin"}:
            visit(binary, f"{command} {name}".strip(), found)


def main(binaries: list[str]) -> None:
    found: dict[str, set[str]] = {}
    for binary in binaries:
        visit(binary, "", found)
    for command in sorted(found.keys() - {""}):
        print(f"{command}:", *sorted(found[command]))


if __name__ == "__main__":
    main(sys.argv[1:])
