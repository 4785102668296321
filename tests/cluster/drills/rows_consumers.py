"""Consumers that stop, hang, fail or disagree."""

import re

from tests.cluster.drills.clients import TOPIC, Consumer, PopConsumer, define, has_run, produce
from tests.cluster.drills.cluster import Site
from tests.cluster.drills.table import drill
from tests.lib.checks import check, expect

OTHER = "Refunds"
WAITING, MISSED = "and no member asks for them", "has missed %d messages of %s; see"
DAY_MINUTES = 24 * 60 + 1  # Only then does the status advise to give messages up.
JOB = "-attribute alerts.lagging=false"


def falls_behind(site: Site, minutes: int = 11) -> set[int]:
    has_run(site)
    sent = produce(site)
    site.pass_time(minutes)
    return sent


def has_no_remark(site: Site) -> None:
    site.await_status(r"(?s)\A(?!.*without an alert).*\nall is well\n")


def drops_the_topic(site: Site) -> Consumer:
    """Returns the consumer of a release that has kept only the other topic."""
    site.shell(f"castor topic create {OTHER} -queues 1")
    Consumer(site, TOPIC, OTHER).begin().gets(produce(site) | produce(site, topic=OTHER)).stop()
    consumer = Consumer(site, OTHER).begin()
    produce(site)
    return consumer


@drill("CastorConsumerLagging")
def a_consumer_hangs(site: Site) -> None:
    define(site)
    consumer, sent = Consumer(site, mode="hangs").begin(), produce(site)
    site.pass_time(11)
    finding = site.finding("CastorConsumerLagging: ")
    check(consumer.name in finding.run("castor consumer show"), "the consumer is not named")
    finding.says("repair the slow consumer")
    consumer.mode = "works"
    consumer.gets(sent)


@drill("CastorConsumerLagging")
def a_group_is_offline(site: Site) -> None:
    define(site)
    sent = falls_behind(site)
    site.finding("is offline").says("Start the consumers")
    Consumer(site).begin().gets(sent).stop()
    for command in "castor consumer unsubscribe", "castor consumer delete":
        has_no_remark(site)
        falls_behind(site, DAY_MINUTES)
        site.finding("is offline").run(command, "-yes")
    has_no_remark(site)


@drill("CastorQueuesUnread")
def a_consumer_does_not_pull(site: Site) -> None:
    define(site)
    Consumer(site).begin().stop()  # It gets no message, whose commit could count as progress for ten real minutes.
    consumer, sent = Consumer(site, mode="idles").begin(), produce(site)
    site.pass_time(11)
    finding = site.finding()
    check(consumer.name in finding.run("castor consumer show"), "the consumer is not named")
    finding.says("restart those that do not pull")
    finding.run("castor consumer update")
    site.finding("CastorConsumerLagging: ")  # It is declined by itself.
    consumer.stop()
    Consumer(site).begin().gets(sent)


@drill("CastorQueuesUnread")
def a_wanted_topic_is_dropped(site: Site) -> None:
    define(site, group_flags="-attribute alerts.unread=true")
    consumer = drops_the_topic(site)
    site.pass_time(DAY_MINUTES)
    site.finding().run("castor consumer unsubscribe", "-yes")
    produce(site)
    site.pass_time(11)
    has_no_remark(site)
    consumer.gets(produce(site, topic=OTHER))


@drill("and no member asks for them", "has missed %d messages of %s; see", "if none will, run")
def a_release_drops_a_topic(site: Site) -> None:
    define(site, "-retention 1h")
    consumer = drops_the_topic(site)
    site.finding(WAITING)
    site.pass_time(70)
    finding = site.finding(MISSED)
    produce(site)
    check(TOPIC in finding.run("castor missed list"), "the topic is not listed")
    finding.run("castor missed dismiss", "-yes")
    site.last_resort(WAITING).run("castor consumer unsubscribe", "-yes")
    produce(site)
    has_no_remark(site)
    consumer.gets(produce(site, topic=OTHER))


@drill("smaller cases of missed or waiting messages")
def many_trials_have_left_their_groups(site: Site) -> None:
    define(site)
    groups = [f"trial-{letter}" for letter in "abcdefghijk"]
    for group in groups:
        has_run(site, group)
    produce(site)
    site.finding()
    site.pass_time(DAY_MINUTES)
    for group in groups:
        site.finding(f"{group} has").run("castor consumer unsubscribe", "-yes")
    has_no_remark(site)


@drill("CastorMessagesExpiring", "CastorConsumerLagging", keys={"fileReservedTime": 4})
def a_job_runs_late(site: Site) -> None:
    define(site, "-retention 1h")
    sent = falls_behind(site, 50)
    site.finding("is offline").run("castor consumer update")
    finding = site.finding()
    check("reserve.time" in finding.run("castor topic show"), "the topic's retention is not shown")
    finding.run("castor topic update", TIME="4h")
    site.all_is_well()
    site.shell("castor config set fileReservedTime=1 -yes")  # It overrides the topic's retention.
    site.finding().run("castor config set", HOURS=4)
    site.shell(f"castor topic update {TOPIC} -retention 0 -yes")
    site.pass_time(140)
    site.finding().run("castor config set", HOURS=8)
    site.all_is_well()
    site.pass_time(180)
    site.finding().says("Start or add consumers")
    Consumer(site).begin().gets(sent)


