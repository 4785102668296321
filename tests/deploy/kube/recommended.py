"""The recommended cluster is installed, used, damaged, enlarged and shrunk."""

import json
import re
import ssl
import urllib.request

from tests.deploy.kube import protection
from tests.deploy.kube.load import Load
from tests.deploy.kube.release import PAGE, PATIENCE, ROUTER, UNSET, UPGRADE, WAIT, Pod, Release
from tests.deploy.kube.story import (
    BOTH_GROUPS,
    GROUPS,
    RESTRICT,
    SITE_VALUES,
    Scenario,
    add_group,
    check_unread,
    leave_unread,
    under_load,
)
from tests.lib import REPOSITORY, manual
from tests.lib.checks import check, expect, until

OWN_SECRETS = "-f deploy/helm/recommended.yaml"
ANY_USER = """--set-json 'merge.pod.spec.securityContext={"runAsUser": 54321, "runAsGroup": 0, "fsGroup": 54321}'"""
# Helm runs no hook unless Kubernetes knows every kind of the chart's objects.
CERTIFICATE_KIND = json.dumps({
    "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
    "metadata": {"name": "certificates.cert-manager.io"},
    "spec": {"group": "cert-manager.io", "scope": "Namespaced",
             "names": {"kind": "Certificate", "plural": "certificates"},
             "versions": [{"name": "v1", "served": True, "storage": True, "schema": {
                 "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}}]}})


def install(release: Release) -> None:
    """The pods run under the restricted level, as a user that the image lacks. The brokers know their zones."""
    release.sh(RESTRICT)
    protection.create_secrets(release)
    text = release.follow("Installing", replace={"--wait": f"{OWN_SECRETS} {SITE_VALUES} {ANY_USER} --wait"})
    text += release.follow("Installing", 1)
    check("all is well" in text and "WARNING" not in text, text)
    release.settle("broker-a")
    until("the manual's report, with both proxies",
          lambda: manual.compare(PAGE, "Installing", [None, release.follow("Installing", 1)]), 30, 2)
    expect([pod.restarts for pod in release.pods()], [0] * 11, "the restarts of the pods")
    release.says(f"{release.tool()} sh -c 'id -u; ! touch /var/tmp/x' 2>&1 | sort", "(?s)54321.*Read-only")
    zones = {f"{pod.address}:10911": f"zone{int(pod.node[-1]) % 3}" for pod in release.pods("mq-broker")}
    expect({r["addr"]: r["zone"] for r in release.status()["groups"][0]["replicas"]}, zones, "the zones")
    expect(len(set(zones.values())), 3, "the number of zones")
    protection.check_refusals(release)


def application(release: Release) -> None:
    """The manual's Python program, which checks the certificate's name, works from another namespace."""
    heading = "Connecting an application"
    manual.compare(PAGE, heading, [release.follow(heading, block) for block in range(2)])
    program = (REPOSITORY / "docs/develop/connecting.md").read_text().split("```python\n")[1].split("```")[0]
    env = {"ENDPOINT": "mq-proxy.default.svc:8081", "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH": "/opt/ca.pem",
           "PYTHONPATH": "/files/python", "HOME": "/tmp"}
    folders = "usr", "opt", "files"
    (release.home / "shop.json").write_text(json.dumps({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "shop", "namespace": "apps"}, "spec": {
            "restartPolicy": "Never",
            "volumes": [{"name": name, "hostPath": {"path": f"/{name}"}} for name in folders],
            "containers": [{
                "name": "shop", "image": release.pods()[0].image, "command": ["python3", "-uc", program],
                "env": [{"name": name, "value": value} for name, value in env.items()],
                "volumeMounts": [{"name": name, "mountPath": f"/{name}", "readOnly": True} for name in folders]}]}}))
    release.sh("install -m 644 ca.pem /opt; kubectl create namespace apps\n"
               "kubectl wait -n apps serviceaccount/default --for create; kubectl create -f shop.json")
    until("the program", lambda: release.says("kubectl logs -n apps shop", "received hello"), 90, 2)
    release.refuses(f"{UPGRADE} --set-json 'apply.definitions=\"topics: {{a: {{queus: 1}}}}\"'", "queus")
    apply = f"; {UPGRADE} --set-file apply.definitions=shop.yaml"
    release.refuses("sed -i 's/NORMAL/&, reserve.time: 2h/' shop.yaml" + apply, "could delete messages")
    release.sh(f"{release.tool()} castor topic update orders -retention 2h")
    release.refuses("sed -i s/2h/1h/ shop.yaml" + apply, "could delete messages")
    release.says("sed -i s/1h/3h/ shop.yaml" + apply, "is applied")
    context = ssl.create_default_context(cafile=release.home / "ca.pem")
    with urllib.request.urlopen("https://mq-console.default.svc.cluster.local:8082", context=context) as page:
        check(b'type="password"' in page.read(), "the console asks for no login")


@under_load
def refusals(release: Release, load: Load) -> None:
    """No single value takes data or service away. Meanwhile the certificate is renewed, and no pod restarts."""
    pods = release.pods()
    protection.renew_certificate(release)
    release.sh("kubectl create secret generic other --from-literal={cluster.secret,ca.crt}=x")
    release.sh(f"echo '{CERTIFICATE_KIND}' | kubectl create -f -")
    for value, reason in {
        "broker.replicas=1": "kubectl exec -n default mq-broker-a-0 -- castor config set minInSyncReplicas=1",
        "controller.replicas=1": "updateControllerConfig",
        "image.tag=0.5.0": "too old for this chart",
        "broker.env[0].name=JAVA_OPT_EXT,broker.env[0].value=-Drocketmq.broker.diskSpaceCleanForciblyRatio=0.1":
            "deleted sooner",
        "proxy.replicas=0": "kubectl scale",
        "broker.config.maxMessageSize=4": "config set maxMessageSize=4",
        "broker.groups={broker-b},outside.nodePorts.broker-b=30910": "mq-broker-a-0 -- castor group retire broker-a",
        "broker.config.fileReservedTime=0": "config set fileReservedTime=0",
        "broker.env[0].name=ROCKETMQ_FILE_RESERVED_TIME,broker.env[0].value=1h": "config set fileReservedTime=1",
        "proxy.config.grpcServerPort=9000": "proxy runs with grpcServerPort",
        "broker.config.controllerAddr=mq-namesrv:9878": "broker-a runs with controllerAddr",
        "broker.env[0].name=NAMESRV_ADDR,broker.env[0].value=mq-proxy:9876": "duplicate entries.*NAMESRV_ADDR",
        "broker.env[0].name=ROCKETMQ_NAMESRV_ADDR,broker.env[0].value=mq-proxy:9876": "runs with namesrvAddr",
        "merge.pod.spec.securityContext.runAsUser=4000": "fsGroupChangePolicy=Always",
        "proxy.config.maxMessageSize=4": "proxy runs with maxMessageSize",
        "zones.enabled=false": "lose their zones",
        "clusterName=other": "brokerClusterName",
        "clusterDomain=other.local": "clusterDomain",
        "broker.config.brokerName=other": "brokerName",
        "broker.config.storePathRootDir=/home/rocketmq/store/new": "storePathRootDir",
        "broker.env[0].name=ROCKETMQ_STORE_PATH_COMMIT_LOG,broker.env[0].value=/tmp": "on no lasting volume",
        "broker.env[0].name=ROCKETMQ_STORE_PATH_COMMIT_LOG,broker.env[0].value=/home/rocketmq/store/new":
            "runs with storePathCommitLog",
        "broker.volumeMounts[0].name=castor-tmp,broker.volumeMounts[0].mountPath=/home/rocketmq/store/commitlog":
            "the volume at /home/rocketmq/store/commitlog",
        "controller.config.controllerStorePath=/home/rocketmq/store/new": "controllerStorePath",
        "open=true,tlsSecret=": "tlsMode=permissive",
        "tlsSecret=other": "The upgrade is refused",
        "certManager.issuerRef.name=other": "may not trust",
        "open=true,clusterSecret=": "clusterAuthMode=permissive",
        "clusterSecret=other": "The upgrade is refused",
        "open=true,usersSecret=": "need usersSecret",
        "usersSecret=other": "The upgrade is refused",
        "usersSecret=missing": "does not exist",
    }.items():
        release.refuses(f"{UPGRADE} --set '{value}'", reason)
    until("the renewed certificate", lambda: protection.check_certificates(release), PATIENCE, 1)
    expect(release.pods(), pods, "the pods")
    load.finish()


@under_load
def maintenance(release: Release, load: Load) -> None:
    """Backups are made, the master's node is drained, and the volumes are enlarged. No send fails."""
    release.follow("Backups")
    release.says("kubectl logs job/first-backup", r"(?s)verified.*mq-broker-a/\w+\.backup")
    node = release.master().node
    release.sh(f"kubectl drain {node} --delete-emptydir-data --timeout 5m; kubectl uncordon {node}")
    release.settle("broker-a")
    pods = release.pods()
    release.follow("Enlarging the volumes")
    expect(release.pods(), pods, "the pods")
    load.finish()


def _may_evict(release: Release, pod: Pod) -> bool:
    request = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod.name}})
    path = f"/api/v1/namespaces/default/pods/{pod.name}/eviction?dryRun=All"
    allowed, text = release.attempt(f"kubectl create --raw {path} -f - <<<'{request}'")
    check(allowed or "disruption budget" in text, text)
    return allowed


@under_load
def lost_node(release: Release, load: Load) -> None:
    """The master's node loses its power. Sends resume, and no second replica may be evicted."""
    master, other, *_ = (pod for pod in release.pods("mq-broker") if pod.node != ROUTER)
    release.elect(master.name)
    release.sh(f"/site cut {master.node[-1]}")
    until("the refusal of an eviction", lambda: not _may_evict(release, other), PATIENCE, 2)
    load.flows()
    release.sh(f"/site boot {master.node[-1]}")
    until("the permission of an eviction", lambda: _may_evict(release, other), PATIENCE, 2)
    release.settle("broker-a")
    load.finish(sends_may_fail=True)


@under_load
def lost_volumes(release: Release, load: Load) -> None:
    """A controller and the master get new volumes, and need no person. The tools name each pod and its node."""
    release.follow("A lost volume", replace={"mq-broker-a": "mq-controller"})
    until("its return", lambda: release.says("kubectl logs mq-controller-1", "has rejoined its quorum"), PATIENCE, 2)
    lost = release.master()
    release.follow("A lost volume", replace={"mq-broker-a-1": lost.name})
    release.settle("broker-a")
    release.elect(lost.name)
    _, text = release.attempt(f"{release.tool()} castor status -no-probes")
    unnamed = [pod.name for pod in release.pods() if not re.search(f"{pod.name}.*{pod.node}", text)]
    expect(unnamed, [pod.name for pod in release.pods("mq-console")], "the pods that the status does not name")
    load.finish()


@under_load
def groups(release: Release, load: Load) -> None:
    """A group is added. No rollback, override or --no-hooks deletes it. The first is retired. Keys keep their order."""
    before = release.revision()
    add_group(release)
    release.settle("broker-a", "broker-b")
    staying = [pod for pod in release.pods() if not pod.name.startswith(("mq-broker-a", "mq-console"))]
    leave_unread(release, "kept")
    release.sh(release.refuses(f"helm rollback mq {before}", "(?s)retire broker-b.*(kubectl delete .*?-rollback)"))
    drop = f"{UNSET} --set broker.groups={{broker-a}},outside.nodePorts.broker-b=null"
    override = release.refuses(drop, r"--set skipChecksInRevision=\d+")
    release.says(f"{drop} {override}", "(?s)was not checked.*broker-b is not in broker.groups")
    release.refuses(UPGRADE, "retire broker-b")  # The override has not stayed on.
    for forced in f"{drop} --no-hooks", f"helm rollback mq {before} --no-hooks", "true":
        release.sh(f"{UPGRADE} {BOTH_GROUPS}; {forced}")
    check_unread(release, "kept")
    tool = "kubectl exec mq-broker-b-0 --"
    spread = release.refuses(f"{tool} castor group retire broker-a -yes", r"(castor group add \S+ -spread \S+), or")
    release.sh(f"{tool} {spread} -yes")  # The ordered topics have stayed where they were.
    release.follow(GROUPS, 1)
    release.settle("broker-b")
    expect([pod for pod in release.pods() if "web" not in pod.ports], staying, "the pods that stay")
    left = release.sh("kubectl get all,configmap,pdb,pvc,serviceaccount,clusterrole -o name")
    check("broker-a" not in left, f"objects of the retired group are left: {left}")
    load.finish(same_groups=False)


@under_load
def shrink(release: Release, load: Load) -> None:
    """Each role shrinks to one pod, although the master is in a pod that goes."""
    release.elect("mq-broker-b-2")
    commands = re.findall(r'kubectl exec [^\n"]*cleanBrokerMetadata[^\n"]*', release.follow("Shrinking", 2))
    expect(len(commands), 2, "the number of printed commands")
    release.sh("\n".join([*commands, f"{release.tool()} castor config set minInSyncReplicas=0 -yes"]))
    release.settle("broker-b", replicas=1)
    for block in 3, 0:
        load.flows()
        release.follow("Shrinking", block)
        release.settle("broker-b", replicas=1, controllers=1)
    load.finish(sends_may_fail=True)


def repair(release: Release) -> None:
    """The last proxy goes. A cluster that is down keeps its group and its store, and an upgrade repairs it."""
    release.follow("Shrinking", 1)
    leave_unread(release, "repaired")
    selector = "--set={namesrv,controller,broker.merge.pod.spec}.nodeSelector.x"
    release.sh(f"{UPGRADE} {selector}=nowhere --no-hooks")
    until("the end of the servers", lambda: all("web" in pod.ports or not pod.node for pod in release.pods()),
          PATIENCE, 2)
    release.refuses("helm test mq", "mq-test-see-kubectl-logs failed")
    release.refuses(f"{UPGRADE} --set broker.config.storePathRootDir=/home/rocketmq/store/new", "storePathRootDir")
    exchange = "broker.groups={broker-a},broker.perGroup.broker-b=null,outside.nodePorts.broker-b=null"
    release.refuses(f"{UNSET} --set {exchange}", "mq-broker-b-0 does not say that it is retired")
    release.sh(f"{UNSET} {selector}=null {WAIT}")
    release.settle("broker-b", replicas=1, controllers=1)
    check_unread(release, "repaired")


def grow(release: Release) -> None:
    """The controllers and the replicas become three again."""
    release.sh("kubectl delete pvc store-mq-{controller,broker-b}-{1,2}")
    text = release.sh(f"{UPGRADE} --set controller.replicas=3,broker.perGroup.broker-b.replicas=3")
    (command,) = re.findall(r'kubectl exec [^\n"]*updateControllerConfig[^\n"]*', text)
    until("the new members", lambda: release.sh(command), PATIENCE, 5)
    release.sh("kubectl rollout status statefulset --timeout 10m")
    release.settle("broker-b")


def uninstall(release: Release) -> None:
    """All servers go, and all claims stay."""
    claims = release.sh("kubectl get pvc -o name")
    release.sh(f"helm uninstall mq {WAIT}")
    expect(release.generations(), {}, "the workloads")
    expect(release.sh("kubectl get pvc -o name"), claims, "the claims")


SCENARIOS: list[Scenario] = [
    install, application, refusals, maintenance, lost_node, lost_volumes, groups, shrink, repair, grow, uninstall]
