"""The monitoring suite: probes, dashboards and alert rules under a real Prometheus. See ../run for the contract.

Each case builds on the previous ones, so --only stops after the last case that matches.
"""
import json
import os
import re
import urllib.parse

from tests.clients.interop.monitoring.monitored import RULES, Monitored
from tests.lib import CASTOR, REPOSITORY, clusters, frames
from tests.lib.checks import wait
from tests.lib.clusters import BROKER_NAME, CLUSTER_NAME
from tests.lib.processes import castor, castor_fails, execute, output
from tests.lib.servers import start_all
from tests.lib.suites import Suite, main

SENT = 200
DASHBOARDS = [json.loads(path.read_text()) for path in sorted((REPOSITORY / "conf" / "grafana").glob("*.json"))
              if path.stem not in ("proxy", "mirror")]  # Neither runs here. Their Go tests check the names.
PANELS = [panel for dashboard in DASHBOARDS for panel in dashboard["panels"]]
VARIABLES = {"cluster": CLUSTER_NAME, "broker": BROKER_NAME, "topic": "orders", "group": "(audit|billing)",
             "__rate_interval": "5m"}
# The disk and the speed of the test machine are not under the suite's control.
ALERTS = 'ALERTS{alertname!~"CastorDiskAlmostFull|CastorSlowSends|CastorDeadLetters"}'


def expand(expression: str) -> str:
    return re.sub(r"\$(\w+)", lambda match: VARIABLES[match[1]], expression)


def panel(title: str) -> str:
    return expand(next(p for p in PANELS if p["title"] == title)["targets"][0]["expr"])


def firing(name: str) -> str:
    return f'count(ALERTS{{alertname="{name}", alertstate="firing"}})'


def expect_in_status(g: Monitored, *names: str) -> None:
    """Waits until the alerts fire in Prometheus, and the status shows them too."""
    def shown() -> set[str]:
        done = execute(CASTOR, "admin", "status", "--json", "-n", g.group.namesrv.address)
        return {alert["name"] for alert in json.loads(done.stdout)["alerts"]}

    for name in names:
        g.expect(firing(name), 1)
    wait(lambda: f"{names} in the status, not {shown()}", lambda: shown() >= set(names), 45)


def daemons_are_live_before_they_are_ready(g: Monitored) -> None:
    g.start_prometheus()
    first = g.group.controllers[0], g.group.broker
    start_all(g.group.namesrv, *first)
    for server in first:
        g.await_status(server, "/livez", 200)
        assert g.get(server, "/readyz")[0] == 503, f"{server.name} is ready without a quorum"
    g.group.heal()
    for server in g.servers:
        g.await_status(server, "/readyz", 200)
    for server in g.group.brokers:
        castor("doctor", "-b", server.address)


def figures_match_what_was_sent(g: Monitored) -> None:
    master = g.group.master()
    for command in ("updateTopic -t orders -r 4 -w 4", "updateSubGroup -g audit",
                    "updateQuota -s Topic:orders --messagesIn 100"):
        castor("admin", *command.split(), "-n", g.group.namesrv.address, "-b", master.address)
    for queue in range(4):  # The group audit stays at the start.
        master.must(frames.COMMIT_OFFSET, consumerGroup="audit", topic="orders", queueId=queue, commitOffset=0)
    g.start_clients()
    g.await_status(g.prometheus, "/-/ready", 200)
    g.clients("bad", 1)
    g.expect(panel("Open dead letters, of all topics"), 1)
    g.clients("good", SENT - 1)
    g.expect('sum(rocketmq_messages_in_total{topic="orders"})', SENT)
    g.expect('sum(rocketmq_messages_out_total{topic="orders"})', SENT)
    g.expect('sum(rocketmq_consumer_lag_messages{consumer_group="audit"})', SENT)
    for title, value in {"Total lag": SENT, "Lag": SENT, "Ready brokers": 3, "Consumers online": 1,
                         "Controller leaders": 1, "Replicas out of sync": 0, "Processes down": 0}.items():
        g.expect(panel(title), value)
    g.expect('max(rocketmq_go_quota_limit{subject="Topic:orders", quota="messagesIn"})', 100)
    expect_in_status(g, "CastorDeadLetters")
    g.expect(ALERTS)


