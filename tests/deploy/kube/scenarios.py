"""What happens to the release. Each scenario runs under a load of its own, and leaves a whole cluster."""

import re

from tests.deploy.kube import protection
from tests.deploy.kube.controlplane import CORE
from tests.deploy.kube.kubelet import Pod
from tests.deploy.kube.load import Load
from tests.deploy.kube.release import PATIENCE, VALUES, Release
from tests.lib import manual
from tests.lib.checks import check, expect, until, wait
from tests.lib.processes import execute, output

ROLES = ["namesrv", "controller", "broker", "proxy"]
REFUSAL = "the broker group of this store has been retired"


def install(release: Release) -> None:
    """Installs the chart under the restricted level of pod security. It precedes all scenarios."""
    release.follow("Helm", replace={"helm install mq": f"helm install mq -f {VALUES}"})
    release.settle("broker-a")
    expect([pod.restarts for pod in release.kubelet.history], [0] * 10, "the restarts of the pods")


def traffic(release: Release, load: Load) -> None:
    """Nothing happens."""
    load.finish()


def upgrade(release: Release, load: Load) -> None:
    """The roles get another image in the manual's order. No send fails."""
    old = release.pods()
    release.follow("Upgrading")
    new = _await_replacement(release, old)
    expect([pod.container["name"] for pod in new], sorted((p.container["name"] for p in old), key=ROLES.index),
           "the order of the new pods")
    expect({pod.container["image"] for pod in new}, {"REGISTRY/castor:1.2.4"}, "the images")
    load.finish()


def restart(release: Release, load: Load) -> None:
    """All roles roll at the same time, as after a change of the chart. No send fails."""
    old = release.pods()
    release.sh("kubectl rollout restart statefulset,deployment; kubectl rollout status statefulset,deployment")
    _await_replacement(release, old)
    load.finish()


def _await_replacement(release: Release, old: list[Pod]) -> list[Pod]:
    """Returns the pods that have replaced all old ones. Each of those must have stopped cleanly and in time."""
    wait("the end of the old pods", lambda: all(pod.process.process.poll() is not None for pod in old), PATIENCE)
    release.settle(*release.groups())
    expect({pod.name: pod.process.process.returncode for pod in old}, {pod.name: 0 for pod in old}, "the exit codes")
    new = [pod for pod in release.kubelet.history if pod in release.pods()]
    expect([pod.restarts for pod in new], [0] * len(old), "the restarts of the new pods")
    return new


def cut_off(release: Release, load: Load) -> None:
    """The master loses the other pods. It leaves the Service, and no second replica may be evicted."""
    master, _ = release.master()
    with master.sandbox.cut_off():
        until("another master", lambda: release.master()[0] is not master, PATIENCE, 1)
        others = [pod for pod in release.pods("mq-broker-a") if pod is not master]
        until("the Service", lambda: expect(_endpoints(release), {p.sandbox.address for p in others}, "its addresses"),
              PATIENCE, 1)
        until("the refusal of an eviction", lambda: not _may_evict(release, others[0]), PATIENCE, 1)
        load.flows()
    release.settle("broker-a")
    until("the permission of an eviction", lambda: _may_evict(release, others[0]), PATIENCE, 1)
    load.finish(sends_may_fail=True)


def _endpoints(release: Release) -> set[str]:
    slices = release.kubelet.api.call(
        "GET", "/apis/discovery.k8s.io/v1/endpointslices?labelSelector=kubernetes.io/service-name=mq-broker-a")
    return {e["addresses"][0] for s in slices["items"] for e in s["endpoints"] if e["conditions"]["ready"]}


def _may_evict(release: Release, pod: Pod) -> bool:
    request = release.directory / "eviction.json"
    request.write_text(f'{{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {{"name": "{pod.name}"}}}}')
    done = execute("kubectl", "create", "--raw", f"{CORE}/pods/{pod.name}/eviction?dryRun=All", "-f", request)
    check(done.returncode == 0 or "disruption budget" in done.stderr, done.stderr)
    return done.returncode == 0


