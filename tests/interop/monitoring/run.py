#!/usr/bin/env python3
"""The monitoring suite: probes, dashboards and alert rules under a real Prometheus. See ../run for the contract.

Each case builds on the previous ones, so --only stops after the last case that matches.
"""
import argparse
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import time
import urllib.parse

HERE = pathlib.Path(__file__).resolve().parent
sys.path[1:1] = [str(HERE.parent / "ha"), str(HERE.parent / "controller")]

from monitored import REPOSITORY, RULES, MonitoredGroup  # noqa: E402
from quorum import BROKER_NAME, CLUSTER_NAME, request  # noqa: E402

UPDATE_CONSUMER_OFFSET = 15
SENT = 200
DASHBOARDS = [json.loads(path.read_text()) for path in sorted((REPOSITORY / "conf" / "grafana").glob("*.json"))
              if path.stem not in ("proxy", "mirror")]  # Neither runs here. Their Go tests check the names.
PANELS = [panel for dashboard in DASHBOARDS for panel in dashboard["panels"]]
VARIABLES = {"cluster": CLUSTER_NAME, "broker": BROKER_NAME, "topic": "orders", "group": "(audit|billing)",
             "__rate_interval": "5m"}
# The disk and the speed of the test machine are not under the suite's control.
ALERTS = 'ALERTS{alertname!~"CastorDiskAlmostFull|CastorSlowSends|CastorDeadLetters"}'


def expand(expression):
    return re.sub(r"\$(\w+)", lambda match: VARIABLES[match[1]], expression)


def panel(title):
    return expand(next(p for p in PANELS if p["title"] == title)["targets"][0]["expr"])


def firing(name):
    return f'count(ALERTS{{alertname="{name}", alertstate="firing"}})'


def daemons_are_live_before_they_are_ready(g):
    g.start_prometheus()
    g.start("namesrv", "controller0", "broker0")
    for name in ("controller0", "broker0"):
        g.await_status(name, "/livez", 200)
        assert g.get(name, "/readyz")[0] == 503, f"{name} is ready without a quorum"
    g.heal()
    for name in g.ports:
        g.await_status(name, "/readyz", 200)
    for name in g.brokers:
        doctor = g.run_tool("doctor", "-b", g.address(name))
        assert doctor.returncode == 0, doctor.stdout


def figures_match_what_was_sent(g):
    master = g.master()
    for command in ("updateTopic -t orders -r 4 -w 4", "updateSubGroup -g audit"):
        done = g.run_tool("admin", *command.split(), "-n", g.address("namesrv"), "-b", g.address(master))
        assert done.returncode == 0, done.stdout
    for queue in range(4):  # The group audit stays at the start.
        header, _ = request(g.ports[master], UPDATE_CONSUMER_OFFSET,
                            consumerGroup="audit", topic="orders", queueId=queue, commitOffset=0)
        assert header.get("code") == 0, header
    g.start_clients()
    g.await_status("prometheus", "/-/ready", 200)
    g.send("bad", 1)
    g.expect(panel("Dead letters since the brokers started"), 1)
    g.send("good", SENT - 1)
    g.expect('sum(rocketmq_messages_in_total{topic="orders"})', SENT)
    g.expect('sum(rocketmq_messages_out_total{topic="orders"})', SENT)
    g.expect('sum(rocketmq_consumer_lag_messages{consumer_group="audit"})', SENT)
    for title, value in {"Total lag": SENT, "Lag": SENT, "Ready brokers": 3, "Consumers online": 1,
                         "Controller leaders": 1, "Replicas out of sync": 0, "Processes down": 0}.items():
        g.expect(panel(title), value)
    g.expect(firing("CastorDeadLetters"), 1)
    g.expect(ALERTS)


