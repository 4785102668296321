"""The checks must find each kind of defect in a made-up history."""

import unittest

from tests.clients.failover.faults import FAULTS
from tests.clients.failover.history import PRODUCERS, READERS, History
from tests.clients.failover.table import judge

KILL, DIRECT, ENTRY, TERM, HOST = (
    f for f in FAULTS if f.name in ("kill", "kill-direct", "kill-entry", "term", "host"))


def verdict(change=lambda *event: event, fault=KILL, client="java"):
    """Judges 30 s of flawless traffic after passing each event through change."""
    events = []
    for n in range(300):
        for producer in PRODUCERS:
            at, body = n / 10, f"{producer}:{n % 2}:{n}"
            events += [(at, "sent", body, ""), (at, "acked", body, "")]
            events += [(at, "received", body, f"{reader} {n % 2}") for reader in READERS]
    history = History()
    for event in sorted(filter(None, (change(*e) for e in events)), key=lambda e: e[0]):
        history.record(*event)
    return judge(fault, 3, client, history, (1, 6))


def stall(seconds):
    """Stalls one queue of the push consumer."""
    return lambda at, *e: (max(at, 2 + seconds) if e[2] == "push 0" and at >= 2 else at, *e)


class JudgeTest(unittest.TestCase):
    def test_flawless(self):
        line = verdict()
        self.assertEqual(line.errors + line.misses, [])

    def test_message_missing_from_the_backlog_is_lost(self):
        line = verdict(lambda *e: None if e[2:] == ("plain:0:20", "backlog 0") else e)
        self.assertEqual(line.errors, ["1 lost"])

    def test_skipped_first_message_is_lost(self):
        line = verdict(lambda *e: None if e[2:] == ("plain:0:0", "push 0") else e)
        self.assertEqual(line.errors, ["1 lost"])

    def test_reordering(self):
        line = verdict(lambda at, *e: (at + (e[1:] == ("ordered:0:20", "orderly 0")), *e))
        self.assertEqual(line.errors, ["1 out of order"])

    def test_moved_key(self):
        line = verdict(lambda *e: (*e[:3], e[3].replace("0", "1")) if e[2] == "ordered:0:290" else e)
        self.assertEqual(line.errors, ["1 keys moved"])

    def test_unanswered_send_counts_as_failed(self):
        line = verdict(lambda *e: None if e[1:3] == ("acked", "async:0:20") else e)
        self.assertEqual(line.misses, ["async 0.20 / 1: no answer"])

    def test_producer_that_never_recovers(self):
        line = verdict(lambda *e: None if e[0] > 2 and e[2].startswith("plain") else e)
        self.assertEqual(line.errors, ["plain inf / 0"])

    def test_one_stalled_queue(self):
        self.assertEqual(verdict(stall(5)).misses, ["push 5.00"])
        self.assertEqual(verdict(stall(22)).errors, ["push 22.00"])

    def test_a_limit_fails_the_run(self):
        self.assertEqual(verdict(stall(5), DIRECT, "java4").errors, [])
        self.assertEqual(verdict(stall(6), DIRECT, "java4").errors, ["push 6.00"])

    def test_only_java_4_may_wait_out_a_pull_behind_haproxy(self):
        self.assertIn("32.00 *", verdict(stall(32), ENTRY, "java4").cells)
        self.assertEqual(verdict(stall(36), ENTRY, "java4").errors, ["push 36.00"])
        self.assertEqual(verdict(stall(6), ENTRY, "java").errors, ["push 6.00"])

    def test_go_pull_timeout_is_tolerated_only_on_a_broken_connection(self):
        self.assertIn("33.00 *", verdict(stall(33), HOST, "go").cells)
        self.assertEqual(verdict(stall(33), KILL, "go").misses, ["push 33.00"])
        self.assertEqual(verdict(stall(33), TERM, "go").errors, ["push 33.00"])