def every_query_has_data(g: Monitored) -> None:
    assert len(DASHBOARDS) >= 3
    for target in (target for p in PANELS for target in p["targets"]):
        query = expand(target["expr"]).split(" or on () ")[0]  # The rest is the zero for a cluster without such series.
        g.expect(f"group(({query}) >= 0)", 1)
    for variable in (v for d in DASHBOARDS for v in d["templating"]["list"] if v["type"] == "query"):
        ((selector, label),) = re.findall(r"^label_values\((.*), (\w+)\)$", expand(variable["query"]))
        _, text = g.get(g.prometheus, f"/api/v1/label/{label}/values?" + urllib.parse.urlencode({"match[]": selector}))
        assert any(re.fullmatch(VARIABLES[variable["name"]], value) for value in json.loads(text)["data"]), text
    g.group.namesrv.must(frames.PUT_KV, namespace="CASTOR_RETIRED_BROKERS", key="gone", value="elsewhere")
    castor("admin", "updateTopic", "-t", "state", "-a", "+cleanup.policy=COMPACTION",
           "-n", g.group.namesrv.address, "-b", g.group.master().address)
    castor("topic", "create", "invoices", "-keep-unread", "-n", g.group.namesrv.address)
    # There is no mirror, transaction, drain, castor server, certificate, groupAddress or other cluster here, and no
    # consumer has a fault or an exemption. No server has met a second history or a twin. No deletion waits.
    # There is no second site, and no disk is half full.
    absent = ("go_mirror_|go_discarded_|go_oldest_transaction_|go_drained_|go_part_up|go_certificate_|go_foreign_"
              "|go_has_group_address|go_stalled_transaction_|[a-z]+_(?:second_histories|twin_replicas)"
              "|go_consumer_(?:declined_alert|unread_messages)|go_deletion_pending_|go_site_behind_|go_consumer_failing_"
              "|go_consumer_(?:missed|subscriptions|unreadable|narrower|twins|ignores|filter_failures|exempt)"
              "|go_backlog_used_")
    for name in set(re.findall(rf"rocketmq_(?!{absent})\w+", RULES.read_text())):
        g.expect(f"group({name})", 1)


def exporter_names_are_served_once(g: Monitored) -> None:
    g.expect('sum(rocketmq_producer_offset{topic="orders"})', SENT)
    g.expect('sum(rocketmq_consumer_offset{topic="orders", group="billing"})', SENT)
    g.expect('sum(rocketmq_group_diff{group="audit"})', SENT)
    g.expect('rocketmq_topic_dlq_offset{group="billing"}', 1)
    g.expect('rocketmq_producer_count{group="shop"}', 1)
    g.expect("count(rocketmq_broker_tps > 0)", 1)
    g.expect("count(rocketmq_broker_commitlog_diff)", 2)
    g.expect('count({__name__=~"rocketmq_client_.*", group="billing", topic="orders"})', 6)


def alerts_fire_when_the_master_dies(g: Monitored) -> None:
    g.clients.end()
    g.group.kill_master()
    expect_in_status(g, "CastorProcessDown", "CastorReplicaOutOfSync")
    g.expect(panel("Ready brokers"), 2)
    g.expect(panel("Total lag"), SENT)
    g.expect('sum(rocketmq_producer_offset{topic="orders"})', SENT)
    g.expect(firing("CastorGroupRefusesSends"))


def alerts_end_when_the_replica_returns(g: Monitored) -> None:
    g.group.heal()
    g.expect(ALERTS)