def every_query_has_data(g):
    assert len(DASHBOARDS) >= 3
    for target in (target for p in PANELS for target in p["targets"]):
        g.expect(f"group(({expand(target['expr'])}) >= 0)", 1)
    for variable in (v for d in DASHBOARDS for v in d["templating"]["list"] if v["type"] == "query"):
        selector, label = re.fullmatch(r"label_values\((.*), (\w+)\)", expand(variable["query"])).groups()
        _, text = g.get("prometheus", f"/api/v1/label/{label}/values?" + urllib.parse.urlencode({"match[]": selector}))
        assert any(re.fullmatch(VARIABLES[variable["name"]], value) for value in json.loads(text)["data"]), text
    for name in set(re.findall(r"rocketmq_(?!go_mirror_)\w+", RULES.read_text())):  # No mirror runs here.
        g.expect(f"group({name})", 1)


def exporter_names_are_served_once(g):
    g.expect('sum(rocketmq_producer_offset{topic="orders"})', SENT)
    g.expect('sum(rocketmq_consumer_offset{topic="orders", group="billing"})', SENT)
    g.expect('sum(rocketmq_group_diff{group="audit"})', SENT)
    g.expect('rocketmq_topic_dlq_offset{group="billing"}', 1)
    g.expect('rocketmq_producer_count{group="shop"}', 1)
    g.expect("count(rocketmq_broker_tps > 0)", 1)
    g.expect("count(rocketmq_broker_commitlog_diff)", 2)
    g.expect('count({__name__=~"rocketmq_client_.*", group="billing", topic="orders"})', 6)


def alerts_fire_when_the_master_dies(g):
    g.kill("clients")
    g.kill_master()
    g.expect(firing("CastorProcessDown"), 1)
    g.expect(firing("CastorReplicaOutOfSync"), 1)
    g.expect(panel("Ready brokers"), 2)
    g.expect(panel("Total lag"), SENT)
    g.expect('sum(rocketmq_producer_offset{topic="orders"})', SENT)
    g.expect(firing("CastorGroupRefusesSends"))


def alerts_end_when_the_replica_returns(g):
    g.heal()
    g.expect(ALERTS)


def doctor_and_alerts_notice_dead_controllers(g):
    master = g.master()
    leader = g.leader()
    first, second = [name for name in g.controllers if name != leader]
    g.kill(first)
    doctor = g.run_tool("doctor", "-b", g.address(master))
    assert doctor.returncode != 0 and f"controller {g.address(first)} does not answer" in doctor.stdout, doctor.stdout
    g.kill(leader)
    g.await_status(second, "/readyz", 503)
    assert "no leader" in g.run_tool("doctor", "-b", g.address(master)).stdout
    assert g.get(master, "/readyz")[0] == 200, "the master needs no controller to serve"
    g.kill(master)
    g.expect(firing("CastorControllersHaveNoLeader"), 1)
    g.expect(firing("CastorGroupRefusesSends"), 1)
    g.expect(firing("CastorProcessNotReady"), 1)


def embedded_controller_shares_the_port(g):
    g.stop()
    with open(g.directory / "namesrv" / "conf", "a") as conf:
        conf.write(f"enableControllerInNamesrv=true\ncontrollerStorePath={g.directory / 'embedded'}\n"
                   "controllerDLegerGroup=embedded\ncontrollerDLegerSelfId=n0\n"
                   f"controllerDLegerPeers=n0-{g.address('controller0')};n1-{g.address('controller1')}\n")
    g.start("namesrv")
    g.await_status("namesrv", "/readyz", 200)  # Routes are served without a quorum.
    _, text = g.get("namesrv", "/metrics")
    assert "rocketmq_namesrv_brokers 0" in text and "rocketmq_controller_term{" in text, text


