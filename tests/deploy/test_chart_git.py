"""Renders the chart without a cluster, as Argo CD does, and runs its check as a process."""

import base64
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any

import yaml

from tests.deploy.machine import run
from tests.deploy.test_chart import CHART, PROTECTED, render
from tests.deploy.test_chart_values import EVERYTHING, named, value
from tests.lib import REPOSITORY, builds

DOMAIN = "prod.svc.cluster.local"
SECRETS = {"mq-tls": {"tls.crt": "x"}, "mq-cluster": {"cluster.secret": "x" * 32},
           "mq-users": {"innerClientAuthenticationCredentials": '{"accessKey": "a", "secretKey": "b"}'}}
MOVED = "--set=broker.config.storePathRootDir=/home/rocketmq/store/new"


def files(secret: Any) -> dict[str, str]:
    decoded = {name: base64.b64decode(text).decode() for name, text in secret.get("data", {}).items()}
    return dict(secret.get("stringData", decoded))


class GitTest(unittest.TestCase):
    path: str

    @classmethod
    def setUpClass(cls) -> None:
        programs = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        shutil.copy(builds.go(REPOSITORY / "cmd/castor"), programs / "castor")
        run(programs / "castor", "scripts")
        cls.path = f"{programs}:{os.environ['PATH']}"

    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.stored: dict[str, dict[str, str]] = {}  # The Secrets in Kubernetes.
        self.names: list[str] = []  # Those that resolve.

    def sync(self, *options: str) -> None:
        objects = render(*options)
        self.stored |= {name: files(item) for (kind, name), item in objects.items() if kind == "Secret"}

    def start_pods(self) -> None:
        for part in "namesrv", "broker-a":
            self.names += [f"mq-{part}-0.mq-{part}-pods", f"mq-{part}-0.mq-{part}-pods.{DOMAIN}"]

    def hook(self, *options: str, chart: Path = CHART) -> tuple[int, str]:
        """Runs the pod that precedes a sync, with its mounts in a folder. No server answers it."""
        objects = render(*options, chart=chart, hooks=True)
        pod = named(objects, "Pod", "upgrade")["spec"]
        (container,) = pod["containers"]
        secrets = self.stored | {"mq-check.files": files(objects["Secret", "mq-check.files"])}
        sources = {volume["name"]: volume.get("secret", {}) for volume in pod["volumes"]}
        root = Path(tempfile.mkdtemp(dir=self.folder))
        for mount in container["volumeMounts"]:
            (folder := Path(f"{root}{mount['mountPath']}")).mkdir(parents=True)
            source = sources[mount["name"]]
            self.assertTrue(not source or source.get("optional") or source["secretName"] in secrets, source)
            for name, text in secrets.get(source.get("secretName"), {}).items():
                (folder / name).write_text(text)

        def moved(text: str) -> str:
            return re.sub("/tmp|/home/rocketmq|/tool/", lambda path: f"{root}{path[0]}", text)

        env = {item["name"]: moved(item.get("value", "prod")) for item in container["env"]}
        env |= {"PATH": self.path, "NAMESRV_ADDR": "127.0.0.1:1"}
        shell, flags, script, *args = map(moved, container["command"] + container["args"])
        script = f'getent() {{ [[ " {" ".join(self.names)} " = *" $2 "* ]]; }}\n{script}'
        done = subprocess.run([shell, flags, script, *args], env=env, capture_output=True, text=True, check=False)
        return done.returncode, done.stdout + done.stderr

    def passes(self, *options: str, chart: Path = CHART) -> None:
        code, text = self.hook(*options, chart=chart)
        self.assertEqual(code, 0, text)

    def refused(self, pattern: str, *options: str, chart: Path = CHART) -> str:
        code, text = self.hook(*options, chart=chart)
        self.assertEqual(code, 1, text)
        self.assertRegex(text, pattern)
        return str(re.findall(pattern, text)[0])

    def test_a_sync_may_bring_the_secrets_until_a_broker_runs(self) -> None:
        self.passes(PROTECTED)
        self.sync(PROTECTED)
        self.passes(PROTECTED)
        self.stored |= SECRETS
        self.start_pods()
        self.passes(PROTECTED)
        for name in "tlsSecret", "clusterSecret", "usersSecret":
            self.refused("The Secret typo does not exist", PROTECTED, f"--set={name}=typo")
        self.passes(PROTECTED, "--set=tlsSecret=new,certManager.issuerRef.name=ca")
        variable = value("broker.env", [{"name": "A", "valueFrom": {"secretKeyRef": {"name": "later", "key": "a"}}}])
        (container,) = named(render(variable, hooks=True), "Pod", "upgrade")["spec"]["containers"]
        self.assertIn("'name': 'later', 'optional': True", str(container["env"]))

    def test_an_open_release_is_not_closed_unasked(self) -> None:
        closed, permissive = "--set=open=false", "--set=tlsMode=permissive,clusterAuthMode=permissive"
        self.passes(closed)  # The first sync.
        self.sync()
        self.start_pods()
        self.passes()
        self.refused("set open=true", closed)
        self.refused("set open=true", closed, "--set=tlsMode=permissive")
        self.passes(closed, permissive)
        self.sync(closed, permissive)
        self.stored |= SECRETS
        self.passes(closed)

    def test_the_claim_of_the_backups_does_not_leave_the_release(self) -> None:
        schedule = "--set=backup.schedule=@daily"
        self.sync(schedule)
        self.refused("The claim mq-backup would leave")
        self.refused("The claim mq-backup would leave", schedule, "--set=backup.existingClaim=mq-backup")
        remedy = schedule, "--set=" + self.refused(r"(backup.merge\S+)\. ")
        self.passes(*remedy)
        self.assertTrue(render(*remedy)["CronJob", "mq-backup"]["spec"]["suspend"])
        self.assertIn(("PersistentVolumeClaim", "mq-backup"), render(*remedy))
        self.sync(schedule, "--set=backup.existingClaim=own")
        self.passes()

    def test_another_domain_is_refused(self) -> None:
        self.passes("--set=clusterDomain=example.local")
        self.start_pods()
        self.refused("Correct clusterDomain", "--set=clusterDomain=example.local")

    def test_the_last_sync_protects_a_cluster_that_is_down(self) -> None:
        self.sync()
        self.refused("runs with storePathRootDir", MOVED)
        self.refused("the volume at /home/rocketmq/store/commitlog", value(
            "broker.volumeMounts", [{"name": "castor-tmp", "mountPath": "/home/rocketmq/store/commitlog"}]))
        self.passes("--set=broker.config.fileReservedTime=1,broker.config.listenPort=1")

    def test_the_override_names_one_change(self) -> None:
        self.sync()
        override = "--set=" + self.refused(r"skipChecksFor=\S+", MOVED)
        self.passes(MOVED, override)
        self.refused("is refused", MOVED, override, "--set=broker.replicas=1")
        self.sync("--set=image.tag=later")  # Git returns to the overridden values after another change.
        self.refused("is refused", MOVED, override)
        self.stored.clear()
        self.passes(MOVED, override)

    def test_a_revision_neither_skips_nor_blocks_without_helms_state(self) -> None:
        self.sync()
        for revision in 1, 7:
            option = f"--set=strict=true,skipChecksInRevision={revision}"
            self.assertNotIn("skipChecksInRevision", self.refused("(?s).*is refused.*", MOVED, option))

    def test_the_override_of_a_dependency_has_its_name(self) -> None:
        shutil.copytree(CHART, self.folder / "company/charts/castor")
        (self.folder / "company/Chart.yaml").write_text(
            "{apiVersion: v2, name: company, version: 1.0.0, dependencies: [{name: castor, version: '*', alias: bus}]}")
        self.sync()
        options = MOVED.replace("=", "=bus.", 1), "--set=bus.image.repository=castor"
        override = self.refused(r"\S*skipChecksFor=\S+", *options, chart=self.folder / "company")
        self.passes(*options, f"--set={override}", chart=self.folder / "company")

    def test_no_tool_prunes_a_claim_or_its_owner(self) -> None:
        objects = render(*EVERYTHING)
        kept = [key for key in objects if key[0] in ("PersistentVolumeClaim", "StatefulSet")]
        self.assertEqual(len(kept), 4)
        for key in [*kept, ("ConfigMap", "mq-controller"), ("Service", "mq-broker-a-pods")]:
            self.assertEqual(objects[key]["metadata"].get("annotations"), {
                "helm.sh/resource-policy": "keep", "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
                "kustomize.toolkit.fluxcd.io/prune": "disabled"}, key)
        for key in ("Service", "mq-namesrv-outside"), ("Service", "mq-broker-a-outside"), ("CronJob", "mq-backup"):
            self.assertNotIn("annotations", objects[key]["metadata"], key)

    def test_a_merge_adds_to_the_options_of_argo_cd(self) -> None:
        key = "argocd.argoproj.io/sync-options"
        objects = render(*EVERYTHING, value("merge.all.metadata.annotations", {key: "ServerSideApply=true"}))
        self.assertEqual(objects["PersistentVolumeClaim", "mq-backup"]["metadata"]["annotations"][key],
                         "ServerSideApply=true,Prune=false,Delete=false")

    def test_a_changed_pod_or_job_has_a_new_name(self) -> None:
        before = render(*EVERYTHING, hooks=True)
        self.assertEqual(render(*EVERYTHING, hooks=True), before)
        for change in "broker.replicas=1", "image.tag=2", "apply.definitions.topics.b.queues=1":
            after = render(*EVERYTHING, f"--set={change}", hooks=True)
            for key in before.keys() & after.keys():
                self.assertTrue(key[0] not in ("Pod", "Job") or before[key] == after[key], (change, key))
        self.assertNotEqual(named(after, "Job", "apply")["metadata"], named(before, "Job", "apply")["metadata"])
        self.assertEqual(named(render(*EVERYTHING), "Job", "apply"), named(before, "Job", "apply"))  # With --no-hooks.

    def test_the_default_image_is_that_of_the_chart(self) -> None:
        version = yaml.safe_load(run("helm", "show", "chart", CHART))["appVersion"]
        self.assertEqual(set(re.findall("'image': '(.*?)'", str(render(*EVERYTHING)))), {f"castor:{version}"})
