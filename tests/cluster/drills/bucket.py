"""As much of S3 as a broker uses, in memory and with faults. An object has one part, and no signature is checked."""

import contextlib
import re
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

from tests.lib.servers import LOOPBACK


class Bucket(ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self) -> None:
        super().__init__((LOOPBACK, 0), _Handler)
        self.objects: dict[str, bytes] = {}
        self.archived: set[str] = set()
        self.denies = False
        self.gate = threading.Lock()  # Requests hang while a drill holds it.
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def key(self, segment: int) -> str:
        return sorted(key for key in list(self.objects) if "castor-check" not in key)[segment]


class _Handler(BaseHTTPRequestHandler):
    server: Bucket

    def log_message(self, format: str, *args: object) -> None:
        pass

    def answer(self, status: int, body: bytes = b"", content_range: str = "") -> None:
        self.send_response(status)
        for name, value in {"Content-Length": len(body), "Content-Range": content_range, "ETag": '"1"',
                            "Last-Modified": self.date_time_string()}.items():
            self.send_header(name, str(value))
        with contextlib.suppress(OSError):  # The broker has stopped waiting.
            self.end_headers()
            self.wfile.write(body)

    def refuse(self, status: int, code: str) -> None:
        self.answer(status, f"<Error><Code>{code}</Code><Message>{code}</Message></Error>".encode())

    def content(self) -> bytes:
        rest, chunks = self.rfile.read(int(self.headers.get("Content-Length", 0))), []
        while head := re.match(rb"(\w+);chunk-signature=\w+\r\n", rest):
            end = head.end() + int(head[1], 16)
            chunks.append(rest[head.end():end])
            rest = rest[end + 2:]
        return b"".join(chunks or [rest])

    def serve(self) -> None:
        bucket, url, body = self.server, urlsplit(self.path), self.content()
        with bucket.gate:
            key = url.path.removeprefix("/cold/")
        if bucket.denies:
            self.refuse(403, "AccessDenied")
        elif self.command == "PUT":
            bucket.objects[key] = body
            self.answer(200)
        elif self.command == "DELETE":
            bucket.objects.pop(key, None)
            self.answer(204)
        elif "upload" in url.query:
            self.answer(200, b"<Result><Bucket>cold</Bucket><UploadId>1</UploadId></Result>")
        elif "list-type" in url.query:
            entries = (f"<Contents><Key>{key}</Key><Size>{len(data)}</Size></Contents>"
                       for key, data in sorted(bucket.objects.items()))
            self.answer(200, f"<Result>{''.join(entries)}</Result>".encode())
        elif key in bucket.archived:
            self.refuse(403, "InvalidObjectState")
        elif (data := bucket.objects.get(key)) is None:
            self.refuse(404, "NoSuchKey")
        else:
            first, last = map(int, re.findall(r"\d+", self.headers.get("Range", f"0-{len(data) - 1}")))
            self.answer(206, data[first:last + 1], f"bytes {first}-{last}/{len(data)}")

    do_GET = do_PUT = do_POST = do_DELETE = serve
