"""Proxies and topics, for the suite and its benchmark."""

from tests.lib import BIN, frames
from tests.lib.checks import until
from tests.lib.clusters import Cluster
from tests.lib.servers import Server

MESSAGE_KEYS = {"recallMessageEnable": "true", "transactionTimeOut": 1000, "transactionCheckInterval": 1000,
                "transactionCheckMax": 100}
# Without a watchdog, a stopped master is as silent as a lost host.
BROKER_KEYS = {**MESSAGE_KEYS, "watchdogTimeoutMillis": 0, "portKeeperMillis": 0,
               "timerWheelEnable": "true", "controllerHeartBeatTimeoutMills": 800}
TRACE_TOPIC = "RMQ_SYS_TRACE_TOPIC"


def proxy(site: Cluster, name: str = "proxy") -> Server:
    server = site.add(name, "proxy", {"defaultInvisibleTimeMills": 10_000})
    server.options = ["-n", site.namesrv.address]
    return server


def local_proxy(site: Cluster) -> Server:
    """Returns a proxy that runs the cluster's broker in its own process."""
    server = proxy(site)
    server.program = [BIN / "mqbroker", "--enable-proxy"]
    server.configure(proxyMode="local", brokerConfigPath=str(site.broker.configure()))
    return server


def create(site: Cluster, name: str, kind: str = "NORMAL", retries: int = 1) -> str:
    """Creates a topic, and a group of the same name that retries once by default."""
    group = {"groupName": name, "retryMaxTimes": retries, "consumeMessageOrderly": kind == "FIFO"}
    if name.startswith("node"):  # This client ignores the default policy, and with it the number of retries.
        group["groupRetryPolicy"] = {"type": "EXPONENTIAL", "exponentialRetryPolicy": {"initial": 1000}}
    until(name, lambda: site.entry().must(frames.CREATE_GROUP, group))
    return site.create_topic(name, 4, f"+message.type={kind}")
