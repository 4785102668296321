"""The memory of brokers in a container."""

import time
from collections.abc import Callable
from pathlib import Path

from tests.lib import CASTOR
from tests.lib.processes import Process

FURTHER_BROKERS = 8


def container_memory(directory: Path, namesrv: str, idle: float, measure: Callable[[int], float]) -> float:
    """Returns the memory that each further idle broker adds to a Castor container."""
    sizes = []
    for count in (1, 1 + FURTHER_BROKERS):
        folder = directory / f"container{count}"
        folder.mkdir()
        files = [folder / f"inner{i}.conf" for i in range(count)]
        for file in files:
            own = f"brokerName={file.stem}\nstorePathRootDir={folder / file.stem}\n"
            file.write_text(f"{own}listenPort=0\nbrokerIP1=127.0.0.1\nmappedFileSizeCommitLog={64 << 20}\n")
        (folder / "conf").write_text(f"listenPort=0\nbindAddress=127.0.0.1\nnamesrvAddr={namesrv}\n")
        with Process(folder, CASTOR, "container", "-c", folder / "conf", "-b", ":".join(map(str, files))) as container:
            container.launch().wait("the brokers", lambda: container.log().count("boot success") > count)
            time.sleep(idle)
            sizes.append(measure(container.process.pid))
    return (sizes[1] - sizes[0]) / FURTHER_BROKERS
