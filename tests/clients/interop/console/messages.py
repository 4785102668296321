"""Searching messages, reading their bodies, and sending one again."""

import base64
import gzip
import json
import subprocess

from tests.clients.interop.console.browser import Browser
from tests.lib import CASTOR

MARKUP = "<b id=markup>"
PADDING_MESSAGES = 70
# Until window.mode is "pass", a part of a search hangs or fails.
HOLD_FETCH = """
    const realFetch = fetch;
    fetch = (url, options) => window.mode === 'pass' ? realFetch(url, options) :
        new Promise((_, reject) => window.mode === 'fail' ? reject() : options.signal.onabort = reject);"""


def produce(name_server: str, topic: str, *messages: tuple[str, bytes]) -> None:
    """Sends pairs of a key and a body."""
    lines = (json.dumps({"keys": key, "tag": "paid", "bodyBase64": base64.b64encode(body).decode()})
             for key, body in messages)
    subprocess.run([CASTOR, "produce", topic, "-json", "-n", name_server], input="\n".join(lines).encode(),
                   check=True, capture_output=True)


def inspect(b: Browser, name: str) -> None:
    """Checks that the page fits a phone and a laptop, and that no body has become markup."""
    assert not b.script("return document.querySelector('#markup')"), name
    language = b.script("return document.documentElement.lang")
    for width in 390, 1360:
        b.resize(width, 1100)
        b.screenshot(f"{name}-{language}-{width}")
        assert not b.overflows(), (name, width, b.overflows())


def inspect_in_both_languages(b: Browser, name: str) -> None:
    for other in "中文", "English":
        inspect(b, name)
        b.press(other)


def long_search(b: Browser, name_server: str) -> None:
    """Large bodies make the search take several requests."""
    order = json.dumps({"客户": {"id": 2**64 - 1}, "note": MARKUP}).encode()
    padding = [("padding", gzip.compress(bytes(3 << 20)))] * (PADDING_MESSAGES // 2)
    produce(name_server, "library", ("oldest", order), *padding, ("middle", order), *padding)
    hold = b.devtools("Page.addScriptToEvaluateOnNewDocument", source=HOLD_FETCH)
    b.open("/messages")
    b.press("Show", topic="library", where=f"body.客户.id = {2**64 - 1}")
    inspect_in_both_languages(b, "searching")
    b.devtools("Page.removeScriptToEvaluateOnNewDocument", **hold)
    b.expect("Stop the search No match so far")
    assert 0 < b.script("return document.querySelector('progress').position") < 1
    b.press("Stop the search", navigates=False)
    b.expect("Continue the search No match so far")
    for mode, pattern in ("fail", "was interrupted"), ("pass", f"examined: {PADDING_MESSAGES + 2}. There are no older"):
        b.script("window.mode = arguments[0]", mode)
        b.press("Continue the search", navigates=False)
        b.expect(pattern)
    b.expect(f"^(?!.*the search).*not JSON[^:]*: {PADDING_MESSAGES} .* 36 paid middle .* 0 paid oldest")
    inspect(b, "searched")


def bodies(b: Browser, name_server: str) -> None:
    """Each body opens in its format, and the topic has a chart."""
    shown = {
        "protobuf": (b"\x08\x96\x01\x12\x0f\x0a\x0d" + MARKUP.encode(), f'1: 150 2 {{ 1: "{MARKUP}" }}'),
        "binary": (bytes(range(255, 0, -1)), "00000000 ff fe fd"),
        "deep": (b"[" * 50_000 + b"]" * 50_000, "Only the first 32 levels"),
    }
    produce(name_server, "library", *((key, body) for key, (body, _) in shown.items()))
    for key, (_, pattern) in shown.items():
        b.open(f"/messages?topic=library&where=KEYS='{key}'")
        b.press("….*")
        b.expect(pattern)
        inspect(b, key)
    b.press("library")
    b.expect("Type NORMAL .*Messages in per minute [1-9]")
    inspect_in_both_languages(b, "chart")


def find_the_failed_order(b: Browser, name_server: str) -> None:
    """A customer's order is found by its JSON. It ends at the question whether to send it again."""
    produce(name_server, "checkout", ("order-3001", b'{"customer":{"name":"Ada"},"items":[{"sku":"tea"}]}'))
    b.open("/messages")
    b.press("Show", topic="checkout", where="body.customer.name = 'Ada'")
    b.press("….*")
    b.expect("order-3001.*warehouse Dead .*Failed attempts", reload=True)
    inspect_in_both_languages(b, "order")
    b.press("Send again")
    b.expect("of checkout to warehouse again")
    inspect(b, "send-again")
