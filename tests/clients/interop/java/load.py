#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../../../.." && pwd)" exec python3 "$0" "$@"'
"""Runs Load of the Java suite: load.py NAMESRV TOPIC [THREADS [PER_SECOND]]. It is meant for castor chaos -load."""
import os
import sys
import tempfile
from pathlib import Path

from tests.clients.interop.java.run import command

if __name__ == "__main__":
    os.execvp("java", [*command(Path(tempfile.mkdtemp(prefix="castor-load-")), "Load"), *sys.argv[1:]])