def other_alerts_fire_on_recorded_series(g):
    series = {
        "CastorSingleCopy": {"rocketmq_go_single_copy": "1+0x20"},
        "CastorFrequentElections": {"rocketmq_controller_master_epoch": "1+1x20"},
        "CastorDiskAlmostFull": {"rocketmq_go_disk_used_ratio": "0.82+0x20"},
        "CastorRetentionHeld": {'rocketmq_go_retention_held_seconds{instance="b"}': "0+60x20",
                                'rocketmq_go_disk_used_ratio{instance="b"}': "0.86+0x20"},
        "CastorMessageGivenUp": {"rocketmq_go_log_records_lost_total": "0+0x10 1+0x10"},
        "CastorLogDamaged": {"rocketmq_go_log_damaged": "1+0x20"},
        "CastorColdStorageFailing": {"rocketmq_go_cold_store_failing": "1+0x20"},
        "CastorColdObjectLost": {'rocketmq_go_cold_store_bad_objects{fault="missing"}': "1+0x20"},
        "CastorColdObjectArchived": {'rocketmq_go_cold_store_bad_objects{fault="archived"}': "1+0x20"},
        "CastorColdStorageUnchecked": {"rocketmq_go_cold_store_unchecked_objects": "3+0x20"},
        "CastorColdStorageDamage": {"rocketmq_go_cold_store_reuploads_total": "0+1x20"},
        "CastorColdRetentionDiffers": {"rocketmq_go_cold_store_settings_conflict": "1+0x20"},
        "CastorColdStorageBehind": {"rocketmq_go_cold_store_backlog_bytes": "1+0x20"},
        "CastorSlowSends": {f'rocketmq_go_put_latency_seconds_bucket{{le="{le}"}}': "0+9x20" for le in (2, "+Inf")},
        "CastorConsumerLagging": {'rocketmq_consumer_lag_latency_milliseconds{is_system="false"}': "0+60000x20"},
        "CastorMirrorStalled": {"rocketmq_go_mirror_stalled_queues": "1+0x20"},
        "CastorMirrorLagging": {"rocketmq_go_mirror_lag_seconds": "0+60x20"},
        "CastorMirrorLostMessages": {"rocketmq_go_mirror_expired_messages_total": "_ 50+0x19"},
        "CastorMetricsIncomplete": {"rocketmq_go_metrics_dropped_series_total": "0+1x20"},
    }
    path = g.directory / "rules_test.yml"
    path.write_text(json.dumps({"rule_files": [str(RULES)], "tests": [{
        "interval": "1m", "input_series": [{"series": name, "values": values} for name, values in inputs.items()],
        "promql_expr_test": [
            {"expr": firing(alert), "eval_time": "0m", "exp_samples": []},
            {"expr": firing(alert), "eval_time": "20m", "exp_samples": [{"labels": "{}", "value": 1}]}],
    } for alert, inputs in series.items()]}))
    done = subprocess.run(["promtool", "test", "rules", path], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


CASES = [
    other_alerts_fire_on_recorded_series, daemons_are_live_before_they_are_ready, figures_match_what_was_sent,
    every_query_has_data, exporter_names_are_served_once, alerts_fire_when_the_master_dies,
    alerts_end_when_the_replica_returns, doctor_and_alerts_notice_dead_controllers, embedded_controller_shares_the_port,
]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default="", metavar="PATTERN")
    only = parser.parse_args().only
    count = max((i + 1 for i, case in enumerate(CASES) if only in case.__name__), default=0)
    group = MonitoredGroup(pathlib.Path(os.environ["CLUSTER_DIR"]) / "monitoring")
    group.directory.mkdir(parents=True)
    os.environ |= {"CASTOR_LOG_DIR": "off", "CASTOR_RUN_DIR": "off"}
    passed = failed = 0
    try:
        for case in CASES[:count] if os.environ["IMPL"] == "castor" else []:
            start = time.monotonic()
            case(group)
            print(f"ok {case.__name__} {(time.monotonic() - start) * 1000:.0f}", flush=True)
            passed += 1
    except (AssertionError, RuntimeError, OSError) as error:
        print(f"FAIL {CASES[passed].__name__}: {' | '.join(str(error).splitlines())}", flush=True)
        failed = 1
    finally:
        group.stop()
    print(f"{passed} passed, {failed} failed")
    return failed


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    sys.exit(main())
