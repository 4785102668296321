"""Renders the Helm chart. kube/run.py runs its pods."""

import json
import re
import unittest
from pathlib import Path
from typing import Any

import yaml

from tests.deploy.machine import run
from tests.lib import REPOSITORY, manual

CHART = REPOSITORY / "deploy/helm/castor"
PROTECTED = f"--values={CHART.parent}/protected.yaml"
RECORD = "Secret", "mq-check.last"
DEFAULTS = "helm", "template", "--namespace=prod", "--set=image.repository=castor", "mq"
TEMPLATE = *DEFAULTS, f"--values={Path(__file__).with_name('bare.yaml')}"


def render(*options: str, chart: Path = CHART, hooks: bool = False, bare: bool = True) -> dict[tuple[str, str], Any]:
    """Returns the chart's objects by kind and name. Unless bare is false, they start from bare.yaml."""
    text = run(*(TEMPLATE if bare else DEFAULTS), chart, f"--no-hooks={not hooks}", *options)
    return {(item["kind"], item["metadata"]["name"]): item for item in yaml.safe_load_all(text) if item}


def templates(objects):
    """Returns the pod templates by the name of their set."""
    return {name: item["spec"]["template"] for (kind, name), item in objects.items()
            if kind in ("StatefulSet", "Deployment")}


