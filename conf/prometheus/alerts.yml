# Alert rules for Castor. The names of the scrape jobs must start with "castor".
# castor status shows the same conditions, and docs/operate/monitoring.md says what to do.
groups:
  - name: castor-availability
    rules:
      # The brokers of a retired group are excused for a day, in which their targets must be removed.
      # A drained host is excused if the addresses of its targets have its brokerIP1.
      - alert: CastorProcessDown
        expr: >-
          (up{job=~"castor.*"} == 0 or rocketmq_go_part_up == 0)
          unless on (job, instance) (
          label_replace(up, "host", "$1", "instance", `\[?(.*?)\]?:\d+`) and on (host) rocketmq_go_drained_host)
          unless on (job, instance) (
          last_over_time(rocketmq_go_retirement_stage[1d]) and on (cluster, node_id) rocketmq_namesrv_retired_group)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} of {{ or $labels.part $labels.job }} does not answer."

      - alert: CastorProcessNotReady
        expr: >-
          rocketmq_go_ready == 0
          unless on (job, instance) (
          label_replace(up, "host", "$1", "instance", `\[?(.*?)\]?:\d+`) and on (host) rocketmq_go_drained_host)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready. Its /readyz gives the reason."

      - alert: CastorCertificateExpiring
        expr: rocketmq_go_certificate_expiry_timestamp_seconds - time() > 0 < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}."

      - alert: CastorCertificateInvalid
        expr: rocketmq_go_certificate_expiry_timestamp_seconds <= time()
        labels: {severity: critical}
        annotations:
          summary: "The certificate of {{ $labels.instance }} has ended. Clients that check it cannot connect."

      # This rule and the next also fire when all processes are gone, for up to a day.
      - alert: CastorGroupRefusesSends
        expr: >-
          group by (cluster, node_id) (last_over_time(rocketmq_go_acknowledging[1d]))
          unless on (cluster, node_id) rocketmq_go_acknowledging == 1
          unless on (cluster, node_id) rocketmq_namesrv_retired_group
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node_id }} has no master, or fewer than minInSyncReplicas in sync. Run castor status."

      - alert: CastorControllersHaveNoLeader
        expr: >-
          group by (job, namespace, group) (last_over_time(rocketmq_controller_role[1d]))
          unless on (job, namespace, group) rocketmq_controller_role == 3
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The controllers of {{ $labels.group }} have no leader. A failed master will not be replaced."

      # A group may lack one replica while that of its drained host is not in sync.
      - alert: CastorReplicaOutOfSync
        expr: >-
          max by (cluster, broker_set) (
          rocketmq_controller_replicas - rocketmq_controller_sync_state_set_size
          and on (job, instance) rocketmq_controller_role == 3)
          > on (cluster, broker_set) (
          group by (cluster, broker_set) (label_replace(
          rocketmq_go_drained_host unless on (cluster, node_id) rocketmq_go_drained_in_sync == 1,
          "broker_set", "$1", "node_id", "(.*)"))
          or 0 * group by (cluster, broker_set) (rocketmq_controller_replicas))
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.broker_set }} has {{ $value }} replicas out of sync."
          description: "Start them, or remove those that are gone for good with mqadmin cleanBrokerMetadata."

      - alert: CastorSingleCopy
        expr: rocketmq_go_single_copy == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node_id }} acknowledges messages that only its master has."

      - alert: CastorReplicaSlow
        expr: rocketmq_go_replica_slow == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Replica {{ $labels.replica }} of {{ $labels.node_id }} is much slower than the others."
          description: "Check its disk, its processors and its link to the master."

      - alert: CastorFrequentElections
        expr: max by (cluster, broker_set) (changes(rocketmq_controller_master_epoch[15m])) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.broker_set }} has had {{ $value }} elections in 15 minutes."

      - alert: CastorUncleanElection
        expr: max by (cluster, broker_set) (rocketmq_controller_unclean_elections) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.broker_set }} may have lost acknowledged messages in an election of the last hour."

  - name: castor-storage
    rules:
      - alert: CastorDiskAlmostFull
        expr: rocketmq_go_disk_used_ratio > 0.8 or rocketmq_controller_disk_used_ratio > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.path }} on {{ $labels.instance }} is {{ $value | humanizePercentage }} full."
          description: "Above diskSpaceCleanForciblyRatio, a broker deletes messages before they expire."

      - alert: CastorReplicaLacksSegments
        expr: rocketmq_go_log_lacking_segments > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lacks {{ $value }} segments that have not expired."

      - alert: CastorRetentionHeld
        expr: rocketmq_go_retention_held_seconds > 300 and on (instance) rocketmq_go_disk_used_ratio > 0.8
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} keep {{ $labels.instance }} from freeing its disk."

      - alert: CastorMessageGivenUp
        expr: rocketmq_go_given_up_messages > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has given up a message whose record is damaged. Its log names the offset."

      - alert: CastorStoreUnusable
        expr: rocketmq_go_store_unusable == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a file that its log cannot rebuild."

      - alert: CastorReplicasDiffer
        expr: rocketmq_go_store_differing_parts > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} and another replica have derived different content from one log."

      - alert: CastorLogDamaged
        expr: rocketmq_go_log_damaged == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The commit log of {{ $labels.instance }} is damaged. Check its disk."

      - alert: CastorColdStorageFailing
        expr: rocketmq_go_cold_store_failing == 1 or increase(rocketmq_go_cold_store_read_failures_total[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use cold storage. Its log names the cause."

      - alert: CastorColdObjectLost
        expr: rocketmq_go_cold_store_bad_objects{fault!="archived"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} finds {{ $value }} objects in cold storage {{ $labels.fault }}."
          description: "castor status names them. Put them back, or give them up with giveUpColdObject."

      - alert: CastorColdObjectArchived
        expr: rocketmq_go_cold_store_bad_objects{fault="archived"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot read {{ $value }} objects, which are in an archive class."

      - alert: CastorColdStorageUnchecked
        expr: rocketmq_go_cold_store_unchecked_objects > 0 and delta(rocketmq_go_cold_store_unchecked_objects[5m]) >= 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not know whether {{ $value }} objects in cold storage exist."

      - alert: CastorColdStorageDamage
        expr: >-
          increase(rocketmq_go_cold_store_reuploads_total[1h]) > 0
          or delta(rocketmq_go_cold_store_given_up_bytes[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has replaced a bad object, or damaged records were given up. See its log."

      - alert: CastorDefinitionsUnchecked
        expr: rocketmq_go_definitions_unchecked == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} may have missed changes of users and topics. See castor status."

      - alert: CastorDefinitionConflict
        expr: rocketmq_go_definition_conflicts > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not applied {{ $value }} definitions. See castor status."

      - alert: CastorColdRetentionDiffers
        expr: rocketmq_go_cold_store_settings_conflict == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The retention of cold storage on {{ $labels.instance }} is not its broker group's."
          description: "See castor status."

      - alert: CastorColdStorageBehind
        expr: rocketmq_go_cold_store_backlog_bytes > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Segments of {{ $labels.instance }} wait for their upload and cannot be deleted."

      - alert: CastorSlowSends
        expr: >-
          histogram_quantile(0.99,
          sum by (cluster, node_id, le) (rate(rocketmq_go_put_latency_seconds_bucket[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "1% of the sends to {{ $labels.node_id }} take over {{ $value | humanizeDuration }}."

  - name: castor-consumers
    rules:
      - alert: CastorConsumerLagging
        expr: >-
          max by (cluster, consumer_group, topic)
          (rocketmq_consumer_lag_latency_milliseconds{is_system="false"}) / 1000 > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.consumer_group }} is {{ $value | humanizeDuration }} behind in {{ $labels.topic }}."

      - alert: CastorMessagesMissed
        expr: sum by (cluster, consumer_group, topic, reason) (rocketmq_go_consumer_missed_messages) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.consumer_group }} has missed messages of {{ $labels.topic }}. Run mqadmin missedMessages."

      - alert: CastorMessagesExpiring
        expr: max by (cluster, consumer_group, topic) (rocketmq_go_consumer_retention_used_ratio) > 0.75
        labels: {severity: warning}
        annotations:
          summary: "Messages of {{ $labels.topic }} that {{ $labels.consumer_group }} has not read will expire soon."

      - alert: CastorQueuesUnreadable
        expr: sum by (cluster, consumer_group, topic) (rocketmq_go_consumer_unreadable_messages) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.consumer_group }} has unread messages beyond the read queues of {{ $labels.topic }}."

      - alert: CastorSubscriptionsDiffer
        expr: max by (cluster, consumer_group) (rocketmq_go_consumer_subscriptions) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The members of {{ $labels.consumer_group }} have different subscriptions."

      - alert: CastorClientIDShared
        expr: rocketmq_go_consumer_twins > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Consumers of {{ $labels.consumer_group }} at {{ $labels.addresses }} share a client id."

      - alert: CastorOrderIgnored
        expr: max by (cluster, consumer_group, topic) (rocketmq_go_consumer_ignores_order) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.consumer_group }} reads the FIFO topic {{ $labels.topic }} without order."

      # A series begins with the first dead letter, which increase() alone would miss.
      - alert: CastorDeadLetters
        expr: >-
          sum by (cluster, consumer_group, topic) (
          increase(rocketmq_send_to_dlq_messages_total[10m]) > 0
          or (rocketmq_send_to_dlq_messages_total
          unless last_over_time(rocketmq_send_to_dlq_messages_total[1h] offset 10m)))
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.consumer_group }} has new dead letters from {{ $labels.topic }}."

      - alert: CastorCompactedTopicFull
        expr: max by (topic) (rocketmq_go_compacted_used_ratio) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The compacted topic {{ $labels.topic }} is near its size limit, at which it refuses new keys."

      - alert: CastorTransactionUndecided
        expr: max by (cluster, topic) (rocketmq_go_oldest_transaction_seconds) > 120
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.topic }} has a transaction that is undecided after {{ $value | humanizeDuration }}."
          description: "No producer is connected to answer its checks, or the answer is that the outcome is unknown."

      - alert: CastorTransactionsDiscarded
        expr: sum by (cluster, topic) (rocketmq_go_discarded_transactions) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.topic }} has {{ $value }} transactions that were discarded after their last check."
          description: "No consumer gets them. They can be resumed until the log's retention deletes them."

      - alert: CastorMetricsIncomplete
        expr: increase(rocketmq_go_metrics_dropped_series_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has too many topics or consumer groups to report on all of them."

  - name: castor-mirror
    rules:
      - alert: CastorMirrorStalled
        expr: rocketmq_go_mirror_stalled_queues > 0 or rocketmq_go_mirror_missing_topics > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.instance }} cannot copy some queues. Run castor mirror status."

      - alert: CastorMirrorLagging
        expr: rocketmq_go_mirror_lag_seconds > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mirror of {{ $labels.topic }} is {{ $value | humanizeDuration }} behind."

      # The second part is for a server that has missed the 0 with which the series begins.
      - alert: CastorMirrorLostMessages
        expr: >-
          increase(rocketmq_go_mirror_expired_messages_total[1h]) > 0
          or (rocketmq_go_mirror_expired_messages_total > 0
          unless last_over_time(rocketmq_go_mirror_expired_messages_total[10m] offset 1h))
        labels: {severity: critical}
        annotations:
          summary: "Messages of {{ $labels.topic }} expired before they were copied. Run castor mirror status."
