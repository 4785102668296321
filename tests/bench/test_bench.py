"""Tests of the comparison that need no broker: python3 -m unittest discover -s tests/bench"""
import contextlib
import dataclasses
import io
import itertools
import json
import os
import pathlib
import re
import signal
import socket
import struct
import subprocess
import tempfile
import threading
import unittest
from unittest import mock

from tests.bench import (
    broker,
    compare,
    interference,
    loop,
    model,
    pagecache,
    pages,
    programs,
    progress,
    report,
    rows,
    rows_overload,
    rows_release,
    run,
    sides,
    slow_link,
    steady,
    steps,
)
from tests.lib import checks

HERE = pathlib.Path(__file__).resolve().parent


def row(name, more_is_better, aim, **more):
    return model.Row(name, f"title of {name}", "u", model.figure("l", name), ("l",), more_is_better, aim=aim, **more)


def samples(java, castor, name="x"):
    return {model.JAVA: [{"l": {name: v}} for v in java], model.CASTOR: [{"l": {name: v}} for v in castor]}


class Evaluate(unittest.TestCase):
    def only(self, more_is_better, target, java, castor):
        return report.evaluate([row("x", more_is_better, target)], samples(java, castor))[0]

    def test_more_is_better(self):
        entry = self.only(True, 5, [10, 30, 20], [99, 100, 150])
        self.assertEqual((20, 100, 5, True), (entry["other"], entry["castor"], entry["ratio"], entry["aim_met"]))

    def test_less_is_better(self):
        entry = self.only(False, 10, [40], [5])
        self.assertEqual((8, False), (entry["ratio"], entry["aim_met"]))

    def test_a_bound_is_of_castor_alone(self):
        for more_is_better, castor, ok, wanted in (True, 0.7, True, "≥ 0.6"), (True, 0.5, False, "≥ 0.6"), \
                (False, 0.5, True, "≤ 0.6"), (False, 0.7, False, "≤ 0.6"):
            entry = report.evaluate([row("x", more_is_better, 0.6, absolute=True)], samples([0.01], [castor]))[0]
            self.assertEqual((ok, wanted), (entry["aim_met"], entry["aim"]))
        self.assertFalse(report.evaluate([row("x", False, 0.6, absolute=True)], samples([1], []))[0]["aim_met"])

    def test_only_a_missed_floor_fails(self):
        relative, alone = row("x", True, 8), row("x", False, 1.5, floor=3, against=None)
        for tested, figures in (relative, (9, 10, 80)), (alone, (3.1, 3, 0)):
            entries = [report.evaluate([tested], samples([10], [castor]))[0] for castor in figures]
            self.assertEqual(["FLOOR MISSED", "aim missed", "aim met"], [report.verdict(e) for e in entries])
            self.assertEqual([["x"], [], []], [report.missed_floors([e]) for e in entries])
        self.assertEqual([], report.missed_floors(report.evaluate([relative], samples([], [1]))))

    def test_apache_sets_the_floor_of_a_row_with_an_absolute_aim(self):
        tested = row("x", False, 2, absolute=True)
        for java, castor, want in (10, 5, "aim missed"), (10, 1, "aim met"), (0.5, 1, "FLOOR MISSED"):
            (entry,) = report.evaluate([tested], samples([java], [castor]))
            self.assertEqual(("1×", "≤ 2", want), (entry["floor"], entry["aim"], report.verdict(entry)))

    def test_a_row_against_apache_can_state_its_floor(self):
        for floor, want in (None, ("1×", True)), (1.5, ("1.5×", False)), (model.NO_FLOOR, ("–", None)):
            (entry,) = report.evaluate([row("x", True, None, floor=floor)], samples([10], [12]))
            self.assertEqual(want, (entry["floor"], entry["floor_met"]))

    def test_pairs_miss_a_floor_only_beyond_their_noise(self):
        tested = row("x", True, 1.1, floor=0.97, against=None, bound=model.figure("l", "bound"))
        for bound, want, missed in (0.96, "FLOOR MISSED", ["x"]), (0.98, "below the floor, within the noise", []):
            entries = report.evaluate([tested], {model.CASTOR: [{"l": {"x": 0.9, "bound": bound}}]})
            self.assertEqual((want, missed), (report.verdict(entries[0]), report.missed_floors(entries)))

    def test_a_row_names_the_other_side(self):
        given = samples([1], [12]) | {model.LOOP: [{"l": {"x": 3}}]}
        for against, ratio in (model.JAVA, 12), (model.LOOP, 4), (model.RELEASE, None), (None, None):
            self.assertEqual(ratio, report.evaluate([row("x", True, 1, against=against)], given)[0]["ratio"])

    def test_a_missing_side_is_no_success(self):
        for java, castor in ([], [1]), ([1], []), ([], []), ([0], [1]):
            entry = self.only(True, 0.1, java, castor)
            self.assertEqual((None, None, "–"), (entry["ratio"], entry["aim_met"], report.verdict(entry)))

    def test_a_round_without_the_load_does_not_count(self):
        given = samples([1, 2, 3], [10, 20, 30])
        given[model.CASTOR].append({"other": {}})
        self.assertEqual(20, report.evaluate([row("x", True, 1)], given)[0]["castor"])


