"""A cluster of Apache RocketMQ with the access control of its release, and its applications."""

import json
from pathlib import Path

from tests.clients.migration.load import PENDING_SECONDS
from tests.lib import CASTOR, REPOSITORY, builds, frames
from tests.lib.checks import until
from tests.lib.clusters import BROKER_NAME, CLUSTER_NAME, TOLERANT, Cluster
from tests.lib.drivers import Driver
from tests.lib.processes import output
from tests.lib.servers import Server

ROOT, SHOP = ("administrator", "root-password"), ("shop-user", "shop-password")
INNER = json.dumps({"accessKey": "inner-user", "secretKey": "inner-password"})
CHECKS = {"authenticationEnabled": "true", "authorizationEnabled": "true",
          "innerClientAuthenticationCredentials": INNER}
USERS = CHECKS | {"initAuthenticationUser": json.dumps({"username": ROOT[0], "password": ROOT[1]})}
ACCOUNTS = [{"accessKey": ROOT[0], "secretKey": ROOT[1], "admin": True},
            {"accessKey": SHOP[0], "secretKey": SHOP[1], "defaultTopicPerm": "PUB|SUB", "defaultGroupPerm": "SUB"}]
BROKER_KEYS = {
    **TOLERANT, "osPageCacheBusyTimeOutMills": 20_000, "mappedFileSizeCommitLog": 1 << 20, "maxHashSlotNum": 1000,
    "maxIndexNum": 100_000, "mappedFileSizeConsumeQueue": 60_000, "mappedFileSizeTimerLog": 4 << 20,
    "messageDelayLevel": " ".join([f"{PENDING_SECONDS}s"] * 18),
    "transactionTimeOut": 5000, "transactionCheckInterval": 5000, "transactionCheckMax": 1000,
}


def providers(pattern: str) -> dict[str, str]:
    """Returns the keys that tell a Java server where its users are."""
    return {f"{kind.lower()}MetadataProvider": "org.apache.rocketmq." + pattern.format(kind.lower(), kind)
            for kind in ("Authentication", "Authorization")}


class Apache(Cluster):
    """It has no broker yet. variables are those of the tools."""

    def __init__(self, directory: Path, release: str, keys: frames.Fields, controllers: int) -> None:
        self.release, self.v4 = release, release < "5"
        access = {"aclEnable": "true"} if self.v4 else USERS | providers("auth.{}.provider.Local{}MetadataProvider")
        super().__init__(directory, "java", {**BROKER_KEYS, **access, **keys}, 0, controllers,
                         {"mappedFileSize": 4 << 20})
        self.variables = {"NAMESRV_ADDR": self.namesrv.address, "GROUP": BROKER_NAME,
                          "ROCKETMQ_ACCESS_KEY": ROOT[0], "ROCKETMQ_SECRET_KEY": ROOT[1]}

    def add(self, name: str, kind: str, keys: frames.Fields, impl: str = "", ip: str = "") -> Server:
        server = super().add(name, kind, keys, impl, ip)
        opened = ("java.nio", "java.lang", "sun.nio.ch", "jdk.internal.ref")
        server.jvm = ["-Xmx320m", "-XX:MaxDirectMemorySize=512m", *builds.QUICK_JVM,
                      *(f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in opened)]
        server.conf, server.env["ROCKETMQ_HOME"] = server.directory / "server.conf", str(server.directory)
        (home := server.directory / "conf").mkdir(parents=True)
        if self.v4:
            server.artifacts = f"namesrv,broker:{self.release}"
            (home / f"logback_{kind}.xml").write_text('<configuration><root level="OFF"/></configuration>')
            (home / "plain_acl.yml").write_text(json.dumps({"accounts": ACCOUNTS}))
            (home / "tools.yml").write_text(json.dumps({"accessKey": ROOT[0], "secretKey": ROOT[1]}))
        return server

    def admin(self, *words: object) -> str:
        return output(CASTOR, "admin", *words, env=self.variables)

    def create_user(self, actions: str, *further: str) -> None:
        """Gives each broker the applications' user, which release 4 has in its file."""
        for broker in [] if self.v4 else self.brokers:
            until("the user", lambda: self.admin("createUser", "-b", broker.address, "-u", SHOP[0], "-p", SHOP[1]))
            self.admin("createAcl", "-b", broker.address, "-s", f"User:{SHOP[0]}",
                       "-r", ",".join(["Topic:Shop*", "Group:Shop*", *further]), "-a", actions, "-d", "Allow")

    def shop(self, name: str, pending_seconds: int, *properties: str, namesrv: str = "") -> Driver:
        home = self.directory / name
        java, *rest = builds.java(home, "Shop", Path(__file__).with_name("Shop.java"), heap="128m",
                                  artifacts=builds.CLIENT_4 if self.v4 else builds.CLIENT)
        return self.enter_context(
            Driver(home, java, *properties, *rest, namesrv or self.namesrv.address, pending_seconds, *SHOP))

    def start_proxy(self) -> Server:
        keys = {"rocketMQClusterName": CLUSTER_NAME, "enableAclRpcHookForClusterMode": "true"}
        proxy = self.add_proxy(keys | CHECKS | providers("proxy.auth.Proxy{1}MetadataProvider"))
        del proxy.keys["bindAddress"]
        return proxy.start()

    def grpc(self, name: str, endpoint: str) -> Driver:
        home = self.directory / name
        java, *rest = builds.java(home, "Driver", REPOSITORY / "tests/clients/interop/grpc/Driver.java", heap="128m",
                                  artifacts="client-java:5.2.0")
        return self.enter_context(Driver(home, java, "-Dplaces=true", *rest, endpoint, 15, *SHOP))