@drill("CastorMessagesExpiring")
def a_job_is_given_up(site: Site) -> None:
    define(site, "-retention 1h", JOB)
    falls_behind(site, 50)
    site.last_resort().run("castor consumer unsubscribe", "-yes")
    has_no_remark(site)
    falls_behind(site, 50)
    finding = site.last_resort()
    finding.run("castor consumer update")
    site.all_is_well()
    finding.run("castor consumer delete", "-yes")
    has_no_remark(site)


@drill("CastorMessagesMissed")
def messages_expire_unread(site: Site) -> None:
    define(site, "-retention 1h", JOB)
    falls_behind(site, 70)
    finding = site.last_resort()
    check("retention" in finding.run("castor missed list"), "the reason is not listed")
    finding.run("castor missed dismiss", "-yes")
    finding.run("castor consumer unsubscribe", "-yes")
    has_no_remark(site)
    falls_behind(site, 70)
    finding = site.last_resort()
    finding.run("castor consumer update")
    site.all_is_well()
    finding.run("castor consumer delete", "-yes")
    has_no_remark(site)


@drill("CastorSubscriptionsDiffer", "CastorMessagesMissed")
def members_have_different_filters(site: Site) -> None:
    define(site)
    site.shell(f"castor topic update {TOPIC} -queues 2")
    wrong, right = Consumer(site, tags="Sent").begin(), Consumer(site, tags="Paid", queue=1).begin()
    sent = produce(site, properties={"TAGS": "Paid"})
    missed, finding = site.finding("has missed 3 messages"), site.finding()
    shown = finding.run("castor consumer show")
    check(re.search(f"{wrong.name} .*Sent", shown), shown)
    finding.says("Give all members one filter")
    wrong.stop()
    repaired = Consumer(site, tags="Paid").begin()
    site.await_status(r"(?s)\A(?!.*CastorSubscriptionsDiffer)")
    missed.run("castor missed resend", "-yes")
    repaired.gets(sent)
    site.all_is_well()
    right.stop()
    Consumer(site, tags="Sent", queue=1).begin()
    site.finding().run("castor consumer update")


@drill("CastorClientIDShared", "If this is intended")
def two_containers_have_one_client_id(site: Site) -> None:
    define(site)
    first, second = (Consumer(site, name="172.17.0.2@app").begin() for _ in range(2))
    finding = site.finding()
    check(finding.run("castor consumer show").count(first.name) > 1, "a member is not listed")
    finding.says("its own instance name")
    second.stop()
    Consumer(site).begin().gets(produce(site))
    site.all_is_well()
    Consumer(site, name=first.name).begin()
    site.finding().run("castor consumer update")


@drill("CastorOrderIgnored")
def a_fifo_topic_is_popped_without_order(site: Site) -> None:
    define(site, "-type FIFO")
    key = {"__SHARDINGKEY": "customer"}
    consumer = PopConsumer(site).begin().gets(produce(site, properties=key))
    finding = site.finding()
    finding.run("castor consumer update")
    finding.says("ends with the next message")
    consumer.gets(produce(site, properties=key))
    site.all_is_well()
    PopConsumer(site, group="audit").begin()
    site.finding().run("castor consumer update audit -attribute")


@drill("CastorFilterFails", keys={"enablePropertyFilter": "true"})
def a_producer_sends_text_for_a_number(site: Site) -> None:
    define(site)
    consumer = Consumer(site, sql="price > 3 AND region <> 'eu'").begin()
    dropped = produce(site, properties={"price": "4,50", "region": "us"})
    consumer.gets(produce(site, properties={"price": "4.50", "region": "us"}))
    finding = site.finding()
    named = re.findall(r'the message "(\w+)"', finding.run("castor consume "))
    expect(set(named), {f"ID{n}" for n in dropped}, "the named messages")
    check("4,50" in finding.run("castor find", ID=named[0]), "the value is not shown")
    finding.says("Correct the producer")
    consumer.gets(produce(site, properties={"price": "4.50", "region": "us"}))
    site.pass_time(11)
    site.all_is_well()
    produce(site, properties={"price": "free"})
    site.finding().run("castor consumer update")


@drill("CastorDeadLetters", "CastorMessagesExpiring", keys={"fileReservedTime": 1})
def a_consumer_gives_messages_up(site: Site) -> None:
    define(site)
    consumer, sent = Consumer(site, mode="fails").begin(), produce(site)
    finding = site.finding("3 are open")
    check(TOPIC in finding.run("castor deadletter list"), "the letters are not listed")
    site.pass_time(50)
    expiring = site.finding("CastorMessagesExpiring")
    expiring.says("resend or dismiss dead letters")
    finding.says("Repair the consumer")
    consumer.mode = "works"
    finding.run("castor deadletter resend", "-yes")
    consumer.gets(sent).mode = "fails"
    for command in ("castor deadletter dismiss", "-yes"), ("castor consumer update",):
        site.all_is_well()
        produce(site)
        site.finding("3 are open").run(*command)
    expect("unsubscribe" in expiring.text, False, "advice to unsubscribe from dead letters")
