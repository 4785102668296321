"""Renders the chart's merges, warnings, hooks and optional parts. kube/run.py tests what needs a cluster."""

import json
import re
import shutil
import tempfile
import unittest
from pathlib import Path
from typing import Any

import yaml

from tests.deploy.machine import run
from tests.deploy.test_chart import CHART, RECORD, TEMPLATE, render, templates
from tests.lib import REPOSITORY

RELEASES = dict(line.split() for line in (REPOSITORY / "scripts/releases").read_text().splitlines())
EVERYTHING = (f"--values={CHART.parent}/recommended.yaml",
              "--set=podMonitor.enabled=true,alerts.enabled=true,dashboards.enabled=true,backup.schedule=@daily",
              "--set=apply.definitions.topics.a.queues=4,certManager.issuerRef.name=ca,outside.host=192.0.2.1")


def value(path: str, content: object) -> str:
    return f"--set-json={path}={json.dumps(content)}"


def named(objects: Any, kind: str, part: str) -> Any:
    (item,) = (item for (its_kind, _), item in objects.items()
               if (its_kind, item["metadata"]["labels"]["castor/set"]) == (kind, part))
    return item


def container(objects: Any, hook: str) -> Any:
    return named(objects, "Pod", hook)["spec"]["containers"][0]


class ValuesTest(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def refused(self, reason: str, *options: str) -> None:
        self.assertRaisesRegex(AssertionError, f"(?s)exit status.*{re.escape(reason)}", render, *options)

    def test_the_chart_has_the_version_of_its_release(self) -> None:
        chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
        newest = re.findall(r"(?m)^## (\S+)", (REPOSITORY / "CHANGELOG.md").read_text())[0]
        self.assertEqual(chart["version"], chart["appVersion"])
        if newest == "Unreleased":
            self.assertNotIn(chart["version"], RELEASES, "give Chart.yaml the number of the next release")
        else:
            self.assertEqual(chart["version"], newest)

    def test_what_has_no_effect_is_named_or_refused(self) -> None:
        valid = {"maxMessageSize": "1.5 MB", "frameMaxLength": 33554432, "tlsTestModeEnable": False}
        self.assertNotIn("WARNING", run(*TEMPLATE, CHART, *EVERYTHING, "--set=x-anchors.a=b",
                                        value("proxy.config", valid), "--set=broker.config.flushDiskType=sync_flush"))
        unknown = ("broker.storage.storageClassName", "broker.replicaCount", "broker.affinity", "proxy.service",
                   "proxy.storage", "commonLabels", "fullnameOverride", "imagePullSecrets", "nodeSelector",
                   "broker.perGroup.broker-z", "broker.perGroup.broker-a.size", "proxy.merge.statefulSet")
        cases = {f"--set={path}.a=b": f'"{path}" is unknown' for path in unknown} | {
            "--set=broker.config.flushDiskTyp=SYNC_FLUSH": '"flushDiskTyp" of broker-a is unknown',
            "--set=namesrv.config.flushDiskType=SYNC_FLUSH": '"flushDiskType" of namesrv is unknown',
            "--set=broker.config.flushDiskType=SYNC": 'is "SYNC", but takes one of',
            "--set=broker.config.fileReservedTime=90m": 'is "90m", but takes',
            "--set=broker.config.timerMaxDelaySec=3M": 'is "3M", but takes',
            "--set=broker.config.traceOn=maybe": "but takes true or false",
            "--set=proxy.config.maxMessageSize=0": '"maxMessageSize" of proxy is "0"',
            "--set=broker.config.maxMessageSize=1g": 'is "1g"',
            "--set=broker.config.mappedFileSizeCommitLog=2GB": 'is "2GB"',
            "--set=broker.config.maxPopPollingSize=9223372036854776000": '"maxPopPollingSize" of broker-a is',
            "--set=broker.config.deleteWhen=4am": "but takes hours",
            "--set=broker.config.metricsLabel=a": "but takes name:value",
            "--set=broker.config.brokerIP1=a": "each pod derives its own",
            "--set=broker.env[0].name=ROCKETMQ_FLUSHDISKTYPE": "names no setting",
            "--set=broker.config.storePathRootDir=/tmp/store": "on no lasting volume",
            "--set=controller.config.controllerStorePath=/home/rocketmq/store/../data": "on no lasting volume",
            value("image.tag", 1.10): "was read as a number",
        }
        for option, reason in cases.items():
            self.refused(reason, option)
        self.refused("--reset-then-reuse-values", "--is-upgrade", "--set=strict=false,broker.replicaCount=5")
        harmless = "--set=broker.config.abortFile=a"
        self.assertRegex(run(*TEMPLATE, CHART, harmless), "(?m)^# WARNING: .*has no effect in Castor")
        self.refused("has no effect in Castor", "--set=strict=true", harmless)
        self.assertIn("image: castor:20261231\n", run(*TEMPLATE, CHART, value("image.tag", 20261231)))

    def test_every_default_is_well_formed(self) -> None:
        forms = json.loads((CHART / "files/forms.json").read_text())
        options = [value(f"{role}.config", {key: form["default"] for key, form in forms[role].items()})
                   for role in ("broker", "namesrv", "controller", "proxy")]
        self.assertNotIn("but takes", run(*TEMPLATE, CHART, *options))

    def test_released_values_change_no_immutable_field(self) -> None:
        def immutable(objects: Any) -> Any:
            fields = "selector", "serviceName", "podManagementPolicy", "volumeClaimTemplates", "clusterIP"
            return {key: [item.get("spec", {}).get(field) for field in fields] for key, item in objects.items()
                    if key != RECORD}

        reused = shutil.copytree(CHART, self.folder / "reused")
        options = "--set=proxy.replicas=2,broker.groups={a,b},broker.storage.className=fast,podMonitor.enabled=true"
        for number, commit in list(RELEASES.items())[1:]:  # The first release had no chart.
            (old := self.folder / number).mkdir()
            run("sh", "-ec", f"git archive {commit}:deploy/helm/castor | tar -x -C {old}", cwd=REPOSITORY)
            shutil.copy(old / "values.yaml", reused)  # As --reuse-values does.
            self.assertEqual(immutable(render(options, "--set=strict=true,open=true", chart=reused, bare=False)),
                             immutable(render(options, chart=old, bare=False)), number)
        self.assertEqual(render(*EVERYTHING, chart=reused, hooks=True), render(*EVERYTHING, hooks=True))

    def test_the_manuals_example_merges_into_every_object(self) -> None:
        example = (REPOSITORY / "docs/deploy/kubernetes.md").read_text().split("```yaml\n")[1].split("```")[0]
        (self.folder / "values.yaml").write_text(example)
        objects = render(*EVERYTHING, f"--values={self.folder}/values.yaml", "--set=outside.nodePorts.broker-b=31000",
                         "--set=broker.perGroup.broker-b.replicas=2,merge.container.securityContext.procMount=Default",
                         hooks=True)
        self.assertEqual({item["metadata"]["labels"]["team"] for item in objects.values()}, {"shop"})
        self.assertNotIn("runAsUser", str(objects))
        for field in "'procMount'", "'readOnlyRootFilesystem': True":
            self.assertEqual(str(objects).count(field), str(objects).count("'image': 'castor:"))
        for name, replicas, size in ("mq-broker-a", 3, "100Gi"), ("mq-broker-b", 2, "1Ti"):
            spec = objects["StatefulSet", name]["spec"]
            self.assertEqual(spec["replicas"], replicas)
            self.assertEqual(spec["volumeClaimTemplates"][0]["spec"]["resources"]["requests"]["storage"], size)
            self.assertEqual([c["name"] for c in spec["template"]["spec"]["containers"]], ["broker", "sidecar"])
            self.assertEqual("fileReservedTime=30d" in str(objects["ConfigMap", name]), replicas == 2)
            self.assertEqual(("Service", f"{name}-2-outside") in objects, replicas == 3)
        self.assertIn("-groups=broker-a=3,broker-b=2", container(objects, "upgrade")["args"])

    def test_each_known_merge_has_an_effect(self) -> None:
        known = yaml.safe_load((CHART / "known.yaml").read_text())
        paths = [f"{part}.merge.{key}" for part in known if "merge" in known[part] for key in known[part]["merge"]]
        text = str(render(*EVERYTHING, *(value(path, {path: True}) for path in paths), hooks=True))
        self.assertEqual([path for path in paths if f"'{path}'" not in text], [])

    def test_no_merge_takes_the_data_away(self) -> None:
        mount = {"name": "castor-tmp", "mountPath": "/home/rocketmq/store"}
        for path, content in (
            ("statefulSet.spec.persistentVolumeClaimRetentionPolicy.whenScaled", "Delete"),
            ("statefulSet.spec.replicas", 0),
            ("statefulSet.spec.ordinals.start", 3),
            ("statefulSet.spec.volumeClaimTemplates", []),
            ("statefulSet.spec.template.spec.containers", [{"name": "broker", "volumeMounts": [mount]}]),
            ("statefulSet.metadata.name", "other"),
            ("all.metadata.annotations", {"helm.sh/resource-policy": "$delete"}),
            ("all.metadata.annotations", {"helm.sh/hook": "pre-upgrade"}),
            ("all.metadata.labels", {"castor/set": "other"}),
            ("claim.metadata.name", "other"),
            ("pod.spec.volumes", [{"name": "store", "emptyDir": {}}]),
            ("container.volumeMounts", [{**mount, "name": "store", "subPath": "new"}]),
            ("container.envFrom", [{"configMapRef": {"name": "unseen"}}]),
            ("container.command", ["true"]),
            ("config.data", {"castor.conf": ""}),
            ("service.spec.selector.a", "b"),
        ):
            self.refused("merge may not change", value(f"broker.merge.{path}", content))
        for role in "namesrv", "controller", "broker", "broker.perGroup.broker-a":
            self.refused("minimum", f"--set={role}.replicas=0")
        self.refused("missing property 'groups'", "--set=broker.groups=null")
        self.refused("the names of the broker group", "--set=broker.groups={dashboards},dashboards.enabled=true")

    def test_the_overrides_take_only_what_a_refusal_prints(self) -> None:
        self.refused("but this is revision 1", "--is-upgrade", "--set=skipChecksInRevision=2")
        self.refused("want integer", "--set=skipChecksInRevision=true")
        self.refused("does not match pattern", "--set=skipChecksFor=ever")

    def test_the_certificate_has_the_names_that_clients_use(self) -> None:
        objects = render(*EVERYTHING, "--set=certManager.hosts={mq.example.com,::1},console.hosts={ui.example.com}")
        spec = objects["Certificate", "mq-tls"]["spec"]
        self.assertLess({"mq-proxy", "mq-proxy.prod", "mq-proxy.prod.svc", "mq-broker-a.prod.svc.cluster.local",
                         "mq.example.com", "ui.example.com"}, set(spec["dnsNames"]))
        self.assertEqual((spec["secretName"], spec["ipAddresses"]), ("mq-tls", ["192.0.2.1", "::1"]))
        self.refused("set tlsSecret", "--set=certManager.issuerRef.name=ca")

    def test_monitoring_has_the_shipped_files(self) -> None:
        objects = render(*EVERYTHING)
        self.assertEqual(objects["PrometheusRule", "mq-alerts"]["spec"],
                         yaml.safe_load((CHART / "files/alerts.yml").read_text()))
        shipped = {f"castor-{file.name}": json.loads(file.read_text()) for file in REPOSITORY.glob("conf/grafana/*")}
        data = objects["ConfigMap", "mq-dashboards"]["data"]
        self.assertEqual({name: json.loads(text) for name, text in data.items()}, shipped)

    def test_the_console_is_open_only_if_the_brokers_are(self) -> None:
        variable = value("broker.env", [{"name": "ROCKETMQ_AUTHENTICATION_ENABLED", "value": "true"}])
        for options, is_open in ((), True), (EVERYTHING, False), ((variable,), False):
            pod = templates(render("--set=console.enabled=true", *options))["mq-console"]
            self.assertEqual("-open" in pod["spec"]["containers"][0]["args"], is_open)
            self.assertNotIn("mq-users", str(pod))

    def test_tools_take_the_user_and_the_authority_of_the_brokers(self) -> None:
        user = json.dumps({"accessKey": "inner", "secretKey": 'a"$b'})
        objects = render("--set=tlsSecret=a", value("broker.config.innerClientAuthenticationCredentials", user),
                         hooks=True)
        self.assertEqual({kind for (kind, _), item in objects.items() if "$b" in str(item)}, {"Secret"})
        for name in "conf", "certificate":
            (self.folder / name).mkdir()
        (self.folder / "conf/castor.conf").write_text(objects["Secret", "mq-broker-a"]["stringData"]["castor.conf"])
        script = re.sub("/tmp|/home/rocketmq", ".", container(objects, "test")["command"][2]).replace("exec", ":")
        for authority in "", "PEM":
            (self.folder / "certificate/ca.crt").write_text(authority)
            text = run("env", "TLS_CONFIG_FILE=server", "bash", "-ec", script, cwd=self.folder)
            self.assertEqual("has no ca.crt" in text, not authority)
            self.assertEqual("trustCertPath" in (self.folder / "tls.properties").read_text(), bool(authority))
        self.assertEqual((self.folder / "conf/tools.yml").read_text(), user + "\n")

    def test_only_a_verified_backup_displaces_another(self) -> None:
        old = ["20200101T000000Z.backup", "20200102T000000Z.backup", "mine.backup"]
        for group in "down", "damaged", "good":
            (self.folder / f"mq-{group}").mkdir()
            run("touch", *old, cwd=self.folder / f"mq-{group}")
        castor = 'castor() { if [ $1 = backup ]; then [ $3 != down ] && echo $3 >$5; else grep good $4; fi; }\n'
        self.assertRaisesRegex(
            AssertionError, "exit status 1", run, "env", f"FOLDER={self.folder}", "KEEP=2", "RELEASE=mq", "bash", "-ec",
            castor + (CHART / "scripts/backup.sh").read_text(), "backup", "down", "damaged", "good")
        for group in "down", "damaged":
            self.assertCountEqual([file.name for file in self.folder.glob(f"mq-{group}/*")], old)
        kept, new, mine = sorted(self.folder.glob("mq-good/*.backup"))
        self.assertEqual((kept.name, new.read_text(), mine.name), (old[1], "good\n", old[2]))
