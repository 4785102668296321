"""Drives headless Chromium through ChromeDriver."""

import base64
import json
import os
import re
import shutil
import time
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

from tests.lib.checks import wait
from tests.lib.ports import free_ports, listens
from tests.lib.processes import Process

FLAGS = """--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking --hide-scrollbars
--disable-component-update --disable-sync --disable-dev-shm-usage --window-size=1360,1100
--disable-features=BackForwardCache,RenderDocument,SpareRendererForSitePerProcess""".split()
BACKSPACE, TAB, ENTER = "\ue003", "\ue004", "\ue007"
WAIT_SECONDS = 40
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Browser(Process):
    """One window. Links and buttons are operated with the Enter key."""

    def __init__(self, directory: Path) -> None:
        port = free_ports(1)[0]
        super().__init__(directory, "chromedriver", f"--port={port}", "--silent")
        self.downloads, self.base, self.port = directory / "Downloads", "", port
        self.endpoint = f"http://127.0.0.1:{port}/session"

    def start(self) -> None:
        self.launch().wait("the port", lambda: listens(self.port))
        flags = [*FLAGS, f"--user-data-dir={self.directory / 'profile'}", *["--no-sandbox"] * (os.geteuid() == 0)]
        options = {"binary": shutil.which("chromium"), "args": flags}
        self.endpoint += "/" + self.call("", capabilities={"alwaysMatch": {"goog:chromeOptions": options}})["sessionId"]
        self.devtools("Emulation.setTimezoneOverride", timezoneId="UTC")

    def call(self, path: str, **fields: object) -> Any:
        """Sends a WebDriver command."""
        try:
            with DIRECT.open(self.endpoint + path, json.dumps(fields).encode() if fields else None, 120) as response:
                return json.load(response)["value"]
        except urllib.error.HTTPError as error:
            raise RuntimeError(json.load(error)["value"]["message"]) from None

    def script(self, source: str, *args: object) -> Any:
        """Runs JavaScript in the page."""
        return self.call("/execute/sync", script=source, args=args)

    def open(self, path: str) -> None:
        """Loads a page of the console."""
        self.call("/url", url=self.base + path)

    def text(self) -> str:
        """Returns the visible content, with single spaces."""
        return " ".join(self.script("return document.querySelector('main')?.innerText ?? ''").split())

    def expect(self, pattern: str, reload: bool = False) -> None:
        """Waits until the content matches."""

        def matches() -> bool:
            found = re.search(pattern, self.text()) is not None
            if reload and not found:
                time.sleep(0.3)
                self.call("/url", url=self.call("/url"))
            return found

        wait(lambda: f"{pattern!r} in {self.text()[:1500]!r}", matches, WAIT_SECONDS)

    def keys(self, *keys: str) -> None:
        """Presses keys."""
        events = [{"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]
        self.call("/actions", actions=[{"type": "key", "id": "keyboard", "actions": events}])

    def press(self, pattern: str, navigates: bool = True, **fields: str) -> None:
        """Activates the last link or button whose text matches, after filling in its form."""
        source = """
            const [pattern, fields] = arguments;
            const control = [...document.querySelectorAll('a, button')].findLast(c => c.innerText.match(pattern));
            for (const name in fields) if (control) control.form.elements[name].value = fields[name];
            control?.focus();
            return Boolean(control);"""
        if not self.script(source, f"^{pattern}$", fields):
            raise RuntimeError(f"no control {pattern!r} in {self.text()[:1500]!r}")
        if navigates:
            self.enter(pattern)
        else:
            self.keys(ENTER)

    def enter(self, control: str) -> None:
        """Presses the Enter key in the control that has the focus, and waits for the next page."""
        self.script("window.leaving = true")
        self.keys(ENTER)
        loaded = "return !window.leaving && document.readyState === 'complete'"
        wait(f"the page of {control!r}", lambda: self.script(loaded), WAIT_SECONDS)

    def devtools(self, command: str, **parameters: object) -> Any:
        """Sends a command of Chromium's own protocol."""
        return self.call("/goog/cdp/execute", cmd=command, params=parameters)

    def resize(self, width: int, height: int = 900) -> None:
        """Sets the size of the viewport, which can be narrower than a window."""
        self.devtools("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1,
                      mobile=False)

    def hover(self, selector: str, pattern: str) -> None:
        """Keeps the pointer on the last element of a selector until the content matches. New alerts can move it."""

        def matches() -> bool:
            x, y = self.script("""
                const element = [...document.querySelectorAll(arguments[0])].at(-1);
                element.scrollIntoView({block: "center", behavior: "instant"});
                const box = element.getBoundingClientRect();
                return [box.x + box.width / 2, box.y + box.height / 2];""", selector)
            self.devtools("Input.dispatchMouseEvent", type="mouseMoved", x=x, y=y)
            return re.search(pattern, self.text()) is not None

        wait(lambda: f"{pattern!r} in {self.text()[:1500]!r}", matches, WAIT_SECONDS)

    def type(self, selector: str, *keys: str) -> None:
        """Presses keys in a field."""
        self.script("document.querySelector(arguments[0]).focus()", selector)
        self.keys(*keys)

    def overflows(self) -> list[str]:
        """Describes what must be scrolled sideways."""
        return self.script("""
            return [...document.querySelectorAll('html, aside, .scroll, section, article')]
                .filter(e => e.scrollWidth > e.clientWidth + 1)
                .map(e => `${e.tagName} has ${e.scrollWidth} of ${e.clientWidth} px: ${e.innerText.slice(0, 80)}`);""")

    def screenshot(self, name: str) -> None:
        """Saves a picture in the folder $SCREENSHOTS, if that is set."""
        if folder := os.environ.get("SCREENSHOTS"):
            Path(folder, f"{name}.png").write_bytes(base64.b64decode(self.call("/screenshot")))
