"""Evicts the benchmark's own files from the page cache, and checks the result."""

import contextlib
import ctypes
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

from tests.lib.checks import wait

CGROUPS = Path("/sys/fs/cgroup")
PROCESS_MADVISE, MADV_PAGEOUT = 440, 21


def evict(folder: Path) -> None:
    """Drops the pages of the files under folder. Pages that a process has mapped stay."""
    for parent, _, names in os.walk(folder):
        for name in names:
            file = Path(parent, name)
            if file.is_file():
                with contextlib.suppress(FileNotFoundError), file.open("rb") as opened:
                    os.fsync(opened)  # Only clean pages can be dropped.
                    os.posix_fadvise(opened.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def evict_mapped(pid: int, folder: Path) -> None:
    """Is evict for a folder whose files a running process may have mapped. It needs CAP_SYS_NICE."""
    evict(folder)  # This writes the dirty pages.
    process = os.pidfd_open(pid)
    try:
        for line in Path(f"/proc/{pid}/maps").read_text().splitlines():
            if str(folder) in line:
                low, high = (int(address, 16) for address in line.split()[0].split("-"))
                span = (ctypes.c_size_t * 2)(low, high - low)
                # A range that was unmapped meanwhile fails. The caller checks the outcome with cached_bytes.
                ctypes.CDLL(None).syscall(PROCESS_MADVISE, process, span, 1, MADV_PAGEOUT, 0)
    finally:
        os.close(process)
    evict(folder)


def read(file: Path) -> None:
    """Brings a file into the page cache in small pages, as the writes of a broker do."""
    buffer = bytearray(1 << 20)
    with file.open("rb", buffering=0) as opened:
        os.posix_fadvise(opened.fileno(), 0, 0, os.POSIX_FADV_RANDOM)
        while opened.readinto(buffer):
            pass


def _own_cgroup() -> Path:
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    return CGROUPS / f"memory{own['memory']}" if "memory" in own else CGROUPS / own[""].lstrip("/")


def move(pid: int, cgroup: Path) -> None:
    """Counts a process's further memory in a cgroup."""
    with contextlib.suppress(ProcessLookupError):
        (cgroup / "cgroup.procs").write_text(str(pid))


@contextlib.contextmanager
def inside(cgroup: Path) -> Iterator[None]:
    """Has this process in a cgroup meanwhile. The processes that it starts stay there."""
    former = _own_cgroup()
    move(os.getpid(), cgroup)
    try:
        yield
    finally:
        move(os.getpid(), former)


def release(cgroup: Path) -> None:
    """Moves the processes of a cgroup to that of this process."""
    for pid in (cgroup / "cgroup.procs").read_text().split():
        move(int(pid), _own_cgroup())


def memory_cgroup(owner: contextlib.ExitStack, name: str, cap_bytes: int) -> Path:
    """Returns a new cgroup of either version, whose cap includes the page cache. It needs root."""
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    parent = CGROUPS / f"memory{own['memory']}" if "memory" in own else CGROUPS
    cgroup = parent / name
    cgroup.mkdir()
    owner.callback(wait, f"the end of {cgroup}", lambda: _remove_if_empty(cgroup))
    (cgroup / ("memory.limit_in_bytes" if "memory" in own else "memory.max")).write_text(str(cap_bytes))
    return cgroup


def _remove_if_empty(cgroup: Path) -> bool:
    with contextlib.suppress(OSError):
        cgroup.rmdir()
    return not cgroup.exists()


def evict_cgroup(cgroup: Path) -> None:
    """Drops the clean pages that a cgroup's processes have read, with mapped ones and those of folders."""
    if (cgroup / "memory.force_empty").exists():
        (cgroup / "memory.force_empty").write_text("0")
        return
    with contextlib.suppress(BlockingIOError):  # The anonymous memory stays.
        (cgroup / "memory.reclaim").write_text((cgroup / "memory.current").read_text())


def cached_bytes(files: list[Path]) -> int:
    """Returns how many bytes of the files are in the page cache. It needs fincore, from util-linux."""
    sizes = subprocess.check_output(["fincore", "--bytes", "--noheadings", "--output", "RES", *map(str, files)])
    return sum(map(int, sizes.split()))
