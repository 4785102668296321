#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../../../.." && pwd)" exec python3 "$0" "$@"'
"""castor mirror against several releases of Apache RocketMQ, one at a time: matrix.py [RELEASE...].

Each release runs cases of run.py, and is the source of a shrinking topic and of unfinished messages of every kind.
"""

import argparse
import os
import re
import shutil
import signal
import socket
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from tests.clients.interop.mirror import run
from tests.clients.interop.mirror.run import Mirror, Sites
from tests.lib import clusters, frames
from tests.lib.checks import wait
from tests.lib.clusters import Cluster
from tests.lib.frames import ACK, COMMIT_OFFSET, END_TRANSACTION, MIN_OFFSET, POP, SEND, SEND_BACK, UPDATE_CONFIG
from tests.lib.processes import castor, castor_fails
from tests.lib.suites import Suite, exit_on_sigterm

RELEASES = ["4.9.7", "5.0.0", "5.1.4", "5.3.3", "5.5.1"]
HALF, COMMIT = 4, 8
# Level 1 is for messages that must arrive. The others wait long enough to be counted first.
BROKER_CONF = {
    "messageDelayLevel": " ".join(["1s", *["20s"] * 17]),
    "transactionCheckInterval": 1000,  # Release 4 cannot serve half messages before its first check.
    "transactionTimeOut": 600_000,
    "osPageCacheBusyTimeOutMills": 20_000,
    "mappedFileSizeCommitLog": 8 << 20,
    "cleanResourceInterval": 1000,
    "maxHashSlotNum": 1000,
    "maxIndexNum": 40_000,
}


def release(version: str, directory: Path) -> Cluster:
    """Returns a name server and a broker of one release."""
    cluster = clusters.single(directory, "java", BROKER_CONF)
    opened = ("java.nio", "java.lang", "sun.nio.ch", "jdk.internal.ref")
    for server in cluster.namesrv, cluster.broker:
        server.artifacts = f"namesrv,broker:{version}"
        server.jvm = [*server.jvm, *(f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in opened)]
        server.conf = server.directory / "server.conf"
        file = server.directory / "conf" / f"logback_{server.kind}.xml"
        file.parent.mkdir(parents=True)
        file.write_text('<configuration><root level="OFF"/></configuration>')  # Up to 5.0, a server needs this file.
    return cluster


