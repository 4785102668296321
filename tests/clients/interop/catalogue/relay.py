"""A TCP relay, which stands for NAT: its clients and its server each see only an address of the relay."""
import contextlib
import socket
import socketserver
import threading
from collections.abc import Iterator

from tests.lib.ports import free_ports
from tests.lib.servers import LOOPBACK


@contextlib.contextmanager
def relay(ip: str, port: int) -> Iterator[str]:
    """Yields an address that leads to a port of this machine."""
    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with socket.create_connection((ip, port)) as inside:
                threading.Thread(target=copy, args=(inside, self.request), daemon=True).start()
                copy(self.request, inside)

    with socketserver.ThreadingTCPServer((LOOPBACK, free_ports(1)[0]), Handler) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"{LOOPBACK}:{server.server_address[1]}"
        finally:
            server.shutdown()


def copy(source: socket.socket, target: socket.socket) -> None:
    with contextlib.suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(1 << 16):
            target.sendall(data)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)
