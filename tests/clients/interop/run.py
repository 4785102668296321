#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../../.." && pwd)" exec python3 "$0" "$@"'
"""Run the interop suites: official clients and tools, unmodified, against real servers.

  run [SUITE ...] [--peer] [--only PATTERN] [--keep] [--jobs N]

Without names all suites run but turmoil, which takes long and depends on chance, and static, which takes long.
ecosystem and programs, which fetch and build much, run only with LONG=1.

A suite is a folder beside this file with a run.py, which starts the servers that it needs. It runs as a process of its
own, and tests/lib/suites.py implements its side of this contract:

  environment   CLUSTER_DIR  an empty folder
                IMPL         castor or java
  arguments     --only PATTERN: run the cases whose names contain it
  output        `ok NAME MS` or `FAIL NAME: REASON` for each case, at the end `N passed, N failed`
  exit code     0 if nothing failed

--peer (or PEER=1) runs against the Java processes instead of Castor's: a case that fails there is wrong. Without names
ha is left out then: Java's group does not survive it (after a planned switch a topic is gone, and replicas stay out of
sync).
--keep leaves each suite's folder; it is left in any case if something failed.
--jobs (or JOBS=N) runs that many suites at a time, and prints the output of each when it has ended.
"""
import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.lib.suites import LONG, exit_on_sigterm

HERE = Path(__file__).resolve().parent
SUITE_SECONDS = 600
# With --jobs these start first, so that none of them is left to run alone at the end.
SLOWEST = ["wayback", "controller", "java", "mirror", "pop", "console", "masterslave", "cold", "transactions"]
# The clients of these time out if they share the processors. ha and resets start all their cases at once.
# In overload, Java 4 must log four refused bodies of 3 MB in the 2.2 s that are left of its timeout.
# In catalogue and programs, a cold JVM has 3 s for its first TLS handshake and request.
ALONE = {"ha", "overload", "resets", "catalogue", "programs"}
SUMMARY = re.compile(r"(\d+) passed, (\d+) failed$")

running: set[subprocess.Popen[str]] = set()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("suites", nargs="*", metavar="SUITE")
    parser.add_argument("--peer", action="store_true", default=os.environ.get("PEER") == "1")
    parser.add_argument("--only", metavar="PATTERN", default="")
    parser.add_argument("--keep", action="store_true")
    parser.add_argument("--jobs", type=int, metavar="N", default=os.environ.get("JOBS") or 1)
    options = parser.parse_args()
    exit_on_sigterm()
    left_out = {"turmoil", "static", "ha"} if options.peer else {"turmoil", "static"}
    left_out |= set() if LONG else {"ecosystem", "programs"}
    suites = options.suites or sorted({p.parent.name for p in HERE.glob("*/run.py")} - left_out)
    ordered = dict.fromkeys([suite for suite in SLOWEST if suite in suites] + suites)
    together = [suite for suite in ordered if options.jobs > 1 and suite not in ALONE]
    pool = ThreadPoolExecutor(options.jobs)
    try:
        results = list(pool.map(lambda suite: run(suite, options, False), together))
        results += [pool.submit(run, suite, options, True).result() for suite in suites if suite not in together]
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
        for process in list(running):
            process.terminate()
    passed, failed = map(sum, zip(*results, strict=True))
    print(f"{passed} passed, {failed} failed")
    return 1 if failed or not passed else 0


def run(suite: str, options: argparse.Namespace, alone: bool) -> tuple[int, int]:
    """Runs a suite, prints its output and its time, and returns its passed and failed cases."""
    directory, began = tempfile.mkdtemp(prefix=f"castor-interop-{suite}-"), time.monotonic()
    process = subprocess.Popen(
        [sys.executable, HERE / suite / "run.py", f"--only={options.only}"], text=True, errors="replace",
        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, start_new_session=True,
        env=os.environ | {"CLUSTER_DIR": directory, "IMPL": "java" if options.peer else "castor"})
    running.add(process)
    # SIGTERM lets the suite end its servers.
    watchdogs = [threading.Timer(SUITE_SECONDS, process.terminate), threading.Timer(SUITE_SECONDS + 60, process.kill)]
    for watchdog in watchdogs:
        watchdog.start()
    passed, failed, text = 0, 0, ""
    for line in process.stdout or ():
        if summary := SUMMARY.match(line):
            passed, failed = map(int, summary.groups())
        elif alone:
            print(line, end="", flush=True)
        else:
            text += line
    for watchdog in watchdogs:
        watchdog.cancel()
    running.remove(process)
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode != 0 and failed == 0:
        text, failed = f"{text}FAIL {suite}: the suite ended with {process.returncode}\n", 1
    if options.keep or failed:
        text += f"{suite}: logs and stores are in {directory}\n"
    else:
        shutil.rmtree(directory, ignore_errors=True)
    times = f"{time.monotonic() - began:.0f} s, {usage.ru_utime + usage.ru_stime:.0f} s of CPU"
    print(f"{text}{suite}: {passed} passed, {failed} failed ({times})\n", end="", flush=True)
    return passed, failed


if __name__ == "__main__":
    sys.exit(main())