class ChartTest(unittest.TestCase):
    def test_the_manual_shows_the_notes(self):
        page, heading = "deploy/kubernetes.md", "Installing"
        said = run("sh", "-c", manual.blocks(page, heading)[0].strip() + " --dry-run=client", cwd=REPOSITORY)
        manual.compare(page, heading, [said[said.rindex("NOTES:"):], None])

    def test_the_default_is_the_recommended_cluster(self) -> None:
        def servers(*options: str) -> Any:
            pods = templates(render(*options, bare=False))
            for pod in pods.values():
                for volume in pod["spec"]["volumes"]:
                    volume.get("secret", {}).pop("items", None)
            return pods

        self.assertEqual(servers(), servers(f"--values={CHART.parent}/recommended.yaml"))
        objects = render(bare=False, hooks=True)
        self.assertEqual(render(bare=False, hooks=True), objects)  # No sync from Git changes anything.
        self.assertEqual(objects["Role", "mq-secrets"]["rules"],
                         [{"apiGroups": [""], "resources": ["secrets"], "verbs": ["create"]}])
        self.assertNotIn("ca.key", str(objects))
        self.assertEqual(str(objects).count("'items': [{'key': 'tls.crt'"), str(objects).count("'secretName': 'mq-tls"))

    def test_the_chart_creates_only_the_secrets_that_the_values_lack(self) -> None:
        own = "tlsSecret=a,clusterSecret=b,usersSecret=c"
        for options, created in {
            "open=false": "certificate key membership users", "certManager.issuerRef.name=ca": "key membership users",
            own: "key", f"{own},keySecret=d": "", "open=true": "", "open=true,usersSecret=c": "key",
        }.items():
            jobs = [item for (kind, _), item in render(f"--set={options}", bare=False).items() if kind == "Job"]
            self.assertEqual(" ".join(re.findall(r"'-(\w+)=mq-(?:tls|key|cluster|users)'", str(jobs))), created)
        self.assertRaisesRegex(Exception, "or open=true", render, "--set=beside=ns0:9876", bare=False)

    def test_proxies_need_no_storage(self):
        objects = render("--set=proxy.replicas=2,proxy.config.maxMessageSize=8388608")
        pod = objects["Deployment", "mq-proxy"]["spec"]["template"]
        self.assertEqual(objects["Service", "mq-proxy"]["spec"]["selector"], pod["metadata"]["labels"])
        self.assertNotIn("store", [mount["name"] for mount in pod["spec"]["containers"][0]["volumeMounts"]])
        self.assertIn('"maxMessageSize": 8388608', objects["ConfigMap", "mq-proxy"]["data"]["castor.conf"])

    def test_beside_apache_attracts_no_message(self):
        beside = "--set=beside=ns0:9876;ns1:9876"
        objects = render(beside, f"--values={CHART.parent}/recommended.yaml", "--set=backup.schedule=@daily",
                         hooks=True)
        for text in "broker-a", "DefaultCluster", "groupAddress=", "tls.enable=", "mode=enforcing", "namesrv-0":
            self.assertFalse(text in str(objects), text)
        for line in "brokerClusterName=Castor", "autoCreateTopicEnable=false", "authenticationEnabled=true":
            self.assertIn(line, objects["ConfigMap", "mq-castor-a"]["data"]["castor.conf"])
        self.assertRegex(str(templates(objects)["mq-castor-a"]), "clusterAuthMode=inbound.*ns0:9876;ns1:9876")
        self.assertRaisesRegex(Exception, "does not work with beside", render, beside, "--set=outside.host=x")
        self.assertRaisesRegex(Exception, "name the groups", render, beside, "--set=broker.groups={broker-a,b}")
        self.assertRaisesRegex(Exception, "match pattern", render, "--set=beside=ns0")

    def test_values_that_lack_their_effect_are_refused(self):
        for value in ("strict=true,global.storageClass=x", "certManager.hosts={x}", "outside.nodePorts.typo=31000",
                      "backup.existingClaim=x,backup.storage.size=1Ti"):
            self.assertRaisesRegex(Exception, "has no effect", render, f"--set={value}")
        self.assertRaisesRegex(Exception, "may not change the port", render,
                               "--set=broker.merge.service.spec.ports[0].port=1")
        cron = render("--set=backup.schedule=@daily,backup.merge.job.spec.backoffLimit=7")["CronJob", "mq-backup"]
        self.assertEqual(cron["spec"]["jobTemplate"]["spec"]["backoffLimit"], 7)

    def test_a_single_proxy_waits_for_its_successor(self):
        for replicas, unavailable in (1, 0), (2, 1):
            spec = render(f"--set=proxy.replicas={replicas}")["Deployment", "mq-proxy"]["spec"]
            self.assertEqual(spec["strategy"]["rollingUpdate"], {"maxUnavailable": unavailable, "maxSurge": 1})

    def test_every_pod_pauses_before_it_stops(self):
        for name, pod in templates(render("--set=proxy.replicas=1")).items():
            hooks = pod["spec"]["containers"][0].get("lifecycle")
            self.assertEqual(hooks, {"preStop": {"exec": {"command": ["sleep", "5"]}}}, name)

    def test_a_rolling_update_does_not_depend_on_min_ready_seconds(self):
        objects = render()
        for name in "mq-namesrv", "mq-controller":
            spec = objects["StatefulSet", name]["spec"]
            probe = spec["template"]["spec"]["containers"][0]["readinessProbe"]
            self.assertGreaterEqual(probe.get("initialDelaySeconds", 0), spec["minReadySeconds"], name)

    def test_roles_are_upgraded_one_by_one(self):
        before = templates(render("--set=proxy.replicas=1"))
        for role in "namesrv", "controller", "broker", "proxy":
            after = templates(render(f"--set=proxy.replicas=1,{role}.imageTag=2"))
            (changed,) = (pod["spec"]["containers"][0] for name, pod in after.items() if pod != before[name])
            self.assertEqual((changed["name"], changed["image"]), (role, "castor:2"))

    def test_dropping_a_group_changes_nothing_else(self):
        before = render("--set=proxy.replicas=1,broker.groups={a,b,c}")
        for gone, rest in ("a", "b,c"), ("b", "a,c"), ("c", "a,b"):
            kept = {key: item for key, item in before.items() if item["metadata"]["labels"]["castor/set"] != gone}
            after = render(f"--set=proxy.replicas=1,broker.groups={{{rest}}}")
            self.assertEqual(after, kept | {RECORD: after[RECORD]})

    def test_node_ports_lead_to_the_named_addresses(self) -> None:
        self.assertNotIn("outside", str(render()))
        published = "--set=outside.host=mq.example.com,broker.groups={broker-a,b}"
        objects = render(published, "--set=outside.nodePorts.b=31000")
        services = {port["nodePort"]: item["spec"] for item in objects.values()
                    for port in item.get("spec", {}).get("ports", []) if "nodePort" in port}
        self.assertCountEqual(services, [30876, *range(30900, 30904), *range(31000, 31004)])
        self.assertIn(f"namedListeners=outside={services[30876]['ports'][0]['port']}\n",
                      objects["ConfigMap", "mq-namesrv"]["data"]["castor.conf"])
        self.assertIn("namedGroupAddresses=outside=mq.example.com:31000\n",
                      objects["ConfigMap", "mq-b"]["data"]["castor.conf"])
        pod = templates(objects)["mq-b"]
        self.assertEqual(services[31000]["selector"], pod["metadata"]["labels"])
        self.assertEqual(services[31003]["selector"]["statefulset.kubernetes.io/pod-name"], "mq-b-2")
        lines = re.findall(r".*\bport.*", pod["spec"]["containers"][0]["command"][2])
        self.assertEqual(run("sh", "-ec", "\n".join(["POD_NAME=mq-b-2 file=/dev/stdout", *lines])).strip(),
                         "namedAddresses=outside=mq.example.com:31003")
        self.assertRaisesRegex(AssertionError, "set outside.nodePorts.b", render, published)
        self.assertRaisesRegex(AssertionError, "does not match pattern", render, "--set=outside.host=mq:1")

    def test_passwords_are_in_secrets(self):
        objects = render("--set=proxy.replicas=1,usersSecret=users,namesrv.config.tls\\.server\\.keyPassword=hidden")
        for kind, name in ("StatefulSet", "mq-broker-a"), ("Deployment", "mq-proxy"):
            pod = objects[kind, name]["spec"]["template"]["spec"]
            self.assertIn({"name": "users", "secret": {"secretName": "users", "defaultMode": 0o440}}, pod["volumes"])
            folder, _ = [m["mountPath"] for m in pod["containers"][0]["volumeMounts"] if m["name"] == "users"]
            self.assertIn(f"file:{folder}/initAuthenticationUser", objects["ConfigMap", name]["data"]["castor.conf"])
        self.assertEqual([key for key, item in objects.items() if "hidden" in str(item)], [("Secret", "mq-namesrv")])
        volumes = objects["StatefulSet", "mq-namesrv"]["spec"]["template"]["spec"]["volumes"]
        self.assertIn({"name": "config", "secret": {"secretName": "mq-namesrv"}}, volumes)

    def test_secrets_are_mounted_as_folders(self):
        self.assertNotRegex(str(render("--set=proxy.replicas=1")), "secretName|TLS_CONFIG_FILE|tools.yml")
        for name, pod in templates(render(PROTECTED, "--set=proxy.replicas=1")).items():
            (container,) = pod["spec"]["containers"]
            users = ["mq-users"] if container["name"] in ("broker", "proxy") else []
            key = ["mq-key"] if container["name"] == "broker" else []
            secrets = [volume["secret"]["secretName"] for volume in pod["spec"]["volumes"] if "secret" in volume]
            self.assertCountEqual(secrets, ["mq-tls", "mq-cluster", *users, *key], name)
            fixed = [Path(mount["mountPath"]).name for mount in container["volumeMounts"] if "subPath" in mount]
            self.assertEqual(fixed, ["tools.yml"] * len(users))

    def test_modes_of_protection(self):
        def script(options):
            return templates(render(f"--set={options}"))["mq-namesrv"]["spec"]["containers"][0]["command"][2]

        # The values of a release that an earlier chart has installed lack the modes.
        both = script("tlsSecret=a,clusterSecret=b,tlsMode=null,clusterAuthMode=null")
        self.assertRegex(both, r"(?s)\nclusterAuthMode=enforcing\n.*\ntls.server.mode=enforcing\n.*trustCertPath")
        self.assertNotRegex(script("tlsSecret=a,tlsMode=permissive"), "enforcing|trustCertPath|cluster")
        self.assertNotRegex(script("clusterSecret=b,clusterAuthMode=permissive"), r"enforcing|tls\.")
        for setting, error in {
            "tlsMode=enforce": "tlsMode",
            "clusterAuthMode=off": "clusterAuthMode",
            "tlsSecret=My_Secret": "does not match pattern",
            "tls.secret=a": "invalid propertyName 'tls'",
            "clustersecret=a": "invalid propertyName 'clustersecret'",
            "broker.tlsSecret=a": "invalid propertyName 'tlsSecret'",
            "proxy.usersSecret=a": "invalid propertyName 'usersSecret'",
            "authenticationEnabled=true": "invalid propertyName 'authenticationEnabled'",
            "broker.authenticationEnabled=true": "invalid propertyName 'authenticationEnabled'",
            "security.tlsSecret=a": "invalid propertyName 'security'",
            "clusterSecret=a,broker.config.clusterAuthMode=permissive": "remove clusterAuthMode from broker.config",
            r"tlsSecret=a,namesrv.config.tls\.client\.trustCertPath=b": "remove tls.client.trustCertPath from namesrv",
        }.items():
            self.assertRaisesRegex(AssertionError, f"(?s)exit status.*{error}", render, f"--set={setting}")

    def test_the_secrets_turn_on_the_checks(self):
        secrets = "tlsSecret=a,clusterSecret=b,usersSecret=c"
        for options, checks in {
            secrets: 4,
            f"{secrets},clusterAuthMode=null,global.x=y": 4,
            f"{secrets},proxy.config.authorizationEnabled=false": 3,
            f"{secrets},tlsMode=permissive,clusterAuthMode=permissive": 0,
            "usersSecret=c": 0,  # As in release 0.3.0.
        }.items():
            objects = render(f"--set=proxy.replicas=1,{options}")
            files = "".join(objects["ConfigMap", name]["data"]["castor.conf"] for name in ("mq-broker-a", "mq-proxy"))
            self.assertEqual(len(re.findall(r"auth\w+ationEnabled\W+true", files)), checks, options)

    def test_each_set_is_selected_on_its_own(self):
        run("helm", "lint", "--strict", CHART, "--set=image.repository=castor")
        objects = render("--set=broker.groups={a,b}")
        pods = {name: item["spec"]["template"] for (kind, name), item in objects.items() if kind == "StatefulSet"}
        self.assertCountEqual(pods, ["mq-a", "mq-b", "mq-controller", "mq-namesrv"])
        for name, pod in pods.items():
            (apart,) = pod["spec"]["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
            for selector in (
                apart["labelSelector"]["matchLabels"],
                objects["PodDisruptionBudget", name]["spec"]["selector"]["matchLabels"],
                objects["Service", name]["spec"]["selector"],
                objects["Service", f"{name}-pods"]["spec"]["selector"],
            ):
                selected = [n for n, other in pods.items() if selector.items() <= other["metadata"]["labels"].items()]
                self.assertEqual(selected, [name])

    def test_values(self):
        config = {"mappedFileSizeCommitLog": 1 << 30, "enableControllerMode": False, "brokerZone": "04\nx=y"}
        objects = render(
            f"--set-json=broker.config={json.dumps(config)}",
            "--set=antiAffinity=preferred,podMonitor.enabled=true,broker.nodeSelector.disk=ssd",
            "--set=broker.env[0].name=TZ,broker.volumes[0].name=tls,broker.volumeMounts[0].name=tls",
        )
        lines = objects["ConfigMap", "mq-broker-a"]["data"]["castor.conf"].splitlines()
        for line in ("mappedFileSizeCommitLog=1073741824", "enableControllerMode=false", r"brokerZone=04\nx=y"):
            self.assertIn(line, lines)
        pod = objects["StatefulSet", "mq-broker-a"]["spec"]["template"]["spec"]
        self.assertEqual(pod["nodeSelector"], {"disk": "ssd"})
        self.assertIn({"name": "tls"}, pod["volumes"])
        self.assertIn({"name": "TZ"}, pod["containers"][0]["env"])
        self.assertIn(("PodMonitor", "mq"), objects)
        for setting, error in {
            "broker.groups={Broker_A}": "does not match pattern",
            f"broker.groups={{{'a' * 50}}}": "52 characters",
            "image.repository=": "your build of the Dockerfile",
        }.items():
            self.assertRaisesRegex(AssertionError, error, render, f"--set={setting}")
