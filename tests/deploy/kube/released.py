"""An open cluster of the chart and the image of 0.8.0 is upgraded and protected."""

from tests.deploy.kube import protection
from tests.deploy.kube.load import Load
from tests.deploy.kube.release import UNSET, UPGRADE, WAIT, Release
from tests.deploy.kube.story import RESTRICT, SITE_VALUES, Scenario, under_load
from tests.lib.checks import expect

IMAGE = "registry.example.com/castor"


def install_release(release: Release) -> None:
    """The chart of 0.8.0 is installed, with a value that it ignores."""
    release.sh(f"{RESTRICT}; helm install mq /files/0.8.0/deploy/helm/castor {SITE_VALUES} {WAIT} "
               f"--set image.repository={IMAGE},image.tag=0.8.0,proxy.replicas=2,broker.replicaCount=5")
    release.settle("broker-a")


@under_load
def new_chart(release: Release, load: Load) -> None:
    """This chart takes over with the old values and the old image. All roles but the proxy roll, and no send fails."""
    old, proxies = release.pods(), release.pods("mq-proxy")
    release.refuses(UPGRADE, '"broker.replicaCount" is unknown')
    release.refuses(f"{UNSET} --set broker.replicaCount=null", "set open=true")
    release.sh(f"{UNSET} --set broker.replicaCount=null,open=true,console.enabled=false {WAIT}")
    release.await_replacement(old, staying=proxies)
    load.finish()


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


SCENARIOS: list[Scenario] = [install_release, new_chart, upgrade, secrets, protect]