def doctor_and_alerts_notice_dead_controllers(g: Monitored) -> None:
    master, leader = g.group.master(), wait("a leader", g.group.leader)
    first, second = [controller for controller in g.group.controllers if controller is not leader]
    first.end()
    findings = castor_fails("doctor", "-b", master.address)
    assert f"controller {first.address} does not answer" in findings, findings
    leader.end()
    g.await_status(second, "/readyz", 503)
    assert "no leader" in castor_fails("doctor", "-b", master.address)
    assert g.get(master, "/readyz")[0] == 200, "the master needs no controller to serve"
    master.end()
    expect_in_status(g, "CastorControllersHaveNoLeader", "CastorGroupRefusesSends", "CastorProcessNotReady")


def embedded_controller_shares_the_port(g: Monitored) -> None:
    for server in g.servers:
        server.end()
    namesrv = g.group.namesrv.start(
        enableControllerInNamesrv="true", controllerStorePath=g.group.directory / "embedded",
        kvConfigPath=g.group.directory / "embedded.json",  # With its old list of groups it would wait for them.
        controllerDLegerGroup="embedded", controllerDLegerSelfId="n0",
        controllerDLegerPeers=g.group.peers.rpartition(";")[0])
    g.await_status(namesrv, "/readyz", 200)  # Routes are served without a quorum.
    _, text = g.get(namesrv, "/metrics")
    assert "rocketmq_namesrv_brokers 0" in text and "rocketmq_controller_term{" in text, text


