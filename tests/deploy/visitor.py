"""A client without credentials. It sends each request of the product's protocols to a port of a test's server."""

import re
import ssl
import subprocess
from concurrent.futures import ThreadPoolExecutor

from tests.lib import REPOSITORY, frames

TOPIC = "Orders"  # It exists, and has a message.
REQUESTS = {name: int(number) for name, number in re.findall(
    r"(?m)^\t(\w+) +Request = (\d+)", (REPOSITORY / "remoting/code/request.go").read_text())}
SERVICE = (REPOSITORY / "proxy/internal/messaging/service.go").read_text()
METHODS = [*re.findall(r'(?:\(s,|StreamName:) "(\w+)"', SERVICE), "ChangeInvisibleDuration"]
PATHS = "/livez", "/readyz", "/metrics", "/debug/pprof/", "/", "/topics", "/login"
NOT_SUPPORTED, NO_PERMISSION = 3, 16
FIELDS = frames.topic_fields(TOPIC, 1) | {
    "consumerGroup": "shop", "producerGroup": "shop", "queueId": 0, "queueOffset": 0, "offset": 0, "maxMsgNums": 1,
    "brokerName": "broker-a", "clusterName": "DefaultCluster", "cluster": "DefaultCluster", "brokerId": 1,
    "namespace": "n", "key": "k", "value": "v", "clientID": "visitor", "username": "admin", "sysFlag": 0,
}
# A status message that begins with gRPC's code UNAUTHORIZED, FORBIDDEN or NOT_IMPLEMENTED.
REFUSED_CALL = re.compile(rb"grpc-status: (7|12|16)\b|\x08(\xa4\xb9\x02|\xec\xba\x02|\xb4\x87\x03)")


def _curl(*words: str, data: bytes = b"") -> bytes:
    command = "curl", "--silent", "--include", "--insecure", "--noproxy", "*", "--max-time", "10", *words
    return subprocess.run(command, input=data, capture_output=True, check=False).stdout


def _requests(address: str, port: int, tls: bool) -> set[str]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE

    def answer(name: str) -> int:
        frame = frames.encode(REQUESTS[name], FIELDS)
        return frames.exchange(port, [frame], address, 3, context if tls else None)[0].code

    if answer("GetRouteInfoByTopic") == answer("GetBrokerConfig") == frames.NO_ANSWER:
        return set()
    with ThreadPoolExecutor(8) as pool:
        codes = dict(zip(REQUESTS, pool.map(answer, REQUESTS), strict=True))
    return {name for name, code in codes.items() if code not in (NOT_SUPPORTED, NO_PERMISSION, frames.NO_ANSWER)}


def _calls(url: str) -> set[str]:
    served = set()
    for method in METHODS:
        reply = _curl("--http2-prior-knowledge", "--header", "content-type: application/grpc", "--header",
                      "x-mq-client-id: visitor", "--data-binary", "@-",
                      f"{url}/apache.rocketmq.v2.MessagingService/{method}", data=bytes(5))
        if b"content-type: application/grpc" not in reply:
            break
        if not REFUSED_CALL.search(reply):
            served.add(f"gRPC {method}")
    return served


def _pages(url: str) -> set[str]:
    return {path for path in PATHS if re.match(rb"HTTP/\S+ (200|503)", _curl("--http1.1", url + path))}


def served(address: str, port: int) -> set[str]:
    """Returns the requests, calls and pages that a port does not refuse, with or without TLS."""
    found: set[str] = set()
    for scheme in "http", "https":
        url = f"{scheme}://{address}:{port}"
        found |= _requests(address, port, scheme == "https") | _calls(url) | _pages(url)
    return found
