"""File systems on loop devices, with the limits of a cloud disk. They need root."""

import contextlib
import ctypes
import functools
import math
import os
import struct
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

from tests.lib.checks import check, wait
from tests.lib.processes import execute, output

# Requests a second, bytes a second, and the seconds of one request.
CLOUD, UNLIMITED = (3000, 125e6, 0.001), (math.inf, math.inf, 0)
QUEUE_SETTINGS = {"max_sectors_kb": "256", "read_ahead_kb": "128", "write_cache": "write through"}
CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000


@functools.cache
def enter_namespaces() -> str:
    """Gives this process its own mounts and network, and returns a path to its former mount namespace."""
    former = os.open("/proc/self/ns/mnt", os.O_RDONLY)
    check(ctypes.CDLL(None).unshare(CLONE_NEWNS | CLONE_NEWNET) == 0, "new namespaces need root")
    output("mount", "--make-rprivate", "/")
    output("ip", "link", "set", "lo", "up")
    return f"/proc/{os.getpid()}/fd/{former}"


def create_image(image: Path) -> None:
    image.unlink(missing_ok=True)
    output("mkfs.ext4", "-q", "-m0", "-E", "lazy_itable_init=1,lazy_journal_init=1", "-J", "size=128", image, "12G")


@contextlib.contextmanager
def mounted(image: Path, folder: Path) -> Iterator[Path]:
    """Mounts an image without limits, and yields the folder of its device in sysfs."""
    folder.mkdir(parents=True, exist_ok=True)
    device = Path(output("losetup", "--find", "--show", "--direct-io=on", image).strip())
    try:
        output("mount", "-o", "noinit_itable,noatime", device, folder)
    finally:
        output("losetup", "--detach", device)  # This takes effect when the mount ends.
    try:
        yield Path("/sys/block", device.name)
    finally:
        wait(f"the unmounting of {folder}", lambda: execute("umount", folder).returncode == 0)


class Disk(contextlib.ExitStack):
    """An image behind cloud_disk.c. It has no limits at first, and forgets all writes in the end."""

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.folder = folder

    def mount(self, image: Path) -> None:
        program, file = self.folder.with_name("cloud_disk"), self.folder.with_suffix(".fuse")
        file.touch()
        if not program.exists():
            output("cc", "-O2", "-o", program, Path(__file__).with_suffix(".c"), "-lm")
        with open("/dev/fuse", "r+b", buffering=0) as fuse:
            options = f"fd={fuse.fileno()},rootmode=100000,user_id=0,group_id=0".encode()
            check(ctypes.CDLL(None).mount(b"disk", bytes(file), b"fuse", 0, options) == 0, f"cannot mount {file}")
            self.callback(output, "umount", "--lazy", "--no-canonicalize", file)
            # As the last process of this namespace, the model would wait for itself to unmount its file system.
            self.model = self.enter_context(subprocess.Popen(
                ["nsenter", f"--mount={enter_namespaces()}", program, str(fuse.fileno()), image],
                stdin=subprocess.PIPE, bufsize=0, pass_fds=[fuse.fileno()], start_new_session=True))
        self.device = self.enter_context(mounted(file, self.folder))
        for name, value in QUEUE_SETTINGS.items():
            setting = self.device / "queue" / name
            self.callback(setting.write_text, setting.read_text())
            setting.write_text(value)

    def limit(self, limits: tuple[float, float, float] = CLOUD, stall: float = 0) -> None:
        """Sets the limits. The disk answers nothing for the seconds of the stall, or until the next call."""
        assert self.model.stdin
        self.model.stdin.write(struct.pack("4d", *limits, time.monotonic() + stall))

    def reads(self) -> int:
        return int((self.device / "stat").read_text().split()[0])

    def requests(self) -> int:
        return self.reads() + int((self.device / "stat").read_text().split()[4])

    def bytes_until(self, percent: int) -> int:
        """Returns the size of a file that would make the disk that full."""
        usage = os.statvfs(self.folder)
        return (usage.f_bavail - usage.f_blocks * (100 - percent) // 100) * usage.f_frsize


@contextlib.contextmanager
def empty(folder: Path) -> Iterator[Disk]:
    """Mounts a new disk at a folder. This process then has its own mounts and network."""
    enter_namespaces()
    folder.parent.mkdir(parents=True, exist_ok=True)
    create_image(image := folder.with_suffix(".image"))
    with Disk(folder) as disk:
        disk.mount(image)
        yield disk
