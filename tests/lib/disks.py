"""Small disks in memory and loop devices, in a mount namespace of the test's own."""

import contextlib
import fcntl
import os
import shutil
import struct
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Self

from tests.lib.checks import Failed, check
from tests.lib.processes import execute, output

INSIDE = "CASTOR_TEST_MOUNTS"


def enter_namespace(unshare: Sequence[str] = ("unshare", "--map-root-user", "--mount")) -> None:
    """Starts this program again where it may mount, unless it runs there."""
    if INSIDE not in os.environ:
        os.execvpe(unshare[0], [*unshare, *sys.orig_argv], {**os.environ, INSIDE: "1"})


def enter_loop_namespace(*file_systems: str) -> str:
    """Is enter_namespace for a LoopDisk, which needs the real root. Returns what the machine lacks, or ""."""
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    if os.geteuid() != 0:
        return "loop devices need root"
    for program in "unshare", *(f"mkfs.{name}" for name in file_systems):
        if not shutil.which(program):
            return f"{program} is not installed"
    if refusal := execute("unshare", "--mount", "true").stderr:
        return f"there is no mount namespace: {refusal.strip()}"
    enter_namespace(("unshare", "--mount"))
    for name in file_systems:
        try:
            with tempfile.TemporaryDirectory() as folder, LoopDisk(Path(folder, "probe"), name):
                pass
        except Failed as error:
            return f"{name} cannot be mounted on a loop device: {' '.join(str(error).split())}"
    return ""


@contextlib.contextmanager
def small_disk(folder: Path, size: int) -> Iterator[None]:
    folder.mkdir(parents=True)
    output("mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", folder)
    try:
        yield
    finally:
        output("umount", "--lazy", folder)


class LoopDisk:
    """A new file system in a sparse image beside its folder. Its device is freed with its mount."""

    SIZE = 16 << 30
    # The request of ext4 and XFS that ends all writes, and its flag to flush neither data nor the journal.
    SHUTDOWN, NO_FLUSH = 0x8004587D, 2

    def __init__(self, folder: Path, file_system: str) -> None:
        self.folder, self.image, self.file_system = folder, folder.with_suffix(".img"), file_system

    def __enter__(self) -> Self:
        self.folder.mkdir(parents=True)
        with self.image.open("wb") as image:
            image.truncate(self.SIZE)
        output(f"mkfs.{self.file_system}", "-q", self.image)
        self._mount()
        return self

    def _mount(self) -> None:
        output("mount", "-o", "loop", self.image, self.folder)

    def cut(self) -> None:
        """Leaves the image as a power loss would. Every access fails until remount."""
        folder = os.open(self.folder, os.O_RDONLY)
        try:
            device = os.fstat(folder).st_dev
            backing = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/loop/backing_file")
            check(backing.exists() and self.image.samefile(backing.read_text().strip()),
                  f"{self.folder} is not on the test's own disk")
            fcntl.ioctl(folder, self.SHUTDOWN, struct.pack("I", self.NO_FLUSH))
        finally:
            os.close(folder)

    def remount(self) -> None:
        output("umount", self.folder)
        self._mount()

    def __exit__(self, *_: object) -> None:
        execute("umount", "--lazy", self.folder)  # A remount may have failed.