class Source:
    """Requests to the Apache broker."""

    def __init__(self, s: Sites) -> None:
        self.namesrv, self.port, self.version = s.old, s.apache.broker.port, s.apache.broker.artifacts.split(":")[1]

    def request(self, code: int, body: bytes = b"", oneway: bool = False, **fields: object) -> dict[str, Any]:
        """Returns the fields of the broker's response."""
        frame = frames.encode(code, fields, body, language="JAVA", version=475, flag=2 * oneway)
        if oneway:
            with socket.create_connection(("127.0.0.1", self.port), 30) as peer:
                peer.sendall(frame)
            return {}
        (reply,) = frames.exchange(self.port, [frame], seconds=30)
        assert reply.ok, reply
        return reply.fields

    def send(self, topic: str, flag: int = 0, size: int = 4, **properties: object) -> dict[str, Any]:
        """Sends one message."""
        text = "".join(f"{k}\1{v}\2" for k, v in {"UNIQ_KEY": os.urandom(16).hex().upper(), **properties}.items())
        fields = {"a": "writers", "b": topic, "c": "TBW102", "d": 1, "e": 0, "f": flag, "h": 0, "i": text, "j": 0}
        return self.request(SEND, bytes(size), False, g=time.time_ns() // 10**6, **fields)


def position(sent: dict[str, Any]) -> int:
    """Returns the place of a message in the CommitLog."""
    return int(sent["msgId"][-16:], 16)


def unfinished(output: str) -> dict[str, str]:
    """Returns the counts of the table UNFINISHED by kind and owner."""
    rows = re.findall(r"^(retries|pops|delayed|timers|transactions) +(\S+) +\S+ +(\w+)", output, re.MULTILINE)
    return {f"{kind} {owner}": count for kind, owner, count in rows}


def shrinking_topic_and_restart(s: Sites) -> None:
    """Two of four queues are only read. The mirror is killed, and later stopped."""
    old = Source(s)
    s.fill(old.namesrv, "Shrinks", 40, queues=4)
    castor("admin", "updateTopic", "-n", old.namesrv, "-c", "DefaultCluster", "-t", "Shrinks", "-r", 4, "-w", 2)
    mirror = Mirror(s, old.namesrv, s.single, "Shrinks")
    mirror.verify(40)
    for total, how in (41, signal.SIGKILL), (42, signal.SIGTERM):
        mirror.end(how)
        old.send("Shrinks")
        assert "Total lag: 1" in castor("mirror", "status", *mirror.flags)
        mirror.launch()
        mirror.verify(total)
    castor("admin", "updateSubGroup", "-n", old.namesrv, "-c", "DefaultCluster", "-g", "slow")
    old.request(COMMIT_OFFSET, consumerGroup="slow", topic="Shrinks", queueId=3, commitOffset=2)
    assert re.search(r"slow +Shrinks +broker-a/3 +- +2 ", castor("mirror", "offsets", *mirror.flags))


def unfinished_messages(s: Sites) -> None:
    """The gate and offsets refuse while messages of any kind are unfinished, and pass afterwards."""
    old, topic = Source(s), "Busy"
    castor("admin", "updateTopic", "-n", old.namesrv, "-c", "DefaultCluster", "-t", topic, "-r", 1, "-w", 1)
    sent = [old.send(topic) for _ in range(10)]
    mirror = Mirror(s, old.namesrv, s.single, topic)
    mirror.catch_up()
    for message, level in zip(sent, (1, 1, 3, 3, 3), strict=False):
        old.request(SEND_BACK, offset=position(message), group="push", delayLevel=level, maxReconsumeTimes=16)
    old.request(COMMIT_OFFSET, consumerGroup="push", topic=topic, queueId=0, commitOffset=10)
    half = old.send(topic, flag=HALF, TRAN_MSG="true", PGROUP="writers")
    want = {"retries push": "5", "delayed Busy": "1", "transactions Busy": "1"}
    if old.version >= "5":
        old.send(topic, TIMER_DELAY_SEC=20)
        castor("admin", "updateSubGroup", "-n", old.namesrv, "-c", "DefaultCluster", "-g", "simple")
        queue: dict[str, Any] = {"consumerGroup": "simple", "topic": topic, "queueId": 0}
        now = time.time_ns() // 10**6
        got = old.request(POP, **queue, maxMsgNums=4, invisibleTime=20_000, pollTime=0, bornTime=now, initMode=0)
        handle = f"0 {got['popTime']} 20000 {got['reviveQid']} 0 broker-a 0 1"
        old.request(ACK, **queue, offset=1, extraInfo=handle)
        want |= {"timers Busy": "1"} | ({"pops simple": "3"} if old.version >= "5.3" else {"pops -": "unknown"})

    def await_counts(counts: dict[str, str]) -> None:
        status = "mirror", "status", *mirror.flags, "-wait", "1ms"
        wait(lambda: f"{counts}: {castor_fails(*status)}", lambda: unfinished(castor_fails(*status)) == counts)

    old.send(topic, DELAY=2)
    await_counts(want)
    assert "no group's offsets" in castor_fails("mirror", "offsets", *mirror.flags)
    castor("mirror", "status", *mirror.flags, "-wait", "1m", "-ignore", "all")
    end = {"commitLogOffset": position(half), "tranStateTableOffset": half["queueOffset"], "commitOrRollback": COMMIT}
    old.request(END_TRANSACTION, oneway=True, producerGroup="writers", msgId=half["msgId"], **end)
    await_counts({"retries push": "5"} | ({"retries simple": "3"} if old.version >= "5" else {}))
    old.request(COMMIT_OFFSET, consumerGroup="push", topic="%RETRY%push", queueId=0, commitOffset=5)
    if old.version >= "5":
        castor("mirror", "offsets", *mirror.flags, "-groups", "push")
        old.request(COMMIT_OFFSET, consumerGroup="simple", topic="%RETRY%simple_Busy", queueId=0, commitOffset=3)
    mirror.catch_up()
    assert run.stored(s.single, topic) == (13 if old.version >= "5" else 12)
    castor("mirror", "offsets", *mirror.flags)


def retention_overtakes(s: Sites) -> None:
    """The source deletes messages while the mirror is stopped."""
    old, topic = Source(s), "Expires"
    s.fill(old.namesrv, topic, 1, queues=1)
    mirror = Mirror(s, old.namesrv, s.single, topic)
    mirror.verify(1)
    mirror.end(signal.SIGTERM)
    for _ in range(4):  # A segment holds two of them.
        old.send(topic, size=3 << 20)

    def oldest() -> int:
        return int(old.request(MIN_OFFSET, topic=topic, queueId=0)["offset"])

    hours = ";".join(f"{hour:02}" for hour in range(24))
    old.request(UPDATE_CONFIG, f"fileReservedTime=0\ndeleteWhen={hours}".encode())
    wait("messages to expire", lambda: oldest() >= 2, 120)  # Retention first runs a minute after the start.
    old.request(UPDATE_CONFIG, b"fileReservedTime=72")
    lost = oldest() - 1
    assert f"Total lost: {lost}" in castor_fails("mirror", "status", *mirror.flags)
    mirror.launch()
    assert f"-accept-loss {lost}" in castor_fails("mirror", "status", *mirror.flags, "-wait", "1m")
    castor("mirror", "status", *mirror.flags, "-wait", "1m", "-accept-loss", lost)
    assert run.stored(s.single, topic) == 5 - lost


def apache_restarted(s: Sites) -> None:
    """The cluster id and the state outlive the broker."""
    s.fill(s.old, "Restart", 30)
    mirror = Mirror(s, s.old, s.single, "Restart")
    mirror.verify(30)
    assert mirror.end(signal.SIGTERM) == 0
    s.apache.restart()
    wait("the topic", lambda: run.stored(s.old, "Restart") == 30)
    Source(s).send("Restart")
    mirror.launch()
    mirror.verify(31)


def main() -> int:
    """Runs the cases on each release. The logs of a release that fails are kept."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("releases", nargs="*", default=RELEASES)
    parser.add_argument("--only", default="", metavar="PATTERN")
    arguments = parser.parse_args()
    exit_on_sigterm()
    cases = [run.every_kind_in_each_direction, run.cut_over_and_back]
    cases += [shrinking_topic_and_restart, unfinished_messages, retention_overtakes, apache_restarted]
    failed = []
    for version in arguments.releases:
        print(f"Apache RocketMQ {version}", flush=True)
        directory = Path(tempfile.mkdtemp(prefix="mirror-matrix-"))
        suite = Suite(directory, "castor", arguments.only)
        with clusters.single(directory / "single").start() as new, release(version, directory / "apache") as old:
            sites = Sites(new, old.start())
            for case in suite.select(cases):
                suite.case(case.__name__, sites.play, case)
        if suite.results and all(suite.results):
            shutil.rmtree(directory)
        else:
            failed.append(version)
            print(f"The logs are in {directory}")
    print(f"failed: {' '.join(failed) or 'none'}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
