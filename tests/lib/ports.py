"""Ports for servers that are restarted, in tests that run beside each other."""

import contextlib
import random
import socket

_reservations = contextlib.ExitStack()


def free_ports(count: int) -> range:
    """Returns a run of free TCP ports, which no other caller gets until this process ends.

    They lie below the ephemeral range, so no outgoing connection takes the port of a server that is
    down. A UDP socket on the same port marks it as taken; app/server/freeport follows the same rule.
    A broker at port p also takes p-2 (fast port) and p+1 (replication).
    """
    for _ in range(1000):
        first = random.randrange(10000, 32000)
        with contextlib.suppress(OSError), contextlib.ExitStack() as marks:
            for port in range(first, first + count):
                marks.enter_context(socket.socket(type=socket.SOCK_DGRAM)).bind(("127.0.0.1", port))
                with socket.socket() as probe:
                    probe.bind(("127.0.0.1", port))
            _reservations.push(marks.pop_all())
            return range(first, first + count)
    raise OSError(f"found no run of {count} free ports")


def listens(port: int, ip: str = "127.0.0.1") -> bool:
    with contextlib.suppress(OSError), socket.create_connection((ip, port), 1):
        return True
    return False