class Table(unittest.TestCase):
    def test_numbers(self):
        for value, text in {0: "0", None: "–", 0.0123456: "0.0123", 1: "1.00", 9.996: "10.00", 12.34: "12.3", 123.4: "123",
                            28_345.6: "28,300", 1_079_999: "1,080,000"}.items():
            self.assertEqual(text, report.number(value))

    def test_rows(self):
        entries = report.evaluate([row("x", True, 5), row("y", True, 2)],
                                  {model.JAVA: [{"l": {"x": 2, "y": 3}}], model.CASTOR: [{"l": {"x": 8, "y": 30}}]})
        lines = report.table(entries).splitlines()
        self.assertEqual(4, len(lines))
        self.assertEqual(1, len({len(line) for line in lines}))
        cells = [[cell.strip() for cell in line.strip("|").split("|")] for line in lines]
        self.assertEqual(["title of x (u)", "8.00", "Apache 5.5.1", "2.00", "4.00×", "1×", "5×", "aim missed"], cells[2])
        self.assertEqual(["10.0×", "1×", "2×", "aim met"], cells[3][4:])


class Pages(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.results, self.manual = self.root / pages.RESULTS, self.root / pages.MANUAL
        for page in self.results, self.manual:
            page.parent.mkdir(parents=True)
            page.write_text(f"before\n{pages.BEGIN}\nold\n{pages.END}\nafter\n")

    def write(self, name, java=(1,), castor=(2,), **run):
        entries = report.evaluate([row(name, True, 5)], samples(java, castor, name))
        pages.write(self.root, entries, {"machine": report.machine()} | run)
        return re.findall(r"`(.+)`", self.results.read_text())

    def test_only_what_is_between_the_markers_changes(self):
        self.write("pull", [1], [6, 7, 9])
        first = self.results.read_text()
        self.write("pull", [1], [6, 7, 9])
        self.assertEqual(first, self.results.read_text())
        self.assertTrue(first.startswith(f"before\n{pages.BEGIN}\n|"))
        self.assertTrue(first.endswith(f"{report.machine()['kernel']}.\n{pages.END}\nafter\n"))
        self.assertNotIn("old", first)
        self.assertIn("| 7.00 (6.00–9.00) | Apache 5.5.1 | 1.00 | 7.00× | 1× | 5× | aim met | 3 |\n", first)

    def test_partial_runs_merge_only_on_the_same_machine(self):
        for name, cpus, want in ("pull", 3, ["pull"]), ("sync-64", 3, ["sync-64", "pull"]), ("pop", 1, ["pop"]):
            self.assertEqual(want, self.write(name, machine=report.machine() | {"cpus": cpus}))

    def test_a_whole_run_leaves_no_row_of_an_earlier_one(self):
        self.write("pull")
        self.assertEqual(["pop"], self.write("pop", whole=True))

    def test_the_manual_has_the_headlines_and_every_loss(self):
        self.write("application", [1000], [2000])
        self.write("pull")
        self.write("pop", [2], [1])
        self.assertEqual([pages.HEADLINES["application"], "title of pop (u)"],
                         re.findall(r"^\| (.+?) \| \d", self.manual.read_text(), re.MULTILINE))
        plot = self.manual.with_name("performance-sends.svg").read_text()
        self.assertEqual(["340", "170"], re.findall(r'width="(\d+)" height="18"', plot))

    def test_a_headline_stands_once_and_outlasts_a_partial_run(self):
        self.write("protected", [1000], [2340])
        self.write("pull")
        self.assertIn("| 2,340 | Apache 5.5.1 | 1,000 | 2.34× | 1× | 5× | aim missed |", self.manual.read_text())
        self.assertNotIn("protected", self.results.read_text())

    def test_the_manual_counts_the_missed_floors_of_both_pages(self):
        self.write("protected")
        self.assertIn("misses 0 of these floors, and 0 in", self.manual.read_text())
        entries = report.evaluate([row("clients-log", False, None, floor=0, against=None)], samples([], [1], "clients-log"))
        pages.write(self.root, entries, {"machine": report.machine()})
        self.write("protected", [2], [1])
        self.assertIn("misses 1 of these floors, and 1 in", self.manual.read_text())
        self.assertNotIn("clients-log", self.manual.read_text())

    def test_the_manual_counts_a_floor_that_could_not_be_judged(self):
        given = samples([1], [2], "pull")
        given[model.JAVA][0]["l"]["steady"] = False
        pages.write(self.root, report.evaluate([row("pull", True, 5)], given), {"machine": report.machine()})
        self.assertIn("could not decide 1 more.", self.manual.read_text())

    def test_a_page_without_markers_is_refused(self):
        for page in "", pages.BEGIN, pages.END + pages.BEGIN, (pages.BEGIN + pages.END) * 2:
            with self.assertRaises(ValueError):
                pages.around_markers(page)


class Rows(unittest.TestCase):
    def test_names(self):
        names = [r.name for r in rows.ROWS]
        self.assertEqual(len(names), len(set(names)))
        for r in rows.ROWS:
            for load in r.loads:
                self.assertIn(load, rows.LOADS)
        for load in rows.LOADS.values():
            self.assertIn(load.scenario, rows.SCENARIOS)
            self.assertEqual(1, sum(map(bool, (load.bench, load.step, load.run))))
            self.assertTrue(not load.step or hasattr(steps.Steps, load.step))

    def test_every_load_is_shown_and_every_row_has_one_scenario(self):
        self.assertEqual(set(rows.LOADS), {load for r in rows.ROWS for load in r.loads})
        for r in rows.ROWS:
            self.assertEqual(1, len({rows.LOADS[load].scenario for load in r.loads}))

    def test_no_floor_depends_on_the_machine(self):
        for r in rows.ROWS:
            if r.against is None and r.unit in ("s", "ms", "%", "% of a processor", "MB/s"):
                self.assertIsNone(r.floor, r.name)

    def test_list(self):
        listed = subprocess.run([HERE / "run", "--list"], text=True, capture_output=True, check=True).stdout
        self.assertEqual([r.name for r in rows.ROWS], [line.split()[0] for line in listed.splitlines()])

    def test_wrong_usage(self):
        for arguments in ["--rows", "nothing-like-this"], ["--write", "--quick"], ["--impl", "other"]:
            self.assertNotEqual(0, subprocess.run([HERE / "run", *arguments], capture_output=True).returncode)


class AgainstARelease(unittest.TestCase):
    def test_the_sides_go_first_in_turn_and_keep_their_place_in_a_pair(self):
        order = []

        def measure(side):
            order.append(side)
            return side

        self.assertEqual([["old", "new"]] * 3, rows_release.take_turns(["old", "new"], 3, measure))
        self.assertEqual(["old", "new", "new", "old", "old", "new"], order)

    def test_a_turn_that_is_slow_in_each_set_of_servers_favours_no_build(self):
        rates = itertools.cycle([100, 50, 100, 100, 100, 100, 100, 100])
        slowed = []

        def measure(side):
            rate = next(rates)
            slowed.extend([side] * (rate < 100))
            return {"rate": rate, "messages": rate, "broker_cpu_us": 1}

        with mock.patch.object(rows_release, "_both", lambda *_: contextlib.nullcontext(["old", "new"])), \
                mock.patch.object(rows_release, "_turn", lambda _: measure), \
                mock.patch.object(rows_release, "time", mock.Mock(monotonic=itertools.count().__next__)):
            rows_release.compare(pathlib.Path(), pathlib.Path(), ["send"], 2)
        self.assertEqual(["new", "old"], slowed)

    def test_a_median_ratio_fails_if_it_is_below_the_floor_by_more_than_the_noise(self):
        def turn(rate):
            return {"rate": rate, "messages": rate, "broker_cpu_us": 100 / rate}

        def verdict(rates, floor):
            summary = rows_release.summarize([[turn(100), turn(rate)] for rate in rates])
            self.assertAlmostEqual(0.9, summary["ratio"])
            self.assertAlmostEqual(1, summary["before_cpu_us"])
            with contextlib.redirect_stdout(io.StringIO()) as out:
                code = compare.show({"send": summary}, {"send": floor})
            return code, "UNDECIDED" in out.getvalue()

        quiet, noisy = [89, 90, 91] * 8 + [500], [60, 90, 120] * 8
        self.assertEqual((0, False), verdict(quiet, 0.89))
        self.assertEqual((1, False), verdict(quiet, 0.95))
        self.assertEqual((77, True), verdict(noisy, 0.95))

    def test_a_turn_may_stall_but_not_be_refused(self):
        def failed(**result):
            return subprocess.CompletedProcess([], 1, json.dumps({"messages": 0, "violations": 0} | result), "")

        stalled = rows_release.read_result(failed(rate=0, broker_cpu_us=0))
        self.assertEqual(0, rows_release.summarize([[stalled, stalled]])["ratio"])
        for done in failed(errors={"SYSTEM_BUSY": 1}), failed(violations=1), subprocess.CompletedProcess([], 1, "", ""):
            self.assertRaises(checks.Failed, rows_release.read_result, done)

    def test_wrong_usage(self):
        for arguments in ["no-such-load"], ["--seconds", "0"]:
            self.assertEqual(2, subprocess.run([HERE / "compare", *arguments], capture_output=True).returncode)


class SlowLink(unittest.TestCase):
    def test_verdict(self):
        for changes, sent, accepted, refused, want in [
            (0, 100, 3600, 0, ""),
            (0, 25, 900, 100, ""),
            (0, 20, 700, 300, "30% of the light sends"),
            (0, 0, 0, 700, "100% of the light sends"),
            (0, 0, 100, 0, "100% of the light sends"),
            (1, 100, 3600, 0, "the master or"),
        ]:
            late = rows_overload.late_share({"sent": sent, "accepted": accepted, "refused": refused})
            got = "".join(slow_link.faults({"changes": changes, "late": late}))
            self.assertRegex(got, f"^{want or '$'}")


class Plan(unittest.TestCase):
    def setUp(self):
        self.file = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "progress.json"

    def saved(self, resume, build="a"):
        return progress.Progress(self.file, {"build": build}, resume)

    def turns(self, loads, timing=rows.FULL, resume=False):
        wanted = {model.JAVA: loads, model.CASTOR: loads}
        return [(impl, turn) for impl, _, turn in run.plan(wanted, timing, self.saved(resume))]

    def test_a_slow_side_takes_turns_and_has_its_single_loads_last(self):
        self.assertEqual([(model.JAVA, [(0, "pull")]), (model.CASTOR, [(0, "pull"), (0, "pop")]),
                          (model.JAVA, [(1, "pull")]), (model.CASTOR, [(1, "pull")]),
                          (model.JAVA, [(2, "pull"), (0, "pop")]), (model.CASTOR, [(2, "pull")])],
                         self.turns({"pull", "pop"}))

    def test_only_a_slow_side_keeps_its_servers_and_rests_between_its_turns(self):
        started = []

        def start(impl, _directory, _scenario):
            started.append(mock.Mock(impl=impl, brokers=[None]))
            return contextlib.nullcontext(started[-1])

        with mock.patch.object(os, "sync"), sides.Sides(self.file.parent, model.Scenario(reuse=True, start=start)) as all_sides:
            for impl in [model.JAVA, model.CASTOR] * 2:
                with all_sides.turn(impl):
                    pass
        self.assertEqual([model.JAVA, model.CASTOR, model.CASTOR], [servers.impl for servers in started])
        self.assertEqual([mock.call(signal.SIGCONT), mock.call(signal.SIGSTOP)] * 2,
                         started[0].broker.send_signal.mock_calls)

    def test_given_rounds_repeat_every_scenario_on_new_servers(self):
        turns = [(impl, [(number, "sync-64")]) for number in range(3) for impl in (model.JAVA, model.CASTOR)]
        self.assertEqual(turns[:2], self.turns({"sync-64"}))
        self.assertEqual(turns, self.turns({"sync-64"}, dataclasses.replace(rows.FULL, repeat_all=True)))

    def test_a_noisy_scenario_has_nine_rounds(self):
        turns = self.turns({"group-deep"})
        self.assertEqual([(impl, [(number, "group-deep")]) for number in range(9)
                          for impl in (model.JAVA, model.CASTOR)], turns)
        self.assertEqual(2, len(self.turns({"group-deep"}, rows.QUICK)))

    def test_a_resumed_run_measures_only_the_rest(self):
        self.saved(False).add(model.JAVA, 0, "txn", {"rate": 1})
        self.assertEqual([(model.CASTOR, [(0, "txn")])], self.turns({"txn"}, resume=True))
        self.assertEqual({"txn": {"rate": 1}}, self.saved(True).samples[model.JAVA][0])
        self.assertEqual(2, len(self.turns({"txn"})))

    def test_only_the_same_run_is_resumed(self):
        with self.assertRaisesRegex(SystemExit, "no run to resume"):
            self.saved(True)
        self.saved(False).add(model.JAVA, 0, "txn", {})
        with self.assertRaisesRegex(SystemExit, "differs in its build"):
            self.saved(True, build="b")


class WarmUp(unittest.TestCase):
    def measure(self, impl: str, rates: list[int]) -> list[float]:
        """Returns the figures of two rounds on servers whose runs have these rates."""
        servers = mock.Mock(impl=impl, warmed={})
        results = [{"rate": rate, "latency_us": {"p99": 1}} for rate in rates]
        with mock.patch.object(steps.Steps, "castor", side_effect=results):
            return [steps.Steps(servers, rows.FULL).bench(topic, "send")["rate"] for topic in "ab"]

    def test_other_products_are_measured_after_a_minute_and_at_a_steady_rate(self) -> None:
        for impl, warm in ((model.CASTOR, []), (model.JAVA, [9] * 6), (model.JAVA, [1, 2, 2, 2, 5] + [9] * 6),
                           (model.JAVA, [9, 9, 9, 9, 2, 9, 9, 9, 9, 9, 9])):
            self.assertEqual([10, 11], self.measure(impl, [*warm, 10, 11]))

    def test_a_pause_in_a_slow_rise_is_not_steady(self) -> None:
        self.assertFalse(steady.is_steady([248, 379, 443, 606, 540, 548, 952, 1217, 1384, 1028, 1125, 1344]))

    def test_a_rate_that_rises_or_swings_gets_no_ratio(self) -> None:
        for rate, want in (lambda n: 9, 2), (lambda n: 2**n, None), (lambda n: 1 + n % 2, None):
            warm_up = steps.Steps(mock.Mock(impl=model.JAVA, warmed={}), rows.FULL).warm_peer("l", rate)
            found = samples([1], [2])
            found[model.JAVA][0]["l"] |= warm_up
            (entry,) = report.evaluate([row("x", True, 5)], found)
            self.assertEqual((want, want and True), (entry["ratio"], entry["floor_met"]))


class Processes(unittest.TestCase):
    def test_forgetting_pages_keeps_the_files(self):
        with tempfile.TemporaryDirectory() as folder:
            file = pathlib.Path(folder) / "commitlog" / "0"
            file.parent.mkdir()
            file.write_bytes(b"x" * 10_000)
            pagecache.evict(pathlib.Path(folder))
            self.assertEqual(b"x" * 10_000, file.read_bytes())


class Interference(unittest.TestCase):
    LOG = "1000000 1\n3000000 3\n2000000 9000000\n4000000 4\n"

    def test_a_window_selects_by_due_time(self):
        self.assertEqual([9_000_000, 3], interference.window(self.LOG, 1.5, 3.5))

    def test_the_producer_must_cover_the_window(self):
        for log, began, ended in (self.LOG, 0.5, 2), (self.LOG, 2, 4.5), ("", 1, 2):
            with self.assertRaisesRegex(RuntimeError, "whole activity"):
                interference.window(log, began, ended)

    def test_passes_are_pooled_and_both_sides_have_equal_counts(self):
        runs = [[600] * 13 + [100] * 587, [100] * 600, [200] * 1200 + [9999] * 1000]
        prepare, one_second = mock.Mock(), mock.Mock(timing=mock.Mock(seconds=1))
        with mock.patch.object(interference, "latencies_during", side_effect=runs):
            result = interference.compare(one_second, prepare, mock.Mock())
        self.assertEqual((3, 1200, 2, 3), (result["slowdown"], result["samples"], result["passes"], prepare.call_count))


class Peers(unittest.TestCase):
    def test_the_bare_loop_gets_the_flags_that_castor_gets(self):
        bare = loop.BareLoop("/nowhere", 1)
        with mock.patch.object(bare, "bench", return_value={"latency_us": {"p99": 1}}) as bench:
            steps.Steps(bare, rows.QUICK).run("deep", rows.LOADS["deep"])
        self.assertEqual(("send", "--inflight", "4096", "--coalesce"), bench.call_args.args[:4])

    def test_a_missing_installer_is_named(self):
        needs = {model.RELEASE: "git", model.JAVA: "java"}
        with tempfile.TemporaryDirectory() as empty, mock.patch.dict(os.environ, PATH=empty), \
                mock.patch.object(programs, "TOOLS", pathlib.Path(empty)):
            for impl, program in needs.items():
                with self.assertRaisesRegex(programs.MissingError, f": {program} is not on PATH"):
                    programs.prepare(impl)


class ProbeAgainstAFake(unittest.TestCase):
    """The probe talks to a server that refuses the first attempts."""

    def serve(self, listener, codes, seen):
        for answers in codes:
            connection, _ = listener.accept()
            with connection, connection.makefile("rb") as requests:
                for code in answers:
                    size, header_size = struct.unpack(">ii", requests.read(8))
                    header = json.loads(requests.read(header_size))
                    seen.append((header["code"], requests.read(size - 4 - header_size)))
                    reply = json.dumps({"code": code, "opaque": header["opaque"], "flag": 1}).encode()
                    connection.sendall(struct.pack(">ii", 4 + len(reply), len(reply)) + reply)

    def test_probe(self):
        seen: list[tuple[int, bytes]] = []
        with socket.create_server(("127.0.0.1", 0)) as listener:
            server = threading.Thread(target=self.serve, args=(listener, [[1], [0], [14], [], [0], [0]], seen))
            server.start()
            probe = broker.Probe(listener.getsockname()[1])
            self.assertGreater(probe.result(30), 0)
            probe.stop()
            server.join()
        self.assertEqual([17, 17, 310, 17, 310], [code for code, _ in seen])
        self.assertEqual(b"probe", seen[-1][1])

    def test_nothing_listens(self):
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            probe = broker.Probe(closed.getsockname()[1])
            with self.assertRaises(RuntimeError), contextlib.redirect_stderr(io.StringIO()):
                probe.result(0.1)
            probe.stop()


class Properties(unittest.TestCase):
    def test_each_product_flushes_as_by_default(self):
        for impl, want in (model.JAVA, None), (model.CASTOR, None), (model.UNSYNCED, "ASYNC_FLUSH"):
            self.assertEqual(want, broker.Broker(impl, "/nowhere", {}, "4g").broker.keys.get("flushDiskType"))

    def test_both_sides_get_the_same(self):
        conf = {}
        for impl in model.JAVA, model.CASTOR:
            made = broker.Broker(impl, "/nowhere", {"flushDiskType": "SYNC_FLUSH"}, "4g").broker.keys
            conf[impl] = {key: re.sub(r":\d+", "", str(value)) for key, value in made.items() if not key.endswith("Port")}
        self.assertEqual(conf[model.JAVA], conf[model.CASTOR])
        self.assertEqual("SYNC_FLUSH", conf[model.JAVA]["flushDiskType"])
        self.assertNotIn("mappedFileSizeCommitLog", conf[model.JAVA])


if __name__ == "__main__":
    unittest.main()