def other_alerts_fire_on_recorded_series(g: Monitored) -> None:
    series = {
        "CastorSingleCopy": {"rocketmq_go_single_copy": "1+0x20"},
        "CastorCertificateExpiring": {"rocketmq_go_certificate_expiry_timestamp_seconds": f"{30 * 86400 + 60}+0x20",
                                      'rocketmq_go_certificate_expiry_timestamp_seconds{job="brief"}': "8000+0x20",
                                      'rocketmq_go_certificate_overdue_timestamp_seconds{job="brief"}': "6000+0x20"},
        "CastorCertificateInvalid": {"rocketmq_go_certificate_expiry_timestamp_seconds": "600+0x20"},
        "CastorFloatingIPMisplaced": {'rocketmq_go_has_group_address{floating="true", instance="a"}': "1+0x20",
                                      'rocketmq_go_has_group_address{floating="true", instance="b"}': "1+0x20"},
        "CastorReplicaSlow": {'rocketmq_go_replica_slow{replica="2"}': "1+0x20"},
        "CastorSiteBehind": {'rocketmq_go_site_behind_seconds{site="west"}': "0+60x20"},
        "CastorFrequentElections": {"rocketmq_controller_master_epoch": "1+1x20"},
        "CastorUncleanElection": {"rocketmq_go_unclean_log": "0+0x10 1+0x10"},
        "CastorDiskAlmostFull": {"rocketmq_go_disk_used_ratio": "0.82+0x20"},
        "CastorReplicaLacksSegments": {"rocketmq_go_log_lacking_segments": "3+0x20"},
        "CastorRetentionHeld": {'rocketmq_go_retention_held_seconds{instance="b"}': "0+60x20",
                                'rocketmq_go_disk_used_ratio{instance="b"}': "0.86+0x20"},
        "CastorMessageGivenUp": {"rocketmq_go_given_up_messages": "0+0x10 1+0x10"},
        "CastorMessagesMissed": {'rocketmq_go_consumer_missed_messages{reason="retention"}': "_ 3+0x19"},
        "CastorMessagesExpiring": {"rocketmq_go_consumer_retention_used_ratio": "0.75+0.01x20"},
        "CastorQueuesUnreadable": {"rocketmq_go_consumer_unreadable_messages": "_ 3+0x19"},
        "CastorSubscriptionsDiffer": {"rocketmq_go_consumer_narrower_members": "2+0x20"},
        "CastorClientIDShared": {"rocketmq_go_consumer_twins": "1+0x20"},
        "CastorQueuesUnread": {"rocketmq_go_consumer_unread_messages": "_ 3+0x19"},
        "CastorOrderIgnored": {"rocketmq_go_consumer_ignores_order": "_ 1+0x19"},
        "CastorClockSkew": {"rocketmq_go_clock_skew_seconds": "0 60+0x19"},
        "CastorStoreUnusable": {"rocketmq_go_store_unusable": "1+0x20"},
        "CastorReplicasDiffer": {"rocketmq_go_store_differing_parts": "1+0x20"},
        "CastorLogDamaged": {"rocketmq_go_log_damaged": "1+0x20"},
        "CastorColdStorageFailing": {"rocketmq_go_cold_store_failing": "1+0x20"},
        "CastorColdObjectLost": {'rocketmq_go_cold_store_bad_objects{fault="missing"}': "1+0x20"},
        "CastorColdObjectArchived": {'rocketmq_go_cold_store_bad_objects{fault="archived"}': "1+0x20"},
        "CastorColdStorageUnchecked": {"rocketmq_go_cold_store_unchecked_objects": "3+0x20"},
        "CastorColdStorageDamage": {"rocketmq_go_cold_store_reuploads_total": "0+1x20"},
        "CastorDefinitionsUnchecked": {"rocketmq_go_definitions_unchecked": "1+0x20"},
        "CastorDefinitionConflict": {"rocketmq_go_definition_conflicts": "1+0x20"},
        "CastorSecondHistory": {'rocketmq_namesrv_second_histories{other="a/7"}': "_ 1+0x19"},
        "CastorTwinReplica": {'rocketmq_controller_twin_replicas{other="a/2"}': "_ 1+0x19"},
        "CastorSavedMessages": {"rocketmq_go_saved_messages": "_ 2+0x19"},
        "CastorForeignBrokerGroup": {'rocketmq_go_foreign_broker_groups{other_group="test"}': "_ 1+0x19"},
        "CastorColdRetentionDiffers": {"rocketmq_go_cold_store_settings_conflict": "1+0x20"},
        "CastorColdStorageBehind": {"rocketmq_go_cold_store_backlog_bytes": "1+0x20"},
        "CastorSlowSends": {f'rocketmq_go_put_latency_seconds_bucket{{le="{le}"}}': "0+9x20" for le in (2, "+Inf")},
        "CastorConsumerLagging": {'rocketmq_go_consumer_overdue_seconds{offline="true"}': "0+60x20"},
        "CastorConsumerFailing": {"rocketmq_go_consumer_failing_messages": "_ 12+1x19"},
        "CastorFilterFails": {"rocketmq_go_consumer_filter_failures_total": "_ 1+1x19"},
        "CastorBacklogFillsDisk": {"rocketmq_go_backlog_used_ratio": "0.8+0x20"},
        "CastorKeptShareFilling": {"rocketmq_go_kept_used_ratio": "0.6+0x20"},
        "CastorDeletionPending": {"rocketmq_go_deletion_pending_messages": "0+0x10 3+0x10"},
        "CastorCompactedTopicFull": {'rocketmq_go_compacted_used_ratio{topic="state"}': "0.9+0x20"},
        "CastorTransactionUndecided": {'rocketmq_go_stalled_transaction_seconds{topic="orders"}': "0+60x20"},
        "CastorTransactionsDiscarded": {'rocketmq_go_discarded_transactions{topic="orders"}': "0+0x10 2+0x10"},
        "CastorMirrorStalled": {"rocketmq_go_mirror_stalled_queues": "1+0x20"},
        "CastorMirrorLagging": {"rocketmq_go_mirror_lag_seconds": "0+60x20"},
        "CastorMirrorLostMessages": {"rocketmq_go_mirror_expired_messages_total": "_ 50+0x19"},
        "CastorMetricsIncomplete": {"rocketmq_go_metrics_dropped_series_total": "0+1x20"},
    }
    path = g.group.directory / "rules_test.yml"
    path.write_text(json.dumps({"rule_files": [str(RULES)], "tests": [{
        "interval": "1m", "input_series": [{"series": name, "values": values} for name, values in inputs.items()],
        "promql_expr_test": [
            {"expr": firing(alert), "eval_time": "0m", "exp_samples": []},
            {"expr": firing(alert), "eval_time": "20m", "exp_samples": [{"labels": "{}", "value": 1}]}],
    } for alert, inputs in series.items()]}))
    output("promtool", "test", "rules", path)


