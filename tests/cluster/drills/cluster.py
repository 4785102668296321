"""The recommended cluster as its administrator sees it."""

import re
import shlex
import shutil
import time
from collections.abc import Sequence
from pathlib import Path

from tests.cluster.drills import shop
from tests.lib import disks, frames
from tests.lib.checks import check, expect, wait
from tests.lib.clusters import BROKER_NAME
from tests.lib.frames import Fields
from tests.lib.hosts import Host
from tests.lib.processes import execute, output
from tests.lib.recommended import HOSTS, PASSWORD, USER, Recommended
from tests.lib.servers import Server

DISK = 512 << 20
KEYS: Fields = {
    # The disks are the drill's own, so their limits are the defaults.
    "diskMaxUsedSpaceRatio": 75, "diskSpaceCleanForciblyRatio": 85, "diskSpaceWarningLevelRatio": 90,
    "mappedFileSizeCommitLog": 8 << 20, "maxHashSlotNum": 1000, "maxIndexNum": 100_000, "cleanResourceInterval": 500,
    "controllerHeartBeatTimeoutMills": 3000, "watchdogTimeoutMillis": 0,  # Drills share the processors.
    "channelExpiredTimeout": 20 * 24 * 3600_000,  # A step of the clock must not make the last heartbeats look old.
}
PLACEHOLDER = re.compile(r"(?<=[ =])[A-Z][A-Z_]*(?= |$)")
WRITABLE = 2
# The further broker group of a drill is a single broker, which promises less than the hosts do.
SINGLE_NEIGHBOR = r"the number of replicas is 3 or more on broker-a, 1 on \S+\n(?s:.*)attention: 1 note on settings\b"


def _pattern(words: str) -> str:
    return re.sub("%[sdqv]", ".+", re.escape(words))


class Finding:
    """The text of one finding, with its effects and remedies."""

    def __init__(self, site: "Site", text: str) -> None:
        self.site, self.text = site, text

    def says(self, words: str) -> None:
        """A drill calls this before it acts as a person would."""
        check(words in self.text, f"the finding does not say {words!r}: {self.text}")
        self.site.note(f"# {words}")

    def run(self, start: str, *more: str, code: int = 0, **choices: object) -> str:
        """Runs the printed command that begins so. choices has the values that only the operator can know.

        more may only answer the command's question, as -yes does.
        """
        found = re.search(re.escape(start) + r"(?:'[^'\n]*'|[^`;\n])*", self.text)
        check(found, f"the finding has no command {start}: {self.text}")
        assert found
        expect(set(choices) - set(PLACEHOLDER.findall(found[0])), set(), f"the choices that {found[0]} lacks")
        line = PLACEHOLDER.sub(lambda m: shlex.quote(str(choices.get(m[0], m[0]))), found[0])
        return self.site.shell(" ".join([line, *more]), code)


