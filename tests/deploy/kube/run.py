#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../../.." && pwd)" exec python3 "$0" "$@"'
"""Runs the Helm chart on a real Kubernetes control plane, with a stand-in for the kubelet and no container engine.

Needs bin/castor, root, Java 17, Maven, micromamba, iproute2 and OpenSSL. It fetches Kubernetes, and Debian's nftables
if that is missing. The test has its own network, mounts and process ids, and every process ends with it.
"""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from tests.deploy.kube import load, network, protection
from tests.deploy.kube.controlplane import PACKAGES, ControlPlane
from tests.deploy.kube.kubelet import Kubelet
from tests.deploy.kube.release import Release
from tests.deploy.kube.scenarios import SCENARIOS, install, protect
from tests.lib import BIN, builds
from tests.lib.checks import check
from tests.lib.suites import Suite, exit_on_sigterm

UNSHARE = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]


def parse_arguments() -> argparse.Namespace:
    names = [scenario.__name__ for scenario in SCENARIOS]
    listing = "\n".join(f"{scenario.__name__}: {scenario.__doc__}" for scenario in SCENARIOS)
    parser = argparse.ArgumentParser(description=__doc__, epilog=listing,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("scenarios", nargs="*", metavar="SCENARIO", default=names, help="by default, all")
    parser.add_argument("--keep", action="store_true", help="keep the logs of a successful run too")
    parser.add_argument("--isolated", type=Path, help=argparse.SUPPRESS)  # The directory, after unshare.
    options = parser.parse_args()
    if unknown := set(options.scenarios) - set(names):
        parser.error(f"unknown scenarios: {', '.join(sorted(unknown))}")
    return options


def under_load(scenario: Callable[[Release, load.Load], None], release: Release, completed: list[str]) -> None:
    release.kubelet.log(f"--- {scenario.__name__}")
    user = protection.create_secrets(release) if scenario is protect else None
    with load.Load(release, scenario.__name__, user) as clients:
        clients.start()
        scenario(release, clients)
    clients.delete_topics()
    completed.append(scenario.__name__)  # Failed requests leave a whole cluster, so the next scenario can run.
    failures = clients.forbidden_failures
    check(not failures, f"{len(failures)} requests failed: {''.join(failures[:3])}")


def run_isolated(directory: Path, names: list[str]) -> bool:
    """Runs the scenarios until one is cut short. This is process 1, so the pods end with it."""
    network.prepare(directory)
    memory = directory / "memory"
    network.shell(f"mkdir {memory}; mount -t tmpfs -o mode=755 tmpfs {memory}")
    programs = shutil.copytree(BIN, memory / "bin", symlinks=True, ignore=shutil.ignore_patterns("checked"))
    with Suite(directory, "castor", "") as suite:
        api = suite.enter_context(ControlPlane(directory / "controlplane"))
        api.start(memory / "etcd")
        release = Release(Kubelet(api, directory / "pods", memory, programs), directory)
        completed: list[str] = []
        for scenario in SCENARIOS if suite.case("install", install, release) else ():
            if (name := scenario.__name__) in names:
                suite.case(name, under_load, scenario, release, completed)
                if name not in completed:
                    break
        return all(suite.results)


def main() -> int:
    options = parse_arguments()
    exit_on_sigterm()
    if options.isolated:
        return 0 if run_isolated(options.isolated, options.scenarios) else 1
    os.environ["PATH"] += ":/usr/sbin"
    if missing := [p for p in ("micromamba", "java", "mvn", "ip", "openssl", "setpriv") if not shutil.which(p)]:
        sys.exit(f"these programs are missing: {', '.join(missing)}")
    if os.geteuid() != 0:
        sys.exit("this test mounts file systems and switches users: run it as root")
    if not shutil.which("nft"):
        os.environ["PATH"] += f":{builds.debian('nftables', 'usr/sbin/nft')}"
    os.environ["PATH"] = f"{builds.conda(*PACKAGES)}:{os.environ['PATH']}"
    os.umask(0o022)  # The pods' user reads the programs and its files.
    directory = Path(tempfile.mkdtemp(prefix="castor-kube-", dir="/tmp"))
    directory.chmod(0o755)
    for build in load.remoting_command, load.grpc_command:  # Downloads are impossible later.
        build(directory)
    print(f"logs are in {directory}", flush=True)
    direct = {key: value for key, value in os.environ.items() if not key.lower().endswith("_proxy")}
    with subprocess.Popen([*UNSHARE, sys.executable, *sys.argv, "--isolated", directory], env=direct) as test:
        try:
            code = test.wait()
        finally:
            test.kill()
    if code == 0 and not options.keep:
        shutil.rmtree(directory)
    return code


if __name__ == "__main__":
    sys.exit(main())
