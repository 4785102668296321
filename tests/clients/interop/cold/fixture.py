"""The servers and Java clients of one case, and the checks that the cases share."""

import contextlib
import json
import re
import time
from pathlib import Path
from typing import Any, NamedTuple

from tests.clients.interop.cold.bucket import ACCESS_KEY, Relay, SeaweedFS
from tests.lib import clusters
from tests.lib.checks import check, expect, wait
from tests.lib.clusters import Cluster
from tests.lib.mqadmin import MQAdmin
from tests.lib.processes import castor
from tests.lib.servers import LOOPBACK, Server

TOPIC = "old"
CLUSTER = ("-c", "DefaultCluster")
SYSTEM_BUSY = 2
PULL_BATCH = 32
SEGMENT_BYTES = 10 << 20  # An upload has two parts.
# With these keys a local segment is deleted as soon as that is allowed.
KEYS = {
    "mappedFileSizeCommitLog": SEGMENT_BYTES,
    "fileReservedTime": 0,
    "deleteWhen": ";".join(f"{hour:02}" for hour in range(24)),
    "cleanResourceInterval": 100,
}


class Sent(NamedTuple):
    """A message in queue 0 of TOPIC. Its body is also its key."""

    body: str
    unique_id: str
    offset_id: str
    before_ms: int  # Later than the previous message's store time.


def status(broker: Server, key: str) -> Any:
    """Returns a number or flag of brokerStatus, or -1 if the broker has none."""
    return json.loads(broker.status(key) or "-1")


def local_segments(broker: Server) -> list[int]:
    """Returns the offsets of a broker's segment files."""
    return sorted(int(path.name) for path in broker.directory.glob("store/commitlog*/" + "[0-9]" * 20))


def log_of(broker: Server) -> str:
    """Returns all output of a broker."""
    return "".join(path.read_text() for path in [broker.directory / "out", *broker.directory.rglob("*.log")])