def two_quorums_that_lead_one_group_raise_an_alert(g: Monitored) -> None:
    roles = {"changes": ("3+0x39 2+0x40", "2+0x38 3+0x41"), "split": ("3+0x80", "2+0x39 3+0x40"),
             "strangers": ("3+0x80", "3+0x80")}
    inputs = {f'rocketmq_controller_{metric}{{job="{job}", instance="{i}"{labels}}}': values
              for job, pair in roles.items() for i, role in enumerate(pair)
              for metric, labels, values in (("role", "", role), (
                  "master_epoch", ', broker_set="a"', f"{1 + (i << 24) * (job != 'strangers')}+0x80"))}
    expression = 'count by (job, other) (ALERTS{alertname="CastorSecondHistory"})'
    path = g.group.directory / "quorums_test.yml"
    path.write_text(json.dumps({"rule_files": [str(RULES)], "evaluation_interval": "15s", "tests": [{
        "interval": "15s", "input_series": [{"series": name, "values": values} for name, values in inputs.items()],
        "promql_expr_test": [
            {"expr": expression, "eval_time": "585s", "exp_samples": []},
            {"expr": expression, "eval_time": "12m",
             "exp_samples": [{"labels": '{job="split", other="a"}', "value": 2}]}],
    }]}))
    output("promtool", "test", "rules", path)


def an_exempt_group_raises_no_alert(g: Monitored) -> None:
    inputs = {'rocketmq_go_consumer_exempt{cluster="c", consumer_group="exempt", reason="attribute"}': "1+0x20",
              'rocketmq_go_consumer_overdue_seconds{consumer_group="dead", topic="t", offline="true"}': "660+0x20"}
    declined = 'rocketmq_go_consumer_declined_alert{cluster="c", consumer_group="picky", alert="CastorMessagesMissed"}'
    inputs[declined] = "1+0x20"
    for name in ("exempt", "other", "picky"):
        for metric in ("missed_messages", "retention_used_ratio", "unreadable_messages", "filter_failures_total"):
            inputs[f'rocketmq_go_consumer_{metric}{{cluster="c", consumer_group="{name}"}}'] = "1+1x20"
    remedy = re.findall(r'(?s)alert: CastorConsumerLagging.*?description: "(.*?)"', RULES.read_text())[0]
    path = g.group.directory / "exempt_test.yml"
    path.write_text(json.dumps({"rule_files": [str(RULES)], "tests": [{
        "interval": "1m", "input_series": [{"series": name, "values": values} for name, values in inputs.items()],
        "promql_expr_test": [{"expr": "count by (consumer_group) (ALERTS)", "eval_time": "20m", "exp_samples": [
            {"labels": '{consumer_group="picky"}', "value": 3},
            {"labels": '{consumer_group="other"}', "value": 4}, {"labels": '{consumer_group="dead"}', "value": 1}]}],
        "alert_rule_test": [{"alertname": "CastorConsumerLagging", "eval_time": "20m", "exp_alerts": [{
            "exp_labels": {"severity": "warning", "consumer_group": "dead", "topic": "t"},
            "exp_annotations": {"summary": "dead is 11m 0s behind in t. It is offline.", "description": remedy}}]}],
    }]}))
    output("promtool", "test", "rules", path)


