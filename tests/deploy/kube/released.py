"""An open cluster of the chart and the image of 0.5.0 is upgraded, rolled back and protected."""

from tests.deploy.kube import protection
from tests.deploy.kube.load import Load
from tests.deploy.kube.release import UNSET, UPGRADE, WAIT, Release
from tests.deploy.kube.story import (
    BOTH_GROUPS,
    RESTRICT,
    SECOND_PORT,
    SITE_VALUES,
    Scenario,
    add_group,
    check_unread,
    leave_unread,
    under_load,
)
from tests.lib.checks import expect

IMAGE = "registry.example.com/castor"


def install_release(release: Release) -> None:
    """The chart of 0.5.0 is installed, with a value that it ignores."""
    release.sh(f"{RESTRICT}; helm install mq /files/0.5.0/deploy/helm/castor {SITE_VALUES} {WAIT} "
               f"--set image.repository={IMAGE},image.tag=0.5.0,proxy.replicas=2,broker.replicaCount=5")
    release.settle("broker-a")


@under_load
def new_chart(release: Release, load: Load) -> None:
    """This chart takes over with the old values and the old image. All roles roll at once, and no send fails."""
    old = release.pods()
    release.refuses(UPGRADE, '"broker.replicaCount" is unknown')
    mended = f"{UNSET} --set broker.replicaCount=null"
    release.refuses(f"{mended} --set broker.groups={{broker-b}},skipChecksInRevision=2 {SECOND_PORT} --no-hooks",
                    "an earlier chart")
    for value, reason in {
        "broker.replicas=1": "broker-a would lose pods",
        "controller.replicas=1": "controller would lose pods",
        "proxy.replicas=0": "No proxy would stay",
        "broker.config.fileReservedTime=1d": "-k fileReservedTime -v 24",
    }.items():
        release.refuses(f"{mended} --set {value}", reason)
    release.sh(f"{mended} --set zones.enabled=true {WAIT}")
    release.await_replacement(old)
    load.finish()


def old_rollback(release: Release) -> None:
    """A rollback to the chart of 0.5.0, which has no hook, leaves a later group with its messages."""
    add_group(release)
    leave_unread(release, "rolled-back")
    release.sh(release.refuses("helm rollback mq", "(?s)castor group retire broker-b.*(kubectl delete .*?-rollback)"))
    release.sh(f"helm rollback mq 1 {WAIT}")
    release.settle("broker-a", "broker-b")
    check_unread(release, "rolled-back")
    mended = f"{UNSET} --set broker.replicaCount=null"
    release.refuses(mended, "broker-b is not retired")
    release.sh(f"{mended} {BOTH_GROUPS} --set zones.enabled=true {WAIT}")  # The kept group still has zones.
    release.settle("broker-a", "broker-b")


@under_load
def upgrade(release: Release, load: Load) -> None:
    """The roles get this image in the manual's order. No send fails."""
    old = release.pods()
    release.follow("Upgrading")
    release.await_replacement(old)
    expect({pod.image for pod in release.pods()}, {f"{IMAGE}:1.2.4"}, "the images")
    release.sh(f"{release.tool()} castor upgrade finish -yes")
    load.finish()


def secrets(release: Release) -> None:
    """The Secrets are created. The cluster cannot be closed in one step."""
    protection.create_secrets(release)
    release.refuses(f"{UPGRADE} -f deploy/helm/protected.yaml", "(?s)tlsMode=permissive.*clusterAuthMode=permissive")


@under_load
def protect(release: Release, load: Load) -> None:
    """The cluster gets a certificate, a secret and users in two steps."""
    for step in 0, 1:
        old = release.pods()
        release.follow("Protecting a running cluster", step)
        release.await_replacement(old)
        load.flows()
    protection.check_certificates(release)
    protection.check_refusals(release)
    load.finish(sends_may_fail=True)


SCENARIOS: list[Scenario] = [install_release, new_chart, old_rollback, upgrade, secrets, protect]
