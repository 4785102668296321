"""The facts that need no cluster: keys, files, chart values, the reference of metrics, and the rules of alerts."""

import json
import re
from pathlib import Path

import yaml

from tests.cluster.contract.facts import Facts, fields
from tests.lib.checks import check
from tests.lib.processes import execute

SERVERS = ("namesrv", "broker", "controller", "proxy", "container")
RULES, CHART = "conf/prometheus/alerts.yml", "deploy/helm/castor"
# These metrics silence alerts.
SILENCERS = re.compile("certificate_overdue|exempt|drained|retired|gaining")
# All series take each of these courses in turn, which makes most rules fire.
COURSES = ("0+0x20", "1+0x20", "3+0x20", "9999+0x20", "0+10000000000x20")
LABEL_VALUES = {"job": "castor", "is_system": "false", "floating": "true"}


def alert_rules(tree: Path) -> list[dict]:
    groups = yaml.safe_load((tree / RULES).read_text())["groups"]
    return [rule for group in groups for rule in group["rules"]]


def documented_metrics(tree: Path) -> dict[str, tuple[str, list[str]]]:
    """Returns the type and the labels of each metric in the reference, which is generated from the code."""
    page = tree / "docs/reference/metrics.md"
    metrics = {}
    for name, more, kind, labels in re.findall(r"(?m)^\| `(rocketmq\w+)`(.*?)\| (\w+) \|(.*?)\|", page.read_text()):
        for unit in ["", *re.findall(r"`…(\w+)`", more)]:
            metrics[name + unit] = kind, re.findall(r"`(\w+)`", labels)
    return metrics


def fired_alerts(tree: Path, work: Path) -> Facts:
    """Returns the labels with which the rules fire in Prometheus."""
    rules, series = (tree / RULES).read_text(), ['up{job="castor", instance="x"}']
    for name, (_, labels) in documented_metrics(tree).items():
        if name in rules and not SILENCERS.search(name):
            names = sorted({"job", "instance", "cluster", "node_id", *labels})
            series.append(name + "{" + ",".join(f'{n}="{LABEL_VALUES.get(n, "x")}"' for n in names) + "}")
    (work / "rules.json").write_text(json.dumps({"rule_files": [str(tree / RULES)], "tests": [{
        "interval": "1m", "input_series": [{"series": name, "values": course} for name in series],
        "promql_expr_test": [{"expr": "ALERTS", "eval_time": "3m", "exp_samples": []}],
    } for course in COURSES]}))
    done = execute("promtool", "test", "rules", work / "rules.json")  # It prints the samples that it did not expect.
    found = re.findall(r'alertname="(\w+)"(.*?)\}', done.stdout + done.stderr)
    check(found, f"no alert fired: {done.stdout}{done.stderr}")
    return {(f"alert {alert}", label) for alert, labels in found for label in re.findall(r'(\w+)="', labels)}


def offered(binary: Path, tree: Path, work: Path) -> Facts:
    """Returns what a build has."""
    facts = fired_alerts(tree, work)
    facts |= {(f"alert {r['alert']}", f"{k}={v}") for r in alert_rules(tree) for k, v in r["labels"].items()}
    for name, (kind, labels) in documented_metrics(tree).items():
        facts |= {(f"metric {name}", fact) for fact in ["type " + kind, *labels]}
    for server in SERVERS:
        printed = execute(binary, server, "-p", "-n", "127.0.0.1:1", env={"HOME": str(work)}, cwd=work).stdout
        facts |= {(f"keys of {server}", key) for key in re.findall(r"(?m)^([\w.]+)=", printed)}
    values = yaml.safe_load((tree / CHART / "values.yaml").read_text())
    return facts | {("chart values", field) for field in fields(values)}


def accepted(binary: Path, tree: Path, release: Path, work: Path) -> Facts:
    """Returns the files of a release that a build accepts."""
    facts: Facts = set()
    commands: dict[Path, list[object]] = {}
    for path in [*release.glob("conf/*"), *release.glob("conf/ha/*"), *release.glob("deploy/debian/*")]:
        if named := re.fullmatch(r"(?:rmq-)?(namesrv|broker|controller|proxy)(-\d)?\.(conf|json)", path.name):
            commands[path] = [binary, named[1], "-p", "-n", "127.0.0.1:1", "-pc" if named[3] == "json" else "-c"]
        elif path.name == "castor.conf":
            commands[path] = [binary, "server", "-check", "-c"]
    for path in [*release.glob("deploy/helm/*.yaml"), *release.glob(CHART + "/values.yaml")]:
        commands[path] = ["helm", "template", "mq", tree / CHART, "--set=image.repository=castor", "-f"]
    for path, command in commands.items():
        done = execute(*command, path, env={"HOME": str(work)}, cwd=work)
        check(done.returncode == 0 or tree != release, f"a release refuses its own {path}: {done.stderr}")
        if done.returncode == 0:
            facts.add(("accepted files", str(path.relative_to(release))))
    return facts
