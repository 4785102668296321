"""Topics that fill up or are about to lose messages, and transactions without a decision."""

import re

from tests.cluster.drills import shop
from tests.cluster.drills.clients import GROUP, PREPARED, TOPIC, UNKNOWN, Consumer, Producer, define, has_run, produce
from tests.cluster.drills.cluster import Finding, Site
from tests.cluster.drills.table import drill
from tests.lib import frames
from tests.lib.checks import Failed, check, expect, until
from tests.lib.frames import Fields

EVERY_HOUR: Fields = {"deleteWhen": ";".join(f"{hour:02}" for hour in range(24))}
QUICK_CHECKS: Fields = {"transactionCheckInterval": 1000, "transactionTimeOut": 1000}


def small_disks(site: Site) -> None:
    for host in site.hosts.values():
        site.resize_disk(host, 200 << 20)


def fill(site: Site, size: int = 1 << 20) -> set[int]:
    """Sends until the topic refuses."""
    sent: set[int] = set()
    while len(sent) < 1000:
        try:
            sent |= produce(site, 1, size=size)
        except Failed as refusal:
            site.note(f"# {refusal}")
            return sent
    raise Failed("no send was refused")


def takes_sends(site: Site) -> None:
    until("a send", lambda: produce(site, 1, size=50_000), 60, 1)


def release(site: Site, command: str) -> None:
    """Fills the share for kept messages. The finding must name only the one command that releases them."""
    fill(site)
    finding = site.finding()
    finding.run(command, "-yes")
    takes_sends(site)
    expect(finding.text.count("`castor "), 1, "the number of commands")


@drill("CastorKeptShareFilling", prepare=small_disks)
def the_only_reader_of_kept_messages_stops(site: Site) -> None:
    define(site, "-keep-unread")
    has_run(site)
    sent = fill(site)
    site.finding().says("Start or repair")
    Consumer(site).begin().gets(sent).stop()
    site.all_is_well()
    release(site, "castor ")


@drill("CastorKeptShareFilling", prepare=small_disks)
def a_look_holds_kept_messages(site: Site) -> None:
    define(site, "-keep-unread")
    consumer = Consumer(site).begin().gets(produce(site))
    site.shell(f"castor consume {TOPIC} -group test -count 1")
    release(site, "castor consumer unsubscribe")
    consumer.gets(produce(site))


@drill("CastorKeptShareFilling", prepare=small_disks)
def a_named_reader_is_gone(site: Site) -> None:
    site.shell("castor consumer create audit")
    define(site, f"-keep-for {GROUP},audit")
    consumer = Consumer(site).begin().gets(produce(site))
    release(site, "castor topic update")
    check(f"keep.for={GROUP}" in site.shell(f"castor topic show {TOPIC}"), "the other reader has lost its protection")
    consumer.gets(produce(site))


@drill("CastorKeptShareFilling", prepare=small_disks)
def kept_messages_have_no_reader(site: Site) -> None:
    define(site, "-keep-unread")
    release(site, "castor ")


@drill("CastorBacklogFillsDisk", prepare=small_disks)
def a_backlog_outgrows_the_disk(site: Site) -> None:
    define(site)
    has_run(site)
    fill(site)
    site.finding("CastorBacklogFillsDisk").run("castor consumer reset", "-yes")
    takes_sends(site)


@drill("CastorConsumerLagging")
def the_only_named_reader_is_offline(site: Site) -> None:
    define(site, f"-keep-for {GROUP}")
    has_run(site)
    produce(site)
    site.pass_time(11)
    finding = site.last_resort("is offline")
    Finding(site, finding.run("castor consumer unsubscribe", "-yes", code=1)).run("castor topic update", "-yes")
    finding.run("castor consumer unsubscribe", "-yes")


def has_old_backlog(site: Site) -> set[int]:
    define(site, "-retention 48h", "-attribute alerts.lagging=false")
    has_run(site)
    sent = produce(site, 18, size=1 << 20)
    site.pass_time(180)
    return sent


@drill("CastorDeletionPending", keys=EVERY_HOUR)
def a_retention_is_mistyped(site: Site) -> None:
    sent = has_old_backlog(site)
    for command, mistake in ("config set", "fileReservedTime=2"), ("topic update", f"{TOPIC} -retention 2h"):
        site.shell(f"castor {command} {mistake} -yes")
        finding = site.finding()
        name, former = re.findall(r" (?:attributes\.)?(\S+): (\S+) -> 2\n", finding.run("castor history"))[-1]
        finding.text = re.sub("(SETTING|NAME)=", f"{name}=", finding.text).replace("update TOPIC", f"update {TOPIC}")
        finding.run(f"castor {command}", VALUE=former)
        site.all_is_well()
        site.pass_time(11)
    Consumer(site).begin().gets(sent)


