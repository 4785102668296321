"""The ways in which a client's request can depart from that of the official clients."""
import copy
import dataclasses
import re
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

Change = Callable[[Any], Any]
Place = tuple[str | int, ...]
ABSENT = object()
# These are the values of the fields that a sample does not have.
NEUTRAL = {"string": "", "bool": "false", "int32": "0", "int64": "0"}
FRAME = {"code": 0, "flag": 0, "language": "JAVA", "opaque": 1, "version": 513, "remark": "", "extFields": {},
         "serializeTypeCurrentRPC": "JSON"}


@dataclasses.dataclass
class Request:
    fields: dict[str, Any]
    body: Any = b""  # All but bytes is sent as JSON.
    frame: dict[str, Any] = dataclasses.field(default_factory=dict)  # It is the whole JSON header, once it is sent.


class Variant(NamedTuple):
    name: str
    part: str = "fields"
    place: Place = ()
    change: Change = lambda value: value
    rename: Change = lambda key: key
    # It is set if the value becomes another one. Only where Apache ignores that is the value redundant.
    spoils: bool = False

    def apply(self, request: Request) -> Request:
        parts = {self.part: copy.deepcopy(getattr(request, self.part))}
        *path, key = self.part, *self.place
        holder: Any = parts
        for step in path:
            holder = holder[step]
        value = self.change(holder.pop(key, None))
        if value is not ABSENT:
            holder[self.rename(key)] = value
        return dataclasses.replace(request, **parts)


SAMPLE, UNSENT = Variant("as the sample"), Variant("unsent")


def constant(value: object) -> Change:
    return lambda _: value


def capital(key: str) -> str:
    return key[0].swapcase() + key[1:]


def of_field(key: str, kind: str, is_in_sample: bool) -> Iterator[Variant]:
    """Yields the variants of a header's field, whose value is text."""
    def variant(what: str, change: Change, spoils: bool = False) -> Variant:
        return Variant(f"{key} {what}", "fields", (key,), lambda text: change(text or NEUTRAL[kind]), spoils=spoils)

    if is_in_sample:
        yield variant("absent", constant(ABSENT))
        yield variant("null", constant(None))
        yield Variant(f"{key} with a capital", "fields", (key,), rename=capital)
    yield variant("empty", constant(""))
    if kind == "string":
        yield variant("spoiled", lambda text: text[:-1] + "9" if text[-1:] != "9" else text[:-1] + "8", spoils=True)
        if is_in_sample:
            yield variant("in another case", str.swapcase, spoils=True)
            yield variant("as a number", constant(5), spoils=True)
    elif kind == "bool":
        yield variant("unquoted", lambda text: text == "true")
        yield variant("in another case", str.upper)
        yield variant("as a number", lambda text: int(text == "true"))
        yield variant("spoiled", lambda text: str(text != "true").lower(), spoils=True)
    else:
        yield variant("unquoted", int)
        yield variant("as a fraction", lambda text: f"{text}.0")
        yield variant("as a word", constant("undefined"))
        yield variant("spoiled", lambda text: str(int(text) + 1), spoils=True)


def of_members(part: str, sample: dict[str, Any], path: Place = ()) -> Iterator[Variant]:
    """Yields the variants of the members of a JSON object, at any depth."""
    for key, value in sample.items():
        place = (*path, key)
        name = ".".join(step for step in place if isinstance(step, str))
        for what, rename in _spellings(value).items():
            if rename(key) != key:
                yield Variant(f"{name} {what}", part, place, rename=rename)
        for what, change in {"absent": constant(ABSENT), "null": constant(None), **_forms(value)}.items():
            yield Variant(f"{name} {what}", part, place, change, spoils=what in ("spoiled", "in another case"))
        if isinstance(value, dict):
            yield from of_members(part, value, place)
        elif isinstance(value, list) and isinstance(value[0], dict):
            yield from of_members(part, value[0], (*place, 0))


def _spellings(value: object) -> dict[str, Change]:
    spellings: dict[str, Change] = {
        "with a capital": capital,
        "in capitals": str.upper,
        "with underscores": lambda key: re.sub("(?<=[a-z])(?=[A-Z])", "_", key).lower(),
        "with hyphens": lambda key: re.sub("(?<=[a-z])(?=[A-Z])", "-", key).lower(),
    }
    if isinstance(value, bool):
        spellings["with is"] = lambda key: "is" + capital(key)
    return spellings


def _forms(value: object) -> dict[str, Change]:
    forms: dict[str, Change] = {"empty": constant("")}
    if isinstance(value, bool):
        forms |= {"quoted": lambda v: str(v).lower(), "as a number": int, "as a letter": lambda v: "FT"[v],
                  "spoiled": lambda v: not v}
    elif isinstance(value, int):
        forms |= {"quoted": str, "as a fraction": float, "spoiled": lambda v: v + 1}
    elif isinstance(value, str):
        forms |= {"as a number": constant(1), "in another case": str.swapcase, "spoiled": lambda v: v + "9"}
    elif isinstance(value, list):
        # Lua has one type for lists and objects, so its encoders write an empty list as an object.
        forms |= {"without elements": constant([]), "as an empty object": constant({}),
                  "as its element": lambda v: v[0], "with a null": lambda v: [*v, None]}
    else:
        forms |= {"without members": constant({}), "as an empty list": constant([])}
    return forms


def of_receipt() -> Iterator[Variant]:
    """Yields the variants of the words of a pop's receipt."""
    def variant(what: str, change: Change) -> Variant:
        return Variant(f"extraInfo {what}", "fields", ("extraInfo",),
                       lambda text: " ".join(change(text.split(" "))), spoils=True)

    def replace(at: int, word: str) -> Change:
        return lambda words: [*words[:at], word, *words[at + 1:]]

    def cut(at: int) -> Change:
        return lambda words: words[:at]

    for at, name in enumerate(("start", "time", "duration", "revive queue", "retry", "broker", "queue", "offset")):
        yield variant(f"with 1 as its {name}", replace(at, "1"))
        yield variant(f"with a word as its {name}", replace(at, "null"))
        yield variant(f"cut before its {name}", cut(at))
    yield variant("with a further word", lambda words: [*words, "more"])


def of_batch() -> Iterator[Variant]:
    """Yields the variants of the numbers with which a batch's first message begins."""
    def add(at: int, amount: int) -> Change:
        return lambda data: data[:at] + (int.from_bytes(data[at:at + 4]) + amount).to_bytes(4) + data[at + 4:]

    for what, change in {"a size without itself": add(0, -4), "too large a size": add(0, 1000),
                         "a magic number": add(4, 5), "a wrong checksum": add(8, 5)}.items():
        yield Variant(f"body with {what}", "body", change=change, spoils=True)