def broker_volume(release: Release, load: Load) -> None:
    """The master loses its volume. Its successor in the pod becomes master in the end, and has every message."""
    lost, old_id = release.master()
    lost.lose_volume()
    load.flows()
    release.follow("A lost volume", 0, {"mq-broker-a-1": lost.name})
    release.follow("A lost volume", 1, {"mq-broker-a-1": lost.name, "-b 2": f"-b {old_id}"})
    release.settle("broker-a")
    new_id = max(replica["id"] for replica in release.status()["groups"][0]["replicas"])
    release.admin("electMaster", "-a", "mq-controller:9878", "-c", "DefaultCluster", "-bn", "broker-a", "-b", new_id)
    until("the new master", lambda: release.master()[0].name == lost.name, PATIENCE, 1)
    load.finish(sends_may_fail=True)


def controller_volume(release: Release, load: Load) -> None:
    """A controller loses its volume, and votes again on a new one. No send fails."""
    lost = release.pods("mq-controller")[2]
    lost.lose_volume()
    release.sh(f"kubectl delete pvc store-{lost.name} --wait=false; kubectl delete pod {lost.name}")
    wait("its return", lambda: "has rejoined its quorum" in lost.process.log(), PATIENCE, 1)
    release.settle("broker-a")
    pods = release.pods("mq-controller")
    if (leader := _leader(pods[2])) != 2:
        with pods[leader].sandbox.cut_off():  # The next leader needs the vote of the new pod.
            until("another leader", lambda: _leader(pods[2]) != leader, PATIENCE, 1)
    release.settle("broker-a")
    load.finish()


def _leader(controller: Pod) -> int:
    """Returns the number of the leader that a controller follows."""
    text = output(controller.directory / "exec", "mqadmin", "getControllerMetaData", "-a", "127.0.0.1:9878")
    numbers = re.findall(r"#ControllerLeaderId\tn(\d)", text)
    check(numbers, f"no leader: {text}")
    return int(numbers[0])


def groups(release: Release, load: Load) -> None:
    """A second group is added, and the first is retired. No send fails, and no other pod restarts."""
    others = {pod: pod.restarts for pod in release.pods() if pod.container["name"] != "broker"}
    release.follow("Adding and retiring a group", 0)
    release.settle("broker-a", "broker-b")
    others |= dict.fromkeys(release.pods("mq-broker-b"), 0)
    load.flows()
    retired = release.pods("mq-broker-a")
    retire, drop = manual.blocks("deploy/containers.md", "Adding and retiring a group")[1].split("&&", 1)
    release.sh(retire)
    until("the retired brokers' answers to their probes", lambda: all(map(_waits_for_removal, retired)), PATIENCE, 1)
    expect([group["name"] for group in release.status()["groups"]], ["broker-b"], "the groups")
    load.flows()
    expect([(pod.ready, pod.restarts) for pod in retired], [(False, 1)] * 3, "the retired pods' readiness and restarts")
    release.sh(drop)
    release.settle("broker-b")
    expect({pod.name: pod.restarts for pod in release.pods()}, {pod.name: n for pod, n in others.items()}, "restarts")
    check(set(release.pods()) == set(others), "a pod of another set was replaced")
    left = output("kubectl", "get", "all,configmap,pdb,pvc", "-o", "name")
    check("broker-a" not in left, f"objects of the retired group are left: {left}")
    load.finish(same_groups=False)


def _waits_for_removal(pod: Pod) -> bool:
    return pod.health("/livez") == (200, "ok\n") and REFUSAL in pod.health("/readyz")[1]


def protect(release: Release, load: Load) -> None:
    """The cluster gets a certificate, a secret and users in two steps. A renewed certificate restarts no pod."""
    for step in 2, 3:
        old = release.pods()
        release.follow(protection.HEADING, step)
        pods = _await_replacement(release, old)
        load.flows()
    protection.check_certificates(release)
    protection.check_refusals(release)
    protection.renew_certificate(release)
    until("the renewed certificate", lambda: protection.check_certificates(release), PATIENCE, 1)
    expect({pod: pod.restarts for pod in release.pods()}, dict.fromkeys(pods, 0), "the pods and their restarts")
    for pod in release.pods("mq-broker"):
        release.sh(f"kubectl exec {pod.name} -- mqadmin status")
    load.finish(sends_may_fail=True)


# The last two leave another group, and a protected cluster, which the others do not expect.
SCENARIOS = [traffic, upgrade, restart, cut_off, broker_volume, controller_volume, groups, protect]
