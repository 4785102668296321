"""An S3 server on loopback, and a relay that makes it unavailable."""

import contextlib
import http.client
import json
import os
import secrets
import select
import socket
import threading
from pathlib import Path

from tests.lib.ports import free_ports, listens
from tests.lib.processes import Process
from tests.lib.servers import LOOPBACK

ACCESS_KEY = "castor"
DIRECTORY_MODE = 1 << 31


class SeaweedFS(Process):
    """One process that is master, volume server, filer and S3 gateway."""

    def __init__(self, directory: Path) -> None:
        directory.mkdir()
        self.secret = secrets.token_hex(16)
        credentials = [{"accessKey": ACCESS_KEY, "secretKey": self.secret}]
        identity = {"name": ACCESS_KEY, "credentials": credentials, "actions": ["Read", "Write", "List"]}
        (directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
        self.ports = dict(zip(("master", "volume", "filer", "s3"), free_ports(8)[::2], strict=True))
        command = ["weed", "-logtostderr", "server", f"-dir={directory}", f"-ip={LOOPBACK}", f"-ip.bind={LOOPBACK}"]
        command += ["-master.telemetry=false", "-master.peers=none", "-volume.max=64", "-volume.minFreeSpace=0"]
        command += ["-s3", "-s3.config=s3.json", "-s3.iam=false", "-s3.port.iceberg=0"]
        for name, port in self.ports.items():
            command += [f"-{name}.port={port}", f"-{name}.port.grpc={port + 1}"]
        super().__init__(directory, *command, env={"PATH": os.environ["PATH"]})  # It would adopt AWS_* variables.
        self.launch()

    def create_bucket(self, name: str) -> bool:
        """Creates a bucket, or returns False if the server is not ready."""
        return listens(self.ports["s3"]) and self._filer("POST", f"{name}/") is not None

    def files(self, folder: str) -> list[str]:
        """Lists the files below BUCKET/FOLDER, without using Castor's client."""
        found: list[str] = []
        for entry in json.loads(self._filer("GET", f"{folder}/?limit=1000") or "{}").get("Entries") or []:
            path = entry["FullPath"].removeprefix("/buckets/")
            found += self.files(path) if entry["Mode"] & DIRECTORY_MODE else [path]
        return found

    def delete(self, path: str) -> None:
        """Deletes BUCKET/KEY, without using Castor's client."""
        self._filer("DELETE", path)

    def unfinished_parts(self, bucket: str) -> list[str]:
        """Lists the parts of unfinished uploads."""
        return self.files(f"{bucket}/.uploads")

    def _filer(self, method: str, path: str) -> bytes | None:
        with contextlib.closing(http.client.HTTPConnection(LOOPBACK, self.ports["filer"], timeout=30)) as conn:
            conn.request(method, f"/buckets/{path}", headers={"Accept": "application/json"})
            response = conn.getresponse()
            if response.status >= 300 and response.status != 404:
                raise RuntimeError(f"the filer answered {method} {path} with {response.status}")
            return None if response.status == 404 else response.read()

    def close(self) -> None:
        """Kills the server, and removes the Unix sockets that it always creates in /tmp."""
        super().close()
        for name, port in self.ports.items():
            for suffix in port, f"grpc-{port + 1}":
                Path(f"/tmp/seaweedfs-{name}-{suffix}.sock").unlink(missing_ok=True)


class Relay:
    """Passes TCP connections on to a loopback port."""

    def __init__(self, target: int) -> None:
        self.target, self.port = target, free_ports(1)[0]
        self.trap = b""  # The first connection that sends these bytes passes nothing further.
        self.trapped = threading.Event()
        self._flowing = threading.Event()
        self._listener: socket.socket | None = None
        self.restore()

    def hang(self) -> None:
        """Accepts connections, but passes no data."""
        self._flowing.clear()
        if not self._listener:
            self._listener = socket.create_server((LOOPBACK, self.port))
            threading.Thread(target=self._accept, args=(self._listener,), daemon=True).start()

    def restore(self) -> None:
        """Ends an outage."""
        self.hang()
        self._flowing.set()

    def close(self) -> None:
        """Refuses new connections, and ends open ones when they are next used."""
        listener, self._listener = self._listener, None
        self._flowing.set()
        if listener:
            listener.shutdown(socket.SHUT_RDWR)
            listener.close()

    def _accept(self, listener: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(listener.accept()[0],), daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        with contextlib.suppress(OSError), client, socket.create_connection((LOOPBACK, self.target)) as server:
            trapped = False
            while True:
                source = select.select([client, server], [], [])[0][0]
                data = source.recv(1 << 20)
                self._flowing.wait()
                if not data or not self._listener:
                    return
                if not trapped:
                    (server if source is client else client).sendall(data)
                if self.trap and self.trap in data:
                    trapped, self.trap = True, b""
                    self.trapped.set()