def what_needs_no_person_raises_no_alert(g: Monitored) -> None:
    inputs = {'rocketmq_controller_role{job="castor", instance="c:1"}': "3+0x20"}
    for name, reason, open_letters in (("served", "reset", "0+0x18 1 0"), ("stuck", "retention", "1+0x20")):
        group = f'cluster="c", consumer_group="{name}"'
        inputs[f'rocketmq_go_consumer_missed_messages{{{group}, reason="{reason}"}}'] = "1+0x20"
        inputs[f"rocketmq_go_open_dead_letters{{{group}}}"] = open_letters
    inputs['rocketmq_send_to_dlq_messages_total{cluster="c", consumer_group="served"}'] = "1+1x20"
    for name, in_sync, gaining in (("gains", 2, 1), ("stuck", 2, 0), ("one-of-two", 1, 1)):
        labels = f'{{job="castor", instance="c:1", cluster="c", broker_set="{name}"}}'
        inputs["rocketmq_controller_replicas" + labels] = "3+0x20"
        inputs["rocketmq_controller_sync_state_set_size" + labels] = f"{in_sync}+0x20"
        for instance, n in (("master", gaining), ("follower", 0)):
            broker = f'cluster="c", node_id="{name}", instance="{instance}"'
            inputs[f"rocketmq_go_gaining_replicas{{{broker}}}"] = f"{n}+0x20"
    alerts = [f'{{alertname="Castor{name}", consumer_group="stuck"}}' for name in ("MessagesMissed", "DeadLetters")]
    alerts += [f'{{alertname="CastorReplicaOutOfSync", broker_set="{name}"}}' for name in ("stuck", "one-of-two")]
    query = 'count by (alertname, consumer_group, broker_set) (ALERTS{alertstate="firing"})'
    path = g.group.directory / "spared_test.yml"
    path.write_text(json.dumps({"rule_files": [str(RULES)], "tests": [{
        "interval": "1m", "input_series": [{"series": name, "values": values} for name, values in inputs.items()],
        "promql_expr_test": [{"expr": query, "eval_time": "19m",
                              "exp_samples": [{"labels": labels, "value": 1} for labels in alerts]}],
    }]}))
    output("promtool", "test", "rules", path)


def only_a_misplaced_floating_ip_raises_its_alert(g: Monitored) -> None:
    has, lacks = "1+0x20", "0+0x20"
    groups = {"one": [has, lacks, lacks], "two": [has, has], "none": [lacks] * 3, "silent": [lacks] * 2,
              "balanced": [lacks] * 3, "moving": ["1+0x18 0 0", "0+0x19 1", lacks]}
    inputs = {}
    for name, replicas in groups.items():
        inputs[f'rocketmq_controller_replicas{{cluster="c", broker_set="{name}"}}'] = "3+0x20"
        for i, values in enumerate(replicas):
            labels = f'cluster="c", node_id="{name}", instance="{i}", floating="{str(name != "balanced").lower()}"'
            inputs[f"rocketmq_go_has_group_address{{{labels}}}"] = values
    query = 'count by (node_id) (ALERTS{alertname="CastorFloatingIPMisplaced", alertstate="firing"})'
    expected = [{"labels": f'{{node_id="{name}"}}', "value": 1} for name in ("two", "none")]
    path = g.group.directory / "floating_test.yml"
    path.write_text(json.dumps({"rule_files": [str(RULES)], "tests": [{
        "interval": "1m", "input_series": [{"series": name, "values": values} for name, values in inputs.items()],
        "promql_expr_test": [{"expr": query, "eval_time": at, "exp_samples": expected} for at in ("19m", "20m")],
    }]}))
    output("promtool", "test", "rules", path)


def a_retired_group_raises_no_alert(g: Monitored) -> None:
    inputs = {'rocketmq_namesrv_retired_group{cluster="c", node_id="retired"}': "_x5 1+0x15"}
    for name in ("retired", "lost"):
        target = f'job="castor-broker", instance="{name}"'
        inputs[f"up{{{target}}}"] = "1+0x4 0+0x15"
        for metric in ("rocketmq_go_acknowledging", "rocketmq_go_retirement_stage"):
            inputs[f'{metric}{{{target}, cluster="c", node_id="{name}"}}'] = "1+0x4 stale"
    path = g.group.directory / "retired_test.yml"
    path.write_text(json.dumps({"rule_files": [str(RULES)], "tests": [{
        "interval": "1m", "input_series": [{"series": name, "values": values} for name, values in inputs.items()],
        "promql_expr_test": [{"expr": "count by (alertname, instance, node_id) (ALERTS)", "eval_time": "20m",
                              "exp_samples": [
                                  {"labels": '{alertname="CastorProcessDown", instance="lost"}', "value": 1},
                                  {"labels": '{alertname="CastorGroupRefusesSends", node_id="lost"}', "value": 1}]}],
    }]}))
    output("promtool", "test", "rules", path)


