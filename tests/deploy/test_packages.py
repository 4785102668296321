"""Installs and runs the files in dist/."""

import configparser
import os
import re
import tarfile
import tempfile
from pathlib import Path

from tests.deploy.machine import run
from tests.deploy.support import DIST, VERSION, DeploymentTest, publish_names, recipe
from tests.lib import REPOSITORY

# The offset and the bytes that identify the processor in an ELF or Mach-O file.
SIGNATURES = {
    "linux_amd64": (18, "3e00"),
    "linux_arm64": (18, "b700"),
    "darwin_amd64": (0, "cffaedfe07000001"),
    "darwin_arm64": (0, "cffaedfe0c000001"),
}
COMPLETIONS = {
    "bash": ["bash-completion/completions/castor", "bash-completion/completions/mqadmin"],
    "fish": ["fish/vendor_completions.d/castor.fish", "fish/vendor_completions.d/mqadmin.fish"],
    "zsh": ["zsh/vendor-completions/_castor"],
}


def anchors(page: Path) -> list[str]:
    headings = re.findall(r"(?m)^#+ (.*)", page.read_text())
    return [re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings]


def wording(text: str) -> str:
    """Removes what a man page may change: the spacing, and the form of headings."""
    return "".join(re.sub(r"(?m)^([A-Z][\w ]*):$", lambda heading: heading[1].upper(), text).split())


def commands_of(binary: Path, command: str = "") -> set[str]:
    """Returns a command, with the commands and scripts that its help names."""
    text = run("sh", "-c", f"{binary} {command} -h 2>&1").partition("\nExample:")[0]
    found = {command, *re.findall(r"\(also as (mq\w+)\)", text)}
    if re.search(r"(?m)^usage: [a-z ]+ \[?COMMAND\b", text):
        for name in set(re.findall(r"(?m)^ {2,3}([a-z][\w-]+) +\S", text)) - {"castor", "mqadmin"}:
            found |= commands_of(binary, f"{command} {name}".strip())
    return found