@drill("CastorDeletionPending", "CastorMessagesMissed", keys=EVERY_HOUR)
def a_backlog_must_make_room(site: Site) -> None:
    has_old_backlog(site)
    site.shop.expires = True
    site.shell("castor config set fileReservedTime=2 -yes")
    site.finding().run("castor admin deleteExpiredCommitLog", "--yes")
    until("the deletion", lambda: expect(list(site.folder.glob(f"*/data/**/commitlog/{0:020}")), [], "first segments"))
    Consumer(site).begin().gets(produce(site))
    site.finding("CastorMessagesMissed").run("castor missed dismiss", "-yes")


@drill("CastorCompactedTopicFull", keys={"compactionMaxTopicBytes": 1 << 20, "compactionScheduleInternal": 1000})
def a_compacted_topic_is_full(site: Site) -> None:
    define(site, "-attribute cleanup.policy=COMPACTION")
    keys = fill(site, 50_000)
    site.finding().says("Delete keys")
    for key in keys:
        check(shop.send(site.app(), TOPIC, b"-", KEYS=key, COMPACTION_DELETE="true").ok, "a deletion was refused")
    site.all_is_well()
    sent = fill(site, 50_000)
    site.finding().run("castor config set", SIZE="100MiB")
    takes_sends(site)
    Consumer(site).begin().gets(sent)


def prepare(site: Site) -> set[int]:
    return produce(site, flags=PREPARED, properties={"TRAN_MSG": "true", "PGROUP": Producer.group})


@drill("CastorTransactionUndecided", keys=QUICK_CHECKS)
def a_producer_dies_in_its_transactions(site: Site) -> None:
    define(site, "-type TRANSACTION")
    sent = prepare(site)
    site.pass_time(3)
    finding = site.finding()
    check("undecided" in finding.run("castor find"), "the transaction is not shown")
    finding.says(f"producer group {Producer.group}")
    finding.says("Start the transaction's producer")
    Producer(site).begin()
    Consumer(site).begin().gets(sent)


@drill("CastorTransactionsDiscarded", keys={**QUICK_CHECKS, "transactionCheckMax": 5})
def a_producer_cannot_decide(site: Site) -> None:
    define(site, "-type TRANSACTION")
    producer, consumer = Producer(site).begin(), Consumer(site).begin()
    for _ in range(2):  # The second time, the messages of the first incident are still stored.
        producer.answer = UNKNOWN
        sent = prepare(site)
        finding = site.finding("their last check: 3")
        finding.says("Repair the producer's check")
        producer.answer = Producer.answer
        finding.run("castor admin resumeCheckHalfMessage")
        consumer.gets(sent)
        site.all_is_well()
    expect(site.app().must(frames.MAX_OFFSET, topic=TOPIC, queueId=0).fields["offset"], "6", "the committed messages")


def scrape(site: Site) -> None:
    site.shell(f"curl -fsS --noproxy '*' -o scraped {site.master().ip}:{site.keys['metricsPromExporterPort']}/metrics")


@drill("CastorMetricsIncomplete")
def tests_have_left_their_topics_and_groups(site: Site) -> None:
    names, broker = [f"test-{n}" for n in range(32)], site.app()  # The drills' brokers report 1,000 pairs.
    for name in names:
        site.entry().create_topic(name, 1)
        site.entry().must(frames.CREATE_GROUP, {"groupName": name})
    for group in names:
        commits = [{"consumerGroup": group, "topic": topic, "queueId": 0, "commitOffset": 0} for topic in names]
        broker.exchange(frames.COMMIT_OFFSET, [(fields, b"") for fields in commits], 60)
    scrape(site)
    finding = site.finding()
    for kind, placeholder in ("topic", "TOPIC"), ("consumer", "GROUP"):
        check(names[0] in finding.run(f"castor {kind} list"), f"the {kind} is not listed")
        finding.run(f"castor {kind} delete", "-yes", code=0, **{placeholder: names[0]})
    finding.says("10 minutes")
    site.pass_time(11)
    scrape(site)
