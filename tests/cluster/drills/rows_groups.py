"""Broker groups that come and go, and topics that move between them."""

import socket

from tests.cluster.drills.cluster import Site
from tests.cluster.drills.neighbors import ADD, SECOND, begin, carries, name_servers, second_group, start, store
from tests.cluster.drills.table import drill, drill_in_test
from tests.lib import frames
from tests.lib.checks import check, expect
from tests.lib.servers import Server

HELD = "the sends of %q are held until"
INTERRUPTED = "a move is running or was interrupted"


def interrupt(site: Site, line: str, words: str) -> None:
    """Kills a command while it waits for the clients, once the status has these words."""
    with begin(site, f"{line} -yes -route-wait 10m"):
        site.finding(words)


def forget(site: Site) -> None:
    site.finding("If you have removed the group").run("castor admin deleteKvConfig")


def with_payments(site: Site, ordered: bool = False) -> Server:
    """Returns a second broker group that lacks the topic Payments."""
    kind, key = ("-type FIFO", "-ordering-key k") if ordered else ("", "")
    site.shell(f"castor topic create Payments -queues 1 {kind} && echo old | castor produce Payments {key}")
    broker = second_group(site, add=False)
    site.shell(f"{ADD} -skip Payments -yes")
    return broker


@drill("the sends of %q are held until", "CastorGroupRefusesSends", "or repair %s and go on")
def a_group_is_lost_while_it_is_added(site: Site) -> None:
    broker = with_payments(site, ordered=True)
    interrupt(site, f"{ADD} -spread Payments", HELD)
    broker.close()
    site.finding("has no master, or fewer")
    site.finding().run("castor group add")
    forget(site)
    carries(site, "Payments", "old")


@drill("the sends of %q are held until", "ends or is run again")
def an_addition_is_interrupted(site: Site) -> None:
    broker = with_payments(site, ordered=True)
    interrupt(site, f"{ADD} -spread Payments", HELD)
    site.finding().run("castor group add", "-yes")
    store(broker, "Payments", "added")
    carries(site, "Payments", "old", "added")


@drill("until castor group retire ends or is cancelled")
def a_retirement_is_interrupted(site: Site) -> None:
    broker, line = second_group(site), f"castor group retire {SECOND}"
    site.shell("castor topic create Payments -queues 1")
    interrupt(site, line, site.findings[0])
    site.finding().run(f"{line} -cancel", "-yes")
    site.all_is_well()
    store(broker, "Payments", "late")
    site.shell("castor consumer create billing")
    expect(site.castor("consume", "Payments", "-group", "billing"), "late\n", "the messages")
    interrupt(site, line, site.findings[0])
    site.finding().run(line, "-yes")
    broker.process.wait(60)
    carries(site, "Payments")


@drill("a move is running or was interrupted")
def a_move_is_interrupted(site: Site) -> None:
    broker = with_payments(site)
    interrupt(site, f"castor topic move Payments -to {SECOND}", INTERRUPTED)
    site.finding().run("castor topic move", "-yes")
    carries(site, "Payments", "old")
    check(b"new" in broker.pull("Payments", 0, 1).body, "the sends have not moved")


@drill("the sends of %q are held until")
def the_target_fails_during_a_move(site: Site) -> None:
    broker = with_payments(site, ordered=True)
    with begin(site, f"castor topic move Payments -to {SECOND} -yes -route-wait 10s") as move:
        move.wait("the hold", lambda: "Sends are held" in move.log())
    broker.close()
    site.finding("has no master, or fewer")
    site.finding().run("castor topic move", "-yes")
    site.shell(f"echo meanwhile | castor produce Payments -ordering-key k -without {SECOND}")
    start(broker)
    site.all_is_well()
    carries(site, "Payments", "old", "meanwhile")


def take_back(site: Site, broker: Server) -> None:
    broker.close()
    site.finding("no queue takes the sends of").run("castor topic move", "-yes")
    store(site.app(), "Payments", "meanwhile")


@drill("no queue takes the sends of", "has not closed its queues of")
def the_target_fails_after_a_move(site: Site) -> None:
    broker = with_payments(site)
    site.shell(f"castor topic move Payments -to {SECOND} -yes -route-wait 1s && castor consumer create billing")
    store(broker, "Payments", "read")
    broker.must(frames.COMMIT_OFFSET, consumerGroup="billing", topic="Payments", queueId=0, commitOffset=1)
    store(broker, "Payments", "left")
    take_back(site, broker)
    unclosed = site.finding("has not closed its queues of")
    start(broker)
    site.all_is_well()  # Castor closes the queues by itself.
    unclosed.run("castor topic move", "-yes")
    unread = set(site.castor("consume", "Payments", "-group", "billing").split())
    expect(unread, {"old", "left", "meanwhile"}, "the messages")


# Broker groups of Castor share their consumer groups, so only a way back to Apache RocketMQ can miss one.
drill_in_test("consumer groups may skip messages of", file="tests/clients/migration/failures.py", test="closed_queues")


@drill("has not closed its queues of", "CastorGroupRefusesSends")
def the_target_of_a_move_is_lost(site: Site) -> None:
    broker = with_payments(site)
    site.shell(f"castor topic move Payments -to {SECOND} -yes -route-wait 1s")
    take_back(site, broker)
    forget(site)
    carries(site, "Payments", "old", "meanwhile")


@drill("has an unfinished remapping")
def a_remapping_is_interrupted(site: Site) -> None:
    def mappings() -> object:
        return site.namesrv.must(frames.ROUTE, topic="Ledger").json()["topicQueueMappingByBroker"]

    second_group(site)
    site.tool_env["TMPDIR"] = str(site.directory)
    site.shell("castor admin updateStaticTopic -t Ledger -b broker-a -qn 2 && echo old | castor produce Ledger")
    before = mappings()
    with socket.create_server(("127.0.0.1", 0)) as silent:  # The tool waits for this name server between two writes.
        servers = f"{name_servers(site)};127.0.0.1:{silent.getsockname()[1]}"
        with begin(site, f"castor admin remappingStaticTopic -t Ledger -b {SECOND} -n '{servers}'") as tool:
            tool.wait("the first write", lambda: mappings() != before)
    site.finding().run("castor admin remappingStaticTopic")
    carries(site, "Ledger", "old")
