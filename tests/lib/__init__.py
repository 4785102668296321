"""What the Python suites share. docs/internals/testing.md gives an overview."""

import os
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
BIN = Path(os.environ.get("CASTOR_BIN") or REPOSITORY / "bin").absolute()
CASTOR = BIN / "castor"
