"""Small disks in memory, in a mount namespace of the test's own."""

import contextlib
import os
import sys
from collections.abc import Iterator
from pathlib import Path

from tests.lib.processes import output

INSIDE = "CASTOR_TEST_MOUNTS"


def enter_namespace() -> None:
    """Starts this program again where it may mount, unless it runs there."""
    if INSIDE not in os.environ:
        os.execvpe("unshare", ["unshare", "--map-root-user", "--mount", *sys.orig_argv], {**os.environ, INSIDE: "1"})


@contextlib.contextmanager
def small_disk(folder: Path, size: int) -> Iterator[None]:
    folder.mkdir(parents=True)
    output("mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", folder)
    try:
        yield
    finally:
        output("umount", "--lazy", folder)
