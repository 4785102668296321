"""Messages that consumers cannot reach or cannot process."""

import json

from tests.cluster.drills import shop
from tests.cluster.drills.clients import GROUP, TOPIC, Consumer, Link, define, produce, records
from tests.cluster.drills.cluster import Finding, Site
from tests.cluster.drills.table import drill
from tests.lib import frames
from tests.lib.checks import check, until
from tests.lib.clusters import BROKER_NAME, CLUSTER_NAME

LOCK_QUEUES = 41
PAID = {"TAGS": "Paid"}


@drill("CastorQueuesUnreadable")
def a_script_adds_only_write_queues(site: Site) -> None:
    define(site)
    for queue in 2, 5:  # Only the second time has the topic a reader.
        site.shell(f"mqadmin updateTopic -c {CLUSTER_NAME} -t {TOPIC} -r 1 -w {queue + 1}")
        until("a send", lambda: shop.send(site.app(), TOPIC, b"order %d." % queue, queue).ok)
        site.finding().run("castor topic update", "-yes")
        check(f"order {queue}." in site.shell(f"castor consume {TOPIC} -group {GROUP}"), "the message is missing")
        site.all_is_well()


@drill("CastorQueuesUnreadable")
def a_fifo_topic_is_shrunk_too_early(site: Site) -> None:
    site.shell(f"castor topic create {TOPIC} -queues 4 -type FIFO")
    until("a send", lambda: shop.send(site.app(), TOPIC, b"order 3.", 3, __SHARDINGKEY="customer").ok)
    site.shell(f"castor topic update {TOPIC} -queues 2 -force -yes")
    site.finding().run("castor topic update", "-yes")
    check("order 3." in site.shell(f"castor consume {TOPIC}"), "the message is missing")


@drill("CastorConsumerLagging")
def the_wrong_group_is_disabled(site: Site) -> None:
    define(site)
    consumer = Consumer(site).begin().gets(produce(site))
    site.shell(f"castor consumer update {GROUP} -enabled=false")
    sent = produce(site)
    site.pass_time(11)
    Finding(site, site.finding().run("castor consumer show")).run("castor consumer update")
    consumer.gets(sent)


class Retrying(Consumer):
    """Sends each message back for a retry, until its mode is works."""

    def read(self, link: Link, topic: str) -> None:
        if self.mode == "works":
            return super().read(link, topic)
        offset = self.offsets.get(topic, 0)
        link.call(frames.COMMIT_OFFSET, consumerGroup=self.group, topic=topic, queueId=0, commitOffset=offset)
        fields = shop.pull_fields(self.group, topic, offset)
        pulled = link.call(frames.PULL, **fields | {"subscription": self.filters[topic][1]})
        for _, position in records(pulled.body):
            link.call(frames.SEND_BACK, group=self.group, offset=position, delayLevel=0, originTopic=TOPIC)
        self.offsets[topic] = int(pulled.fields.get("nextBeginOffset", offset))


@drill("CastorConsumerFailing")
def a_consumers_database_is_down(site: Site) -> None:
    define(site)
    site.balancer.avoid(site.master().ip)
    consumer, sent = Retrying(site, mode="fails", tags="Paid").begin(), set[int]()

    def is_reported() -> bool:
        sent.update(produce(site, 5, properties=PAID))
        produce(site, 5, properties={"TAGS": "Sent"})  # What its filter rejects at a follower is no success.
        return "CastorConsumerFailing" in site.await_status("")

    until("the alert", is_reported, pause=2)
    finding = site.finding()
    check(consumer.name in finding.run("castor consumer show"), "the consumer is not named")
    finding.says("Repair the consumer")
    consumer.mode = "works"
    consumer.gets(sent | produce(site, 30, properties=PAID))


class Orderly(Consumer):
    """Locks its queue, and cannot get past the first message."""

    def read(self, link: Link, topic: str) -> None:
        queues = [{"topic": TOPIC, "brokerName": BROKER_NAME, "queueId": 0}]
        self.info["mqTable"] = {json.dumps(queues[0]): {"locked": True}}
        link.call(LOCK_QUEUES, {"consumerGroup": self.group, "clientId": self.name, "mqSet": queues})
        if topic != TOPIC or self.offsets.get(topic):
            return super().read(link, topic)
        pulled = link.call(frames.PULL, **shop.pull_fields(self.group, topic, 0))
        if not pulled.ok:
            self.offsets[topic] = int(pulled.fields.get("nextBeginOffset", 0))


@drill("CastorConsumerLagging", "CastorDeadLetters")
def an_orderly_consumer_is_stuck(site: Site) -> None:
    define(site)
    consumer, bad, behind = Orderly(site).begin(), produce(site, 1), produce(site)
    site.pass_time(11)
    finding = site.finding()
    until("the command that skips", lambda: "-skip" in finding.run("castor consumer show"), pause=3)
    shown = finding.run("castor consumer show")
    Finding(site, shown).run("castor consumer reset", "-yes")
    consumer.gets(behind)
    site.finding("1 are open").run("castor deadletter resend", "-yes")
    consumer.gets(bad)