def a_drained_host_raises_no_alert(g: Monitored) -> None:
    inputs = {'rocketmq_controller_role{job="castor", instance="c:1"}': 3}
    for host, name in (("10.0.0.1", "10.0.0.1"), ("[fd00::1]", "fd00::1"), ("10.0.0.11", "")):
        inputs[f'up{{job="castor", instance="{host}:1"}}'] = 0
        inputs[f'up{{job="castor", instance="{host}:2"}}'] = 1
        inputs[f'rocketmq_go_part_up{{job="castor", instance="{host}:2", part="proxy"}}'] = 0
        inputs[f'rocketmq_go_ready{{job="castor", instance="{host}:2", part="broker"}}'] = 0
        if name:
            inputs[f'rocketmq_go_drained_host{{cluster="c", node_id="other", host="{name}"}}'] = 1
    for name, in_sync in (("stopped", 2), ("two", 1), ("running", 2), ("undrained", 2)):
        labels = f'{{job="castor", instance="c:1", cluster="c", broker_set="{name}"}}'
        inputs["rocketmq_controller_replicas" + labels] = 3
        inputs["rocketmq_controller_sync_state_set_size" + labels] = in_sync
        if name != "undrained":
            inputs[f'rocketmq_go_drained_host{{cluster="c", node_id="{name}", host="10.0.0.1"}}'] = 1
    inputs['rocketmq_go_drained_in_sync{cluster="c", node_id="running"}'] = 1
    firing = [f'{{alertname="CastorProcess{alert}", instance="10.0.0.11:{port}"}}'
              for alert, port in (("Down", 1), ("Down", 2), ("NotReady", 2))]
    firing += [f'{{alertname="CastorReplicaOutOfSync", broker_set="{n}"}}' for n in ("two", "running", "undrained")]
    path = g.group.directory / "drained_test.yml"
    path.write_text(json.dumps({"rule_files": [str(RULES)], "tests": [{
        "interval": "1m", "input_series": [{"series": name, "values": f"{n}+0x20"} for name, n in inputs.items()],
        "promql_expr_test": [{"expr": "count by (alertname, instance, broker_set) (ALERTS)", "eval_time": "20m",
                              "exp_samples": [{"labels": labels, "value": 1} for labels in firing]}],
    }]}))
    output("promtool", "test", "rules", path)


CASES = [
    other_alerts_fire_on_recorded_series, a_retired_group_raises_no_alert, a_drained_host_raises_no_alert,
    only_a_misplaced_floating_ip_raises_its_alert, two_quorums_that_lead_one_group_raise_an_alert,
    an_exempt_group_raises_no_alert, what_needs_no_person_raises_no_alert, daemons_are_live_before_they_are_ready,
    figures_match_what_was_sent, every_query_has_data, exporter_names_are_served_once, alerts_fire_when_the_master_dies,
    alerts_end_when_the_replica_returns, doctor_and_alerts_notice_dead_controllers, embedded_controller_shares_the_port,
]


def run(suite: Suite) -> None:
    count = max((i + 1 for i, case in enumerate(CASES) if suite.castor and suite.only in case.__name__), default=0)
    os.environ.update(CASTOR_LOG_DIR="off", CASTOR_RUN_DIR="off")
    keys = {"metricsExporterCompat": "true", "portKeeperMillis": 0, "watchdogTimeoutMillis": 0}
    with clusters.group(suite.directory, keys=keys) as group:
        suite.story(CASES[:count], Monitored(group))


if __name__ == "__main__":
    main(run)
