"""Access control and quotas with the Java, Go, Python and Node clients, across the loss of the master.
setups.py puts Apache's brokers behind Castor's proxy, and its proxy before Castor's brokers.

With LONG=1 Java 5.1 joins them, the clients also use one broker with plain_acl.yml, users are copied from a Java
broker, and Java's mqadmin manages users. The contract with the caller is in ../run.

An application is started with ENDPOINT REQUEST_SECONDS USER PASSWORD, and knows `send TOPIC BODY` and one of
`push TOPIC GROUP` and `simple TOPIC GROUP`. Its user, its topic and its group have its name. Java's remoting
client also knows `request TOPIC BODY` and `respond TOPIC GROUP`, and reports all replies that reach it as `pushed`.
"""
import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.clients.interop.auth.apps import BROKER, GRPC, NAMES, PROXY, ROOT, admin, exchange, launch
from tests.clients.interop.auth.quotas import Quotas
from tests.clients.interop.auth.setups import apache_brokers, apache_proxy
from tests.lib import builds, clusters
from tests.lib.checks import check, until
from tests.lib.clusters import Cluster
from tests.lib.drivers import Driver
from tests.lib.processes import output
from tests.lib.suites import LONG, Suite, main


def expect(what: str, got: str, part: str) -> None:
    check(part in got, f"{what}: got {got[-1000:]!r}, want {part!r}")


def java_admin(home: Path, line: str) -> str:
    (home / "conf").mkdir(parents=True, exist_ok=True)
    (home / "conf" / "tools.yml").write_text(json.dumps(ROOT))
    return output(*builds.java(home, builds.MQADMIN), *line.split())


def start(cluster: Cluster) -> list[Driver]:
    """Creates the topics, and runs a proxy and the applications."""
    for topic in *NAMES, "requests", "revoked", "foreign":
        admin(f"updateTopic -b {cluster.master().address} -t {topic} -r 1 -w 1 -a +message.type=NORMAL")
    cluster.await_route("foreign")
    proxy = cluster.add_proxy(PROXY | {"remotingListenPort": -1}).start()

    def one(name: str) -> Driver:
        app = launch(cluster, name, name, (proxy if name in GRPC else cluster.namesrv).address)
        app("simple" if name in GRPC else "push", name, name)
        return app

    with ThreadPoolExecutor(len(NAMES)) as pool:
        return list(pool.map(one, NAMES))


def request_reply(group: Cluster, requester: Driver, namesake: Driver) -> None:
    """Replies reach the requester, and not another user with its client id."""
    def client_ids(app: Driver) -> list[str]:
        listed = admin(f"producerConnection -n {group.namesrv.address} -g {app.name} -t {app.name}")
        return [word for word in listed.split() if word.endswith("@app")]

    until("two users with one client id", lambda: client_ids(requester) == client_ids(namesake) != [])
    for body in "abc":
        expect("the reply", requester("request", "requests", body), f"re:{body}")
    requester.received("pushed", "re:c")
    check(not namesake.bodies["pushed"], f"another user received {namesake.bodies['pushed']}")


def three_replicas(directory: Path) -> None:
    with clusters.group(directory, keys=BROKER).start() as group:
        master = group.master().address
        for name in *NAMES, "responder":
            admin(f"createUser -b {master} -u {name} -p {name}-password")
        for name in NAMES:
            admin(f"createAcl -b {master} -s User:{name} -r Topic:{name},Group:{name} -a Pub,Sub -d Allow")
            admin(f"updateAcl -b {master} -s User:{name} -r Topic:revoked -a Pub -d Allow")
        admin(f"updateAcl -b {master} -s User:java5 -r Topic:requests -a Pub -d Allow")
        admin(f"createAcl -b {master} -s User:responder -r Topic:requests,Group:responder -a Sub -d Allow")
        apps = start(group)
        launch(group, "java5", "responder", group.namesrv.address)("respond", "requests", "responder")
        exchange(apps, "before")
        request_reply(group, apps[0], apps[1])
        quotas = Quotas(apps, lambda line: admin(f"{line} -b {group.master().address}"))
        quotas.slowed("first")
        quotas.far_over("first")
        for app in apps:
            app("send", "revoked", "x")
            admin(f"updateAcl -b {master} -s User:{app.name} -r Topic:revoked -a Sub -d Allow")
        quotas.across(group.kill_master)
        for app in apps:
            app.refused("has no permission", "send", "revoked", "x")
        quotas.slowed("second")
        quotas.far_over("second")
        exchange(apps, "after")
        request_reply(group, apps[0], apps[1])
    log = "".join(path.read_text(errors="replace") for path in directory.glob("*/out"))
    for part in "User:python has no permission to access Topic:foreign", "change made", "UPDATE_AND_CREATE_TOPIC":
        expect("the audit log", log, part)
    check("-password" not in log, "a log holds a password")


def plain_file(directory: Path) -> None:
    accounts = [{"accessKey": name, "secretKey": f"{name}-password", "defaultGroupPerm": "SUB",
                 "topicPerms": [f"{name}=PUB|SUB"]} for name in NAMES]
    (directory / "conf").mkdir(parents=True)
    (directory / "conf" / "plain_acl.yml").write_text(json.dumps({"accounts": [*accounts, ROOT | {"admin": True}]}))
    with clusters.single(directory, keys={"aclEnable": "true", "rocketmqHome": directory}).start() as cluster:
        exchange(start(cluster), "plain")


def import_from_java(directory: Path) -> None:
    with (clusters.single(directory / "java", "java", BROKER).start() as old,
          clusters.single(directory / "castor", "castor", BROKER).start() as new):
        java, castor = old.broker.address, new.broker.address
        admin(f"createUser -b {java} -u bob -p bob-password")
        admin(f"createAcl -b {java} -s User:bob -r Topic:a*,Group:g -a Pub,Sub -i 10.0.0.0/8 -d Allow")
        for copy, show in ("copyUser", "listUser --showSecrets"), ("copyAcl", "listAcl"):
            admin(f"{copy} -f {java} -t {castor}")
            source = admin(f"{show} -b {java}")
            expect(show, source, "bob")
            expect(copy, admin(f"{show} -b {castor}"), source)


def java_tool(directory: Path) -> None:
    with clusters.single(directory, keys=BROKER).start() as cluster:
        addresses = f"-n {cluster.namesrv.address} -b {cluster.broker.address}"
        for line, want in (("createUser -u bob -p bob-password", "success"),
                           ("createAcl -s User:bob -r Topic:a* -a Pub -d Allow", "success"), ("listAcl", "Topic:a*")):
            expect(line, java_admin(directory, f"{line} {addresses}"), want)


def run(suite: Suite) -> None:
    cases: dict[str, Callable[[Path], None]] = {
        "three-replicas": three_replicas, "apache-brokers": apache_brokers, "apache-proxy": apache_proxy}
    if LONG:
        cases |= {"plain-file": plain_file, "java-import": import_from_java, "java-tool": java_tool}
    for name, case in cases.items():
        if suite.castor and suite.only in name:
            suite.case(name, case, suite.directory / name)


if __name__ == "__main__":
    main(run)
