#!/usr/bin/env -S sh -c 'PYTHONPATH="$(cd "${0%/*}/../../.." && pwd)" exec python3 "$0" "$@"'
"""Gives Castor and Apache RocketMQ the same random programs: run.py [-seed N] [-runs N] [-kinds A,B] [-shrink=false]

Castor's side is the recommended cluster, whose master is replaced again and again: by a switch, a crash or a full
disk. Followers then repeat the sends that they have forwarded. proxy/internal/twin has the programs, and further flags.
CASTOR_BIN names a folder with another binary. A failed run leaves the servers' logs.
"""
import contextlib
import json
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from tests.lib import REPOSITORY, clusters, recommended
from tests.lib.frames import Fields
from tests.lib.servers import LOOPBACK
from tests.lib.suites import exit_on_sigterm

SWITCH_SECONDS = 30
APACHE_NICE = 7
# The programs' clients send no periodic heartbeats, and a long program takes more than the default two minutes.
SILENT_CLIENTS: Fields = {"channelExpiredTimeout": 600_000}
# The programs decide their transactions themselves.
BROKER_KEYS: Fields = {
    **SILENT_CLIENTS,
    "timerWheelEnable": "true", "transactionTimeOut": 3600_000, "autoCreateTopicEnable": "false",
    "enableMixedMessageType": "true", "recallMessageEnable": "true",
}
PROXY_KEYS: Fields = {"grpcClientConsumerMinLongPollingTimeoutMillis": 0}
APACHE_BROKER_KEYS: Fields = {
    **clusters.SHORT_SPIN, **clusters.UNSAVED_TIMERS, "brokerFastFailureEnable": "false",
    "mappedFileSizeConsumeQueue": 20_000, "enableSingleTopicRegister": "true", "timerPrecisionMs": 200,
    "enableLmq": "true", "enableMultiDispatch": "true",
    "transactionOpBatchInterval": 3600_000,  # A thread spins whenever no transaction has ended for this long.
}
APACHE_PROXY_KEYS: Fields = {
    "proxyMode": "CLUSTER", "rocketMQClusterName": clusters.CLUSTER_NAME, "localServeAddr": LOOPBACK,
    "topicRouteServiceCacheRefreshSeconds": 1, **SILENT_CLIENTS,
    "transactionDataExpireMillis": 3600_000, "transactionDataMaxWaitClearMillis": 0,
}


def user(name: str, password: str) -> dict[str, str]:
    return {"accessKey": name, "secretKey": password}


@contextlib.contextmanager
def apache_site(directory: Path) -> Iterator[dict[str, object]]:
    keys = {**clusters.TOLERANT, **clusters.FEATURES, **BROKER_KEYS, **APACHE_BROKER_KEYS}
    with clusters.Cluster(directory, "java", keys) as apache:
        proxy = apache.add_proxy({**PROXY_KEYS, **APACHE_PROXY_KEYS})
        apache.start().create_topic("Marks", 1)
        proxy.start()
        # One host of Castor serves all clients. Starved of processors, it would leave its group and disconnect them.
        for server in apache.broker, proxy:
            server.set_nice(APACHE_NICE)
        yield {"name": "Apache", "nameServer": apache.namesrv.address, "broker": apache.broker.address,
               "proxy": proxy.address}


@contextlib.contextmanager
def castor_site(directory: Path) -> Iterator[tuple[recommended.Recommended, dict[str, object]]]:
    with recommended.Recommended(directory, {**recommended.SUITE_KEYS, **BROKER_KEYS, **PROXY_KEYS}).start() as castor:
        # A step ends when one connection can read its effect, so all must lead to one replica, which never crashes.
        castor.balancer.pin(next(broker.ip for broker in castor.brokers[::-1] if broker is not castor.master()))
        castor.create_topic("Marks", 1)
        yield castor, {
            "name": "Castor", "nameServer": castor.namesrv.address, "broker": castor.entry().address,
            "proxy": castor.proxy.address, "authority": str(castor.folder / "ca.pem"),
            "admin": user(castor.client_env["ADMIN_USER"], castor.client_env["ADMIN_PASSWORD"]),
            "user": user(recommended.USER, recommended.PASSWORD)}


def replace_master(cluster: recommended.Recommended, turn: int) -> None:
    if turn % 3 == 0:
        cluster.hand_over()
    elif turn % 3 == 1:
        cluster.restart()
    else:
        cluster.fill_masters_disk()


def main(flags: list[str]) -> int:
    exit_on_sigterm()
    directory = Path(tempfile.mkdtemp(prefix="castor-twin-"))
    program, sites = directory / "twin", directory / "sites.json"
    subprocess.run(["go", "test", "-c", "-vet=off", "-o", program, "./proxy/internal/twin"], cwd=REPOSITORY, check=True)
    with contextlib.ExitStack() as stack:
        apache = stack.enter_context(apache_site(directory / "apache"))
        cluster, castor = stack.enter_context(castor_site(directory / "castor"))
        sites.write_text(json.dumps([apache, castor]))
        search = subprocess.Popen(
            [program, "-test.v", "-test.run=BothSides", f"-sites={sites}", *flags], cwd=directory)
        stack.callback(search.kill)
        switches = 0
        while search.returncode is None:
            try:
                search.wait(SWITCH_SECONDS)
            except subprocess.TimeoutExpired:
                replace_master(cluster, switches)
                switches += 1
    print(f"Castor's master was replaced {switches} times.")
    if search.returncode:
        print(f"The logs are in {directory}.")
    else:
        shutil.rmtree(directory)
    return search.returncode


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
