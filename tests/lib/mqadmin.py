"""mqadmin in a JVM that stays, and readers for what it prints."""
import base64
import json
import re
from typing import Any, NoReturn, Self

from tests.lib import builds
from tests.lib.checks import Failed
from tests.lib.clusters import Cluster
from tests.lib.drivers import Driver
from tests.lib.frames import relaxed_json


class MQAdmin:
    """The process of MQAdminDriver.java, which ends with the cluster. The tools write files to its directory."""

    def __init__(self, cluster: Cluster, *jvm: str) -> None:
        self.namesrv, self.directory = cluster.namesrv.address, cluster.directory / "mqadmin"
        command = builds.java(self.directory, "MQAdminDriver", builds.CLIENTS / "MQAdminDriver.java")
        command[1:1] = f"-Drocketmq.namesrv.addr={self.namesrv}", *jvm
        if cluster.super_user:
            user, password = cluster.super_user
            (self.directory / "conf").mkdir(parents=True, exist_ok=True)
            (self.directory / "conf/tools.yml").write_text(json.dumps({"accessKey": user, "secretKey": password}))
        self.driver = cluster.enter_context(Driver(self.directory, *command, env=cluster.client_env, seconds=60))

    def __call__(self, *words: object) -> "Result":
        """Runs one command of mqadmin, or one with @ of the driver."""
        if not str(words[0]).startswith("@"):
            words += ("-n", self.namesrv)
        out, err = (base64.b64decode(text).decode() for text in self.driver(*words).split(","))
        return Result(" ".join(map(str, words)), out, err)


class Result:
    """What a command printed."""

    def __init__(self, command: str, out: str, err: str) -> None:
        self.command, self.out, self.err = command, out, err

    def fail(self, message: str) -> NoReturn:
        raise Failed(f"{self.command}: {message}; output {self.out[:600]!r} {self.cause()!r}")

    def cause(self) -> str:
        """The innermost exception, which holds the answer of the server."""
        lines = [line for line in self.err.splitlines() if "Exception" in line and not line.startswith("\t")]
        return lines[-1] if lines else self.err[:300]

    def ok(self) -> Self:
        """The command worked: mqadmin tells that by an empty error stream only."""
        if self.err:
            self.fail("failed")
        return self

    def refused(self, code: int) -> Self:
        """The command failed with a response code."""
        if not re.search(rf"CODE: {code}\b", self.err):
            self.fail(f"want the code {code}")
        return self

    def has(self, *texts: str) -> Self:
        """The output contains each text."""
        for text in texts:
            if text not in self.ok().out:
                self.fail(f"want {text!r}")
        return self

    def match(self, pattern: str) -> re.Match[str]:
        """The groups of the first match of a pattern; ^ and $ are line ends."""
        found = re.search(pattern, self.ok().out, re.MULTILINE)
        if not found:
            self.fail(f"want a match of {pattern!r}")
        return found

    def lines(self) -> list[str]:
        return [line for line in self.ok().out.splitlines() if line.strip()]

    def table(self, first: str, gap: str = r"\s{2,}") -> list[dict[str, str]]:
        """Rows below the header that starts with the column `first`, as dictionaries without the # of the names.

        gap is what separates the columns of a row. The table ends at the first empty line.
        """
        lines = self.ok().out.splitlines()
        start = next((i for i, line in enumerate(lines) if line.startswith(first)), None)
        if start is None:
            self.fail(f"want a table with the column {first}")
        names = [name.strip() for name in lines[start].split("#")[1:]]
        rows = []
        for line in lines[start + 1:]:
            if not line.strip():
                break
            rows.append(dict(zip(names, re.split(gap, line.strip()), strict=False)))
        return rows

    def pairs(self, separator: str) -> dict[str, str]:
        """Lines `key SEPARATOR value` as a dictionary."""
        parts = (line.split(separator, 1) for line in self.ok().out.splitlines() if separator in line)
        return {key.strip(): value.strip() for key, value in parts}

    def json(self) -> Any:
        """The output as JSON; the tools write integer keys without quotes."""
        return relaxed_json(self.ok().out)
