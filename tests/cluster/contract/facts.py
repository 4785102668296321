"""Facts, their files, and how they are read from JSON."""

import itertools
import json
import re
from collections.abc import Iterator

Facts = set[tuple[str, str]]  # Each is a subject, and something that is true of it.


def format_facts(facts: Facts) -> str:
    """Returns a line for each subject, with tabs before its facts."""
    return "".join("\t".join([subject, *(fact for _, fact in group)]) + "\n"
                   for subject, group in itertools.groupby(sorted(facts), lambda pair: pair[0]))


def parse_facts(text: str) -> Facts:
    rows = [line.split("\t") for line in text.splitlines() if not line.startswith("#")]
    return {(row[0], fact) for row in rows for fact in row[1:]}


def fields(value: object, path: str = "") -> Iterator[str]:
    """Yields the path and the type of each value. Ports and folders in keys become N."""
    if isinstance(value, dict):
        yield f"{path}:object"
        for key, item in value.items():
            yield from fields(item, path + "." + re.sub(r"\d{4,}|/.*", "N", key))
    elif isinstance(value, list):
        yield f"{path}:array"
        for item in value:
            yield from fields(item, path + "[]")
    elif value is not None:
        yield path + {bool: ":boolean", str: ":string"}.get(type(value), ":number")


def json_fields(text: str) -> set[str]:
    """Reads one document, or one on each line. Other text has no fields."""
    for documents in ([text], text.splitlines()):
        try:
            return {field for document in documents for field in fields(json.loads(document))}
        except ValueError:
            continue
    return set()