class Site(Recommended):
    """Each host has a disk of its own, and control files for its broker's clock and disk."""

    def __init__(self, directory: Path, findings: Sequence[str], keys: Fields) -> None:
        super().__init__(directory, {**KEYS, **keys})
        self.findings, self.seen, self.minutes, self._began = findings, "", 0, time.monotonic()
        self.awaits_cold_start = False
        self.shop = shop.Shop(lambda: self.route(shop.TOPIC))
        self.callback(self.shop.ended.set)
        for host in self.hosts.values():
            self._equip(host)

    def _equip(self, host: Host) -> Host:
        self.enter_context(disks.small_disk(host.directory / "data", DISK))
        self.callback(host.close)
        host.subcommand = "chaos-server"
        host.env |= {f"CASTOR_CHAOS_{name.upper()}": str(host.directory / name) for name in ("clock", "disk")}
        self.control(host, "clock", f"{self.minutes}m")
        self.control(host, "disk", "")
        return host

    def add_host(self, folder: Path) -> Host:
        """Returns the host of a further folder of castor init, which is not started."""
        self.hosts[folder.name] = self._equip(Host(folder))
        return self.hosts[folder.name]

    def open(self) -> None:
        self.heal()
        self.balancer.avoid("")
        self.shell(f"castor topic create {shop.TOPIC} -queues 1 && castor consumer create {shop.GROUP}")
        self.shop.start()
        self.all_is_well()
        self.shop.works()

    def _check_run(self) -> None:
        for host in self.hosts.values():
            expect(re.findall(r"(?m)^(?:panic|fatal error):.*", host.log()), [], f"the failures of {host.name}")

    def note(self, text: str) -> None:
        with (self.directory / "transcript").open("a") as file:
            print(f"[{time.monotonic() - self._began:.0f} s]", text.rstrip(), file=file)

    def shell(self, line: str, code: int = 0) -> str:
        """Runs a line as the administrator, where castor init ran, and returns all its output."""
        done = execute("sh", "-c", line, env=self.tool_env, cwd=self.directory)
        self.note(f"$ {line}\n{done.stdout}{done.stderr}")
        check(done.returncode == code, f"{line} ended with {done.returncode}: {done.stdout}{done.stderr}")
        return done.stdout + done.stderr

    def await_status(self, pattern: str, seconds: float = 60) -> str:
        """Returns the first output of castor status that has a regular expression."""
        text = ""

        def matches() -> object:
            nonlocal text
            done = execute("castor", "status", env=self.tool_env)
            text = done.stdout + done.stderr
            self.seen += text
            return re.search(pattern, text)

        try:
            wait(lambda: f"{pattern} in the status: {text[-1200:]}", matches, seconds, 1)
        finally:
            self.note(f"$ castor status\n{text}")
        return text

    def finding(self, words: str = "", seconds: float = 60) -> Finding:
        """Waits for a finding with these words, by default the drill's first. It is a line and those below it."""
        pattern = _pattern(words or self.findings[0])
        parts = re.split(r"\n(?! {12})", self.await_status(pattern, seconds))
        if any(name.startswith("Castor") for name in self.unseen()):  # Only the JSON has the names of effects.
            self.seen += execute("castor", "status", "-json", "-no-probes", env=self.tool_env).stdout
        # The verdict may name an alert, but it is no part of that finding.
        parts = [part for part in parts if f"next: mend {words or self.findings[0]} as told above" not in part]
        return Finding(self, "\n".join(part for part in parts if re.search(pattern, part)))

    def unseen(self) -> list[str]:
        return [words for words in self.findings if not re.search(_pattern(words), self.seen)]

    def all_is_well(self, seconds: float = 60) -> None:
        self.await_status(rf"\nall is well\n|{SINGLE_NEIGHBOR}", seconds)

    def route(self, topic: str) -> Server | None:
        """Returns the address to which an application sends, with the application's user."""
        for namesrv in self.namesrv, *self.name_servers:
            route = namesrv.call(frames.ROUTE, topic=topic).json()
            writable = {q["brokerName"] for q in route.get("queueDatas", []) if q["perm"] & WRITABLE}
            for group in route.get("brokerDatas", []):
                if group["brokerName"] in writable & {BROKER_NAME} and (address := group["brokerAddrs"].get("0")):
                    broker = self._part("broker", address.split(":")[0], int(address.split(":")[1]))
                    broker.user = USER, PASSWORD
                    return broker
        return None

    def app(self) -> Server:
        return wait("a route", lambda: self.route(shop.TOPIC))

    def master_host(self) -> Host:
        return self.hosts[self.master().ip]

    def follower_hosts(self) -> list[Host]:
        master = self.master().ip
        return [self.hosts[ip] for ip in HOSTS if ip != master]

    def control(self, host: Host, name: str, text: str) -> None:
        """Sets the offset of the broker's clock, or makes its disk slow, hung or broken."""
        (host.directory / "control").write_text(text)
        (host.directory / "control").rename(host.directory / name)

    def pass_time(self, minutes: int) -> None:
        """Steps the clocks of the brokers and of the status, and waits until the broker group has followed."""
        self.minutes += minutes
        self.note(f"# {minutes} minutes pass")
        self.tool_env["DRILL_TIME"] = f"{self.minutes}m"
        for host in self.hosts.values():
            self.control(host, "clock", f"{self.minutes}m")
        time.sleep(2)

    def before_the_remedy(self) -> None:
        """In the second form of a rescue, restarts every host that runs, and lets ten minutes pass."""
        if not self.awaits_cold_start:
            return
        self.awaits_cold_start = False
        left = [host for host in self.hosts.values() if host.running]
        self.note(f"# {', '.join(host.name for host in left)} restart")
        for host in left:
            host.close()
        for host in left:
            host.launch()
        self.pass_time(10)

    def next_step(self, words: str) -> Finding:
        """Waits until the last line of the status names a step with these words."""
        found = self.finding(f"; next:%s{words}")
        return Finding(self, found.text.rpartition("; next: ")[2].splitlines()[0])

    def resize_disk(self, host: Host, size: int) -> None:
        output("mount", "-o", f"remount,size={size}", host.directory / "data")

    def fill_disk(self, host: Host, percent: int) -> Path:
        """Fills a disk with another program's file, which it returns."""
        other = host.directory / "data/other"
        other.unlink(missing_ok=True)
        usage = shutil.disk_usage(other.parent)
        output("fallocate", "-l", usage.total * percent // 100 - usage.used, other)
        return other

    def last_resort(self, words: str = "") -> Finding:
        """Returns a finding as it is while the disks are filling. Before that, it must not give messages up."""
        before = self.finding(words).text
        check("castor consumer unsubscribe" not in before, before)
        others = [self.fill_disk(host, 82) for host in self.hosts.values()]
        self.await_status("castor consumer unsubscribe")
        finding = self.finding(words)
        for other in others:
            other.unlink()
        return finding

    def lose_disk(self, host: Host) -> None:
        """Crashes a host, which keeps only the files of castor init."""
        host.close()
        output("find", host.directory / "data", "-mindepth", 1, "-delete")
