"""Access control with one side of Apache RocketMQ: its brokers behind Castor's proxy, and its proxy before Castor."""
from pathlib import Path

from tests.clients.interop.auth.apps import BROKER, PROXY, admin, exchange, launch
from tests.lib import clusters
from tests.lib.clusters import Cluster
from tests.lib.drivers import Driver
from tests.lib.servers import LOOPBACK, Server


def add_user(cluster: Cluster, name: str, source: str = "") -> None:
    """Creates a user with a topic and a group of its name. With a source, its rule names that address."""
    broker = cluster.broker.address
    admin(f"updateTopic -b {broker} -t {name} -r 1 -w 1 -a +message.type=NORMAL")
    admin(f"updateSubGroup -b {broker} -g {name}")
    admin(f"createUser -b {broker} -u {name} -p {name}-password")
    limit = f"-i {source}" if source else ""
    admin(f"createAcl -b {broker} -s User:{name} -r Topic:{name},Group:{name} -a Pub,Sub -d Allow {limit}")
    cluster.await_route(name)


def start_app(cluster: Cluster, client: str, user: str, proxy: Server) -> Driver:
    """The proxy serves gRPC on its port, and remoting on the next."""
    is_grpc = client == "javagrpc"
    app = launch(cluster, client, user, proxy.address if is_grpc else f"{proxy.ip}:{proxy.port + 1}")
    app("simple" if is_grpc else "push", user, user)
    return app


def apache_brokers(directory: Path) -> None:
    """The proxy signs as a plain user, and lends its own account to one whose rule names an address."""
    with clusters.single(directory, "java", BROKER).start() as cluster:
        users = {"plain": ("javagrpc", ""), "sourced": ("javagrpc", LOOPBACK), "relayed": ("java5", LOOPBACK)}
        add_user(cluster, "foreign")
        for name, (_, source) in users.items():
            add_user(cluster, name, source)
        proxy = cluster.add_proxy(PROXY, "castor").start()
        exchange([start_app(cluster, client, name, proxy) for name, (client, _) in users.items()], "through Castor")


def apache_proxy(directory: Path) -> None:
    """The proxy reads the users from the brokers, and signs every request with its own account."""
    with clusters.single(directory, "castor", BROKER).start() as cluster:
        add_user(cluster, "foreign")
        add_user(cluster, "sourced", LOOPBACK)
        proxy = cluster.add_proxy(PROXY | {
            "rocketMQClusterName": clusters.CLUSTER_NAME, "proxyMode": "CLUSTER", "localServeAddr": LOOPBACK,
            "enableAclRpcHookForClusterMode": "true",  # Otherwise it does not sign.
            "authenticationMetadataProvider": "org.apache.rocketmq.proxy.auth.ProxyAuthenticationMetadataProvider",
            "authorizationMetadataProvider": "org.apache.rocketmq.proxy.auth.ProxyAuthorizationMetadataProvider",
        }, "java").start()
        exchange([start_app(cluster, "javagrpc", "sourced", proxy)], "through Apache")
