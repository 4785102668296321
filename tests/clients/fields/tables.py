"""Reads the requests of producers and consumers, with their fields and members, from Castor's source."""
import functools
import re

from tests.lib import REPOSITORY


def source(pattern: str) -> str:
    return "\n".join(file.read_text() for file in sorted(REPOSITORY.glob(pattern)))


def _between(text: str, begin: str, end: str) -> str:
    return text[text.index(begin):].partition(end)[0]


@functools.cache
def numbers() -> dict[str, int]:
    return {name: int(n) for name, n in re.findall(r"(\w+) +Request = (\d+)", source("remoting/code/*.go"))}


@functools.cache
def relayed() -> set[str]:
    """Returns the requests that a proxy serves."""
    text = source("proxy/internal/relay/relay.go")
    lists = "".join(re.findall(r"\[\]code\.Request\{(.*?)\}", text, re.DOTALL))
    return {*re.findall(r"code\.(\w+)", lists), *re.findall(r"x\.route\(code\.(\w+)", text)}


def of_clients() -> set[str]:
    """Returns the requests that a broker or a proxy serves to producers and consumers."""
    routes = _between(source("broker/internal/rpc/routes.go"), ") clientRoutes()", "\n}\n")
    return {*re.findall(r"row\(code\.(\w+)", routes), *relayed()}


@functools.cache
def _declared(package: str, struct: str) -> dict[str, str]:
    """Returns the Go types of a struct's fields, by their names on the wire."""
    found: dict[str, str] = {}
    for line in _between(source(f"remoting/{package}/*.go"), f"type {struct} struct {{", "\n}").splitlines()[1:]:
        if field := re.match(r'\t\w+ +(\S+) +`\w+:"(\w+)', line):
            found[field[2]] = field[1]
        elif embedded := re.fullmatch(r"\t(\w+)", line):
            found |= _declared(package, embedded[1])
    return found


@functools.cache
def header(request: str) -> dict[str, str]:
    """Returns the fields of a request's header, each with string, bool, int32 or int64."""
    row = re.search(rf"code\.{request}: +\{{of\[(\w+)\]", source("remoting/header/table_test.go"))
    fields = _declared("header", row[1]) if row else {}
    return {key: kind.removeprefix("Opt[").removesuffix("]") for key, kind in fields.items()}


def lacking_members(struct: str, sample: dict[str, object]) -> list[str]:
    """Returns the members of a body's type, at any depth, that a sample lacks."""
    lacking = []
    for name, kind in _declared("body", struct).items():
        value = sample.get(name)
        inner = value[0] if isinstance(value, list) else value
        if value is None:
            lacking.append(name)
        elif isinstance(inner, dict):
            lacking += lacking_members(kind.lstrip("[]*"), inner)
    return lacking
