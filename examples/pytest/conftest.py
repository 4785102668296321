"""Starts one broker for all tests. The command castor must be on PATH."""

import json
import subprocess
from collections.abc import Iterator

import pytest


@pytest.fixture(scope="session")
def castor() -> Iterator[dict[str, str]]:
    command = ["castor", "dev", "-single", "-watch-stdin", "-topic", "Orders", "-topic", "Payments:FIFO",
               "-topic", "Reminders:DELAY", "-ordered-group", "ledger"]
    # The end of the block closes the broker's standard input, and so does the death of pytest.
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        ready = process.stdout.readline()
        assert ready, "castor has not started; see its standard error"
        yield json.loads(ready)