class PackageTest(DeploymentTest):
    def test_archives(self):
        checked = run("sha256sum", "--check", "checksums.txt", cwd=DIST)
        for target in os.environ.get("TARGETS", "").split() or SIGNATURES:
            top = f"castor_{VERSION}_{target}"
            self.assertIn(f"{top}.tar.gz: OK", checked)
            self.assertEqual(f"{top}.deb: OK" in checked, target.startswith("linux"))
            with tarfile.open(DIST / f"{top}.tar.gz") as archive:
                offset, signature = SIGNATURES[target]
                binary = archive.extractfile(f"{top}/bin/castor")
                assert binary
                program = binary.read()
                self.assertRegex(program[offset:32].hex(), f"^{signature}")
                notices = archive.extractfile(f"{top}/THIRD_PARTY_NOTICES")
                assert notices
                self.check_notices(notices.read().decode(), program)
                for script in ("mqnamesrv", "mqbroker", "mqcontroller", "mqadmin", "mqshutdown"):
                    self.assertEqual(archive.getmember(f"{top}/bin/{script}").mode & 0o555, 0o555)
                names = archive.getnames()
            for shell in ("bash", "zsh", "fish"):
                self.assertIn(f"{top}/completions/castor.{shell}", names)
            self.assertTrue([name for name in names if "/conf/grafana/" in name])
            self.assertFalse([name for name in names if re.search(r"(?<!/orders_test)\.go$|testdata", name)])

    def test_documents_of_the_archive(self) -> None:
        folder = Path(tempfile.mkdtemp())
        run("tar", "-xzf", DIST / f"castor_{VERSION}_linux_amd64.tar.gz", "--strip-components=1", cwd=folder)
        self.check_documents(folder, folder)
        self.check_man_pages(folder / "bin", folder / "share/man")

    def test_documents_of_the_package(self) -> None:
        folder = Path(tempfile.mkdtemp())
        run("dpkg", "--extract", DIST / f"castor_{VERSION}_linux_amd64.deb", folder)
        self.check_documents(folder, folder / "usr/share/doc/castor")
        self.check_man_pages(folder / "usr/bin", folder / "usr/share/man")

    def check_documents(self, root: Path, top: Path) -> None:
        """Follows the links of all pages under root, and compares the examples with those of the checkout."""
        broken = []
        for page in root.rglob("*.md"):
            for link in re.findall(r"\]\((?!https?://)([^)\s]+)\)", page.read_text()):
                file, _, anchor = link.partition("#")
                target = (page.parent / file if file else page).resolve()
                exists = target.exists() and target.is_relative_to(root)
                if not exists or (anchor and anchor not in anchors(target)):
                    broken.append(f"{page.relative_to(root)}: {link}")
        self.assertEqual(broken, [])
        for name in run("git", "ls-files", "examples", ":!*/go.work*", cwd=REPOSITORY).split():
            self.assertEqual((top / name).read_bytes(), (REPOSITORY / name).read_bytes(), name)
        # The checkout's workspace would lead Go to a module that is not here.
        self.assertEqual(run("go", "list", "-m", cwd=top / "examples/go"), "example.com/orders\n")

    def check_man_pages(self, programs: Path, pages: Path) -> None:
        """Each command and script has a page, which shows every word of its help without a warning."""
        env = {"PATH": f"{programs}:/usr/bin", "HOME": "~", "LC_ALL": "C.UTF-8"}
        self.assertEqual(run("man", "--where", "castor", env=env), f"{pages}/man1/castor.1.gz\n")
        found = commands_of(programs / "castor")
        self.assertLessEqual({script.name for script in programs.glob("mq*")} | {"mirror status"}, found)
        for command in found:
            words = [command] if command.startswith("mq") else ["castor", *command.split()]
            page = pages / "man1" / f"{'-'.join(words)}.1.gz"
            with self.subTest(page.name):
                self.assertEqual(run("mandoc", "-Tlint", "-Wwarning", page), "")
                shown = re.sub(".\b", "", run("mandoc", "-Tutf8", page))
                printed = run(programs / words[0], *words[1:], "-h", env=env).replace(str(programs), "/usr/bin")
                self.assertIn(wording(printed.removeprefix("usage:")), wording(shown.replace("\nDESCRIPTION\n", "")))
        # Each page becomes a part of one document, because groff takes long to start.
        warnings = run("sh", "-ec", "zcat man1/*.gz | groff -k -man -Tutf8 -ww -z", cwd=pages)
        self.assertEqual(warnings, "")

    def test_arm64_under_qemu(self):
        machine = self.machine()
        machine.copy(DIST / f"castor_{VERSION}_linux_arm64.tar.gz", "/home/castor.tar.gz")
        machine.sh("tar -xzf castor.tar.gz --strip-components 1")
        self.run_single_broker(machine, "qemu-aarch64 bin/castor")

    def test_debian_package_on_three_machines(self):
        self.assertTrue(Path("/lib").is_symlink(), "dpkg would write outside the overlaid folders")
        machines = {f"mq{number}": self.machine() for number in range(3)}
        publish_names(machines)
        for number, machine in enumerate(machines.values()):
            machine.copy(DIST / f"castor_{VERSION}_linux_amd64.deb", f"/home/castor_{VERSION}_linux_amd64.deb")
            # systemd is not running, so the units are only enabled, and the test runs their commands.
            script = recipe("deploy/daemons.md", "Three machines")
            machine.sh(script.replace("ID=n0", f"ID=n{number}").replace(" --now", ""))
            self.assertNotIn("castor", machine.sh("systemd-analyze verify /lib/systemd/system/castor-*.service"))
            for role in ("namesrv", "controller", "proxy", "console", "broker"):  # fail_over stops the last one.
                command = self.start_unit(machine, f"castor-{role}.service")
        self.check_package(machine)
        for shell, paths in COMPLETIONS.items():
            for path in paths:
                machine.sh(f"castor completion {shell} | cmp - /usr/share/{path}")
        notices = machine.sh("cat /usr/share/doc/castor/THIRD_PARTY_NOTICES")
        self.check_notices(notices, (machine.folder / "usr/bin/castor").read_bytes())
        machine.env["NAMESRV_ADDR"] = "mq0:9876"
        self.fail_over(machine, list(machines.values()), command)
        for port in (5557, 5558, 5559, 5560):
            self.until(machine, f"curl -fsS mq0:{port}/readyz")
        self.until(machine, "mqadmin topicRoute -n mq0:8081 -t Orders", "mq0:8081|10.77.0.\\d+:808")
        self.until(machine, "curl -fsS 127.0.0.1:8082", ">mq2<.*>Running<(?s:.*)broker-a")

        machine.sh("mqadmin updateBrokerConfig -b 127.0.0.1:10911 -k fileReservedTime -v 96")
        machine.as_root("dpkg -i /home/castor_*.deb; grep fileReservedTime=96 /etc/castor/broker.conf")
        machine.as_root("echo 'brokerName=a # mine' >>/etc/castor/castor.conf")
        machine.as_root("if dpkg -i /home/castor_*.deb 2>/tmp/said; then exit 1; fi; grep 'Do not restart' /tmp/said")
        machine.as_root("sed -i '$d' /etc/castor/castor.conf; dpkg --configure castor")
        machine.as_root("dpkg --purge castor; test ! -e /usr/bin/castor; test -d /var/lib/castor/store/commitlog")

    def check_package(self, machine):
        released = (REPOSITORY / "scripts/releases").read_text().split()[-2]
        machine.sh(f"dpkg --compare-versions $(dpkg-query -W -f '${{Version}}' castor) ge {released}")
        self.assertEqual(machine.sh("man --where castor"), "/usr/share/man/man1/castor.1.gz\n")
        self.assertIn("CHANGELOG.md", machine.sh("dpkg --listfiles castor"))
        machine.sh("systemd-analyze security --offline=true --threshold=29 /lib/systemd/system/castor*.service")

    def start_unit(self, machine, name):
        unit = configparser.ConfigParser(strict=False)
        unit.read_string(machine.sh(f"cat /etc/systemd/system/multi-user.target.wants/{name}"))
        machine.user, machine.workdir = unit["Service"]["User"], unit["Service"]["WorkingDirectory"]
        machine.env["HOME"] = machine.sh(f"getent passwd {machine.user}").split(":")[5]
        variables = unit["Service"]["EnvironmentFile"].lstrip("-")
        command = ["sh", "-ac", f"[ ! -e {variables} ] || . {variables}; exec {unit['Service']['ExecStart']}"]
        machine.start(command)
        return command
