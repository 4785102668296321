"""The applications of this suite, and the keys of its servers."""
import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.lib import BIN, builds
from tests.lib.clusters import Cluster
from tests.lib.drivers import Driver
from tests.lib.processes import output
from tests.lib.suites import LONG

HERE = Path(__file__).resolve().parent
JAVA = {"java5": builds.CLIENT, "java4": builds.CLIENT_4} | ({"java51": "tools:5.1.4"} if LONG else {})
GRPC = ["javagrpc", "python", "node"]
NAMES = [*JAVA, "go", *GRPC]
ROOT = {"accessKey": "root", "secretKey": "root-password"}
CHECKS = {"authenticationEnabled": "true", "authorizationEnabled": "true"}
BROKER = CHECKS | {"initAuthenticationUser": '{"username":"root","password":"root-password"}'} | {
    f"{check.lower()}MetadataProvider":
        f"org.apache.rocketmq.auth.{check.lower()}.provider.Local{check}MetadataProvider"
    for check in ("Authentication", "Authorization")}
PROXY = CHECKS | {"innerClientAuthenticationCredentials": json.dumps(ROOT)}
# These hide why a proxy has given them no route. Its audit log has the cause.
HIDDEN_REFUSALS = {"python": "failed to fetch topic:foreign", "relayed": "No route info of this topic: foreign"}


def admin(line: str) -> str:
    keys = {"ROCKETMQ_ACCESS_KEY": ROOT["accessKey"], "ROCKETMQ_SECRET_KEY": ROOT["secretKey"]}
    return output(BIN / "mqadmin", *line.split(), env=keys)


def launch(cluster: Cluster, client: str, user: str, endpoint: str) -> Driver:
    home = cluster.directory / "apps" / user
    if client in JAVA:
        command = builds.java(home, "App", HERE / "App.java", artifacts=JAVA[client])
    elif client == "javagrpc":
        command = builds.java(home, "Driver", HERE.parent / "grpc" / "Driver.java", artifacts="client-java:5.2.0")
    elif client == "go":
        command = [str(builds.go(builds.GO_CLIENT / "auth"))]
    else:
        command = builds.python() if client == "python" else builds.node()
    return cluster.enter_context(Driver(home, *command, endpoint, 20, user, f"{user}-password"))


def exchange(apps: list[Driver], body: str) -> None:
    """Each sends and consumes a message, and checks that another tenant's topic is closed."""
    def one(app: Driver) -> None:
        app("send", app.name, body)
        app.wait(body, lambda: body in (report.split("@")[0] for report in app.bodies[app.name]))
        app.refused(HIDDEN_REFUSALS.get(app.name, "no permission to access Topic:foreign"), "send", "foreign", "x")

    with ThreadPoolExecutor(len(apps)) as pool:
        list(pool.map(one, apps))