class Case(contextlib.ExitStack):
    """Owns the processes of one case."""

    def __init__(self, directory: Path, weed: SeaweedFS) -> None:
        super().__init__()
        directory.mkdir()
        self.directory, self.weed = directory, weed
        self.bucket = directory.name.replace("_", "-")
        wait("the bucket", lambda: weed.create_bucket(self.bucket))
        self.relay = self.enter_context(contextlib.closing(Relay(weed.ports["s3"])))
        self.sent: list[Sent] = []
        self.s3_keys = {
            "coldStorePath": f"s3://{self.bucket}/prefix",
            "objectStoreEndpoint": f"http://{LOOPBACK}:{self.relay.port}",
            "objectStoreAccessKey": ACCESS_KEY,
            "objectStoreSecretKey": weed.secret,
        }

    def start_single(self, keys: dict[str, str]) -> Server:
        """Starts and returns a broker without controllers."""
        return self._start(Cluster(self.directory, keys=KEYS | keys))

    def start_group(self) -> Server:
        """Starts three replicas on S3, and returns the master."""
        return self._start(clusters.default_group(self.directory, KEYS | self.s3_keys))

    def _start(self, cluster: Cluster) -> Server:
        self.group = self.enter_context(cluster)
        self.java, master = MQAdmin(cluster), cluster.start().master()
        self.java("updateTopic", "-b", master.address, "-t", TOPIC, "-r", 1, "-w", 1).has("success")
        self.await_route(master)
        self.java("@producer", "producer", "").ok()
        return master

    def await_route(self, master: Server) -> None:
        """Waits until new clients are sent to the given master."""
        self.group.await_route(TOPIC, master)

    def admin(self, *words: object) -> str:
        """Runs a command of Castor's mqadmin."""
        return castor("admin", *words, "-n", self.group.namesrv.address)

    def set_key(self, key: str, value: object) -> None:
        """Changes a key on all brokers."""
        self.admin("updateBrokerConfig", *CLUSTER, "-a", "true", "-k", key, "-v", value)

    def fill_segment(self, master: Server) -> None:
        """Sends messages to TOPIC, and then fills their segment with another topic."""
        for _ in range(40):
            time.sleep(0.002)  # Gives each message its own store time.
            body, now_ms = f"m{len(self.sent)}", time.time_ns() // 10**6
            unique_id, offset_id, offset = self.java("@send", "producer", TOPIC, 0, "tag", body, body).ok().out.split()
            expect(int(offset), len(self.sent), "the queue offset")
            self.sent.append(Sent(body, unique_id, offset_id, now_ms))
        castor("bench", "send", "-b", master.address, "-t", "filler", "--messages", SEGMENT_BYTES // 1024)

    def await_cold(self, *brokers: Server) -> None:
        """Waits until only the last segment is local, and checks that it has no message of TOPIC."""
        tail = max(status(b, "commitLogMaxOffset") for b in brokers) // SEGMENT_BYTES * SEGMENT_BYTES
        check(tail > int(self.sent[-1].offset_id[-16:], 16), "the last message is in the last segment")
        wait("the deletion of local segments", lambda: all(local_segments(b)[0] >= tail for b in brokers))

    def objects(self) -> list[int]:
        """Returns the log offset of each object in the case's folder or prefix."""
        paths = [path for path in self.directory.glob("archive/**/*") if path.is_file()]
        paths += map(Path, self.weed.files(f"{self.bucket}/prefix"))
        return sorted(int(path.name[:20]) for path in paths if "castor-check-" not in path.name)

    def keys(self) -> list[str]:
        """Returns the keys of the objects in the case's bucket, as `castor cold list` prints them."""
        listing = castor("cold", "list", "-c", self.group.broker.conf)
        return [json.loads(line.split("\t")[0]) for line in listing.splitlines()]

    def delete_object(self, message: Sent) -> str:
        """Deletes the object that holds a message, and returns its key."""
        base = int(message.offset_id[-16:], 16) // SEGMENT_BYTES * SEGMENT_BYTES
        key = next(key for key in self.keys() if f"/{base:020}-" in key)
        self.weed.delete(f"{self.bucket}/prefix/{key}")
        return key

    def check_objects(self, master: Server) -> None:
        """Checks that each deleted segment has exactly one object."""
        expect(self.objects(), list(range(0, local_segments(master)[0], SEGMENT_BYTES)), "the objects")

    def start_consumers(self, name: str, master: Server) -> list[str]:
        """Starts a push consumer and a POP consumer, and returns their groups."""
        push, pop = f"{name}-push", f"{name}-pop"
        self.admin("setConsumeMode", "-b", master.address, "-t", TOPIC, "-g", pop, "-m", "POP")
        self.java("@consumer", push, TOPIC, "tag").ok()
        self.java("@popConsumer", pop, TOPIC, "tag").ok()
        return [push, pop]

    def finish_consumer(self, group: str) -> None:
        """Checks that a consumer receives every message once, and stops it."""
        wait(f"the messages of {group}", lambda: len(self.java("@consumed", group).lines()) >= len(self.sent))
        expect(sorted(self.java("@consumed", group).lines()), sorted(m.body for m in self.sent), group)
        self.java("@stop", group).ok()

    def pull(self, group: str, offset: int) -> list[str]:
        """Returns the bodies of one successful pull."""
        return self.java("@pull", group, TOPIC, 0, offset).has("FOUND").lines()[1:]

    def check_reads(self, name: str, master: Server) -> None:
        """Reads the messages in every way, in new groups."""
        consumers = self.start_consumers(name, master)
        pulled: list[str] = []
        while len(pulled) < len(self.sent):
            pulled += self.pull(name, len(pulled))
        expect(pulled, [m.body for m in self.sent], "the pulled messages")
        for offset in 1, len(self.sent) - 2:
            m = self.sent[offset]
            expect(self.java("@search", name, TOPIC, 0, m.before_ms).lines(), [str(offset)], "the search by time")
            self.java("queryMsgByKey", "-t", TOPIC, "-k", m.body).has(m.unique_id)
            self.java("queryMsgByUniqueKey", "-t", TOPIC, "-i", m.unique_id).has(f"[{m.body}]")
            self.java("queryMsgById", "-t", TOPIC, "-i", m.offset_id).has(f"[{m.body}]")
        for group in consumers:
            self.finish_consumer(group)
        self.java("@stop", name).ok()

    def limit_groups(self) -> None:
        """Limits two groups to their first cold pull."""
        self.set_key("coldDataFlowControlEnable", "true")
        self.java("updateColdDataFlowCtrGroupConfig", *CLUSTER, "-g", "slow-push", "-v", 0).has("success")
        self.admin("updateColdDataFlowCtrGroupConfig", *CLUSTER, "-g", "slow-pull", "-v", 0)

    def check_flow_control(self, master: Server) -> None:
        """Checks that the groups of limit_groups are throttled until their limits are removed."""
        self.java("@consumer", "slow-push", TOPIC, "*").ok()
        wait("the first batch", lambda: self.java("@consumed", "slow-push").lines())
        expect(len(self.pull("slow-pull", 0)), PULL_BATCH, "the first pull")
        expect(self.pull("slow-pull", PULL_BATCH), [f"m{PULL_BATCH}"], "the throttled pull")
        expect(len(self.java("@consumed", "slow-push").lines()), PULL_BATCH, "the throttled push consumer")
        command = ("getColdDataFlowCtrInfo", "-b", master.address)
        theirs = self.java(*command).has('"slow-push":0', '"slow-pull":{').out
        counters = re.compile(r'Acc":\d+')  # A window may end between the two commands.
        expect(counters.sub("", self.admin(*command)), counters.sub("", theirs), "the output of Castor's mqadmin")
        self.java("removeColdDataFlowCtrGroupConfig", *CLUSTER, "-g", "slow-push").has("success")
        self.admin("removeColdDataFlowCtrGroupConfig", *CLUSTER, "-g", "slow-pull")
        expect(len(self.pull("slow-pull", 0)), PULL_BATCH, "the pull without a limit")
        self.finish_consumer("slow-push")

    def check_retention(self, *brokers: Server) -> None:
        """Deletes all cold segments. Only then does a consumer's offset move."""
        self.set_key("coldStoreDeleteAll", "true")
        wait("the deletion of the objects", lambda: not self.objects())
        wait("empty catalogs", lambda: all(status(b, "coldStoreSegments") == 0 for b in brokers))
        moved = f"OFFSET_ILLEGAL {len(self.sent)}"
        wait("a moved offset", lambda: moved in self.java("@pull", "late", TOPIC, 0, 0).out)
