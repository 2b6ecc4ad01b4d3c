# promtool test rules synod.rules.test.yml
rule_files: [synod.rules.yml]
evaluation_interval: 15s
tests:
  # Each kind of problem gives one alert, however many voters show it. In the cluster "calm" it ends within a minute.
  - interval: 1m
    input_series:
      - { series: 'synod_cluster_problems{job="synod", instance="a", kind="no_quorum", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="synod", instance="a", kind="no_leader", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="synod", instance="b", kind="no_quorum", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="calm", instance="c", kind="no_quorum", service="cluster"}', values: "1 0x40" }
    alert_rule_test:
      - { eval_time: 30s, alertname: SynodDataUnavailable, exp_alerts: [] }
      - eval_time: 2m
        alertname: SynodDataUnavailable
        exp_alerts:
          - exp_labels: { severity: critical, job: synod, kind: no_quorum }
            exp_annotations: &SynodDataUnavailable
              summary: "Data takes no requests"
              action: "Run synod status. Start the nodes that it names, and keep their disks."
          - exp_labels: { severity: critical, job: synod, kind: no_leader }
            exp_annotations: *SynodDataUnavailable

  - interval: 1m
    input_series:
      - { series: 'synod_cluster_problems{job="synod", instance="a", kind="disk_hung", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="synod", instance="a", kind="disk_full", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="synod", instance="a", kind="copy_lost", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="synod", instance="b", kind="disk_hung", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="calm", instance="c", kind="disk_hung", service="cluster"}', values: "1 0x40" }
    alert_rule_test:
      - { eval_time: 90s, alertname: SynodCopiesAtRisk, exp_alerts: [] }
      - eval_time: 3m
        alertname: SynodCopiesAtRisk
        exp_alerts:
          - exp_labels: { severity: critical, job: synod, kind: disk_hung }
            exp_annotations: &SynodCopiesAtRisk
              summary: "A running node cannot keep its copies"
              action: "Stop no other node. synod status names the node and what to do."
          - exp_labels: { severity: critical, job: synod, kind: disk_full }
            exp_annotations: *SynodCopiesAtRisk
          - exp_labels: { severity: critical, job: synod, kind: copy_lost }
            exp_annotations: *SynodCopiesAtRisk

  - interval: 1m
    input_series:
      - { series: 'synod_cluster_problems{job="synod", instance="a", kind="node_down", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="synod", instance="a", kind="copy_missing", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="synod", instance="a", kind="no_spare_host", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="synod", instance="a", kind="network", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="synod", instance="a", kind="clock_offset", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="synod", instance="a", kind="certificate", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="synod", instance="a", kind="backup", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="synod", instance="a", kind="failing_requests", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="synod", instance="a", kind="failing_steps", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="synod", instance="b", kind="node_down", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="calm", instance="c", kind="node_down", service="cluster"}', values: "1 0x40" }
      - { series: 'synod_problems{job="synod", instance="a", service="cluster"}', values: "1x40" }
    alert_rule_test:
      - { eval_time: 270s, alertname: SynodNeedsOperator, exp_alerts: [] }
      - { eval_time: 6m, alertname: SynodProblem, exp_alerts: [] }
      - eval_time: 6m
        alertname: SynodNeedsOperator
        exp_alerts:
          - exp_labels: { severity: warning, job: synod, kind: node_down }
            exp_annotations: &SynodNeedsOperator
              summary: "The cluster needs an operator"
              action: "Run synod status. It says what is wrong and what to do."
          - exp_labels: { severity: warning, job: synod, kind: copy_missing }
            exp_annotations: *SynodNeedsOperator
          - exp_labels: { severity: warning, job: synod, kind: no_spare_host }
            exp_annotations: *SynodNeedsOperator
          - exp_labels: { severity: warning, job: synod, kind: network }
            exp_annotations: *SynodNeedsOperator
          - exp_labels: { severity: warning, job: synod, kind: clock_offset }
            exp_annotations: *SynodNeedsOperator
          - exp_labels: { severity: warning, job: synod, kind: certificate }
            exp_annotations: *SynodNeedsOperator
          - exp_labels: { severity: warning, job: synod, kind: backup }
            exp_annotations: *SynodNeedsOperator
          - exp_labels: { severity: warning, job: synod, kind: failing_requests }
            exp_annotations: *SynodNeedsOperator
          - exp_labels: { severity: warning, job: synod, kind: failing_steps }
            exp_annotations: *SynodNeedsOperator

  - interval: 1m
    input_series:
      - { series: 'synod_cluster_problems{job="synod", instance="a", kind="copy_behind", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="synod", instance="a", kind="no_facts", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="synod", instance="a", kind="mixed_versions", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="synod", instance="b", kind="copy_behind", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="calm", instance="c", kind="copy_behind", service="cluster"}', values: "1 0x40" }
    alert_rule_test:
      - { eval_time: 1770s, alertname: SynodNoProgress, exp_alerts: [] }
      - eval_time: 31m
        alertname: SynodNoProgress
        exp_alerts:
          - exp_labels: { severity: warning, job: synod, kind: copy_behind }
            exp_annotations: &SynodNoProgress
              summary: "A refill, start or upgrade does not end"
              action: "Run synod status, and check the nodes that it names."
          - exp_labels: { severity: warning, job: synod, kind: no_facts }
            exp_annotations: *SynodNoProgress
          - exp_labels: { severity: warning, job: synod, kind: mixed_versions }
            exp_annotations: *SynodNoProgress

  # The cluster "calm" has an articulation point for half a minute. In the other one, b was not told of it.
  - interval: 15s
    input_series:
      - { series: 'synod_topology_articulation_points{job="synod", instance="a"}', values: "0x3 1x12 0x8" }
      - { series: 'synod_topology_articulation_points{job="synod", instance="b"}', values: "0x25" }
      - { series: 'synod_topology_articulation_points{job="calm", instance="c"}', values: "0x7 1x2 0x14" }
    alert_rule_test:
      - { eval_time: 90s, alertname: SynodOneFailureFromSplit, exp_alerts: [] }
      - eval_time: 150s
        alertname: SynodOneFailureFromSplit
        exp_alerts:
          - exp_labels: { severity: warning, job: synod }
            exp_annotations:
              summary: "One more failure can split the cluster. Articulation points: 1"
              action: "synod topology names these nodes and the missing links. Restore the links before you stop one of the nodes."
      - { eval_time: 5m, alertname: SynodOneFailureFromSplit, exp_alerts: [] }
  # Entities. The kind "cart" and the pool "calm" are healthy.
  - interval: 15s
    input_series:
      - { series: 'synod_shards_without_host{instance="a:8080", pool="default"}', values: "3x80" }
      - { series: 'synod_shards_without_host{instance="a:8080", pool="calm"}', values: "8x2 0x78" }
      - { series: 'synod_entity_wake_failures_total{job="synod", kind="order"}', values: "0x8 1x72" }
      - { series: 'synod_entity_wake_failures_total{job="synod", kind="cart"}', values: "0x80" }
      - { series: 'synod_entity_message_failures_total{job="synod", kind="order", cause="panicked"}', values: "0+25x80" }
      - { series: 'synod_entity_message_failures_total{job="synod", kind="cart", cause="panicked"}', values: "0+1x80" }
      - { series: 'synod_entity_message_seconds_count{job="synod", kind="order"}', values: "0+100x80" }
      - { series: 'synod_entity_message_seconds_count{job="synod", kind="cart"}', values: "0+100x80" }
      - { series: 'synod_entity_message_seconds_bucket{job="synod", kind="order", le="0.1"}', values: "0+90x80" }
      - { series: 'synod_entity_message_seconds_bucket{job="synod", kind="order", le="1.0"}', values: "0+100x80" }
      - { series: 'synod_entity_message_seconds_bucket{job="synod", kind="order", le="+Inf"}', values: "0+100x80" }
      - { series: 'synod_entity_message_seconds_bucket{job="synod", kind="cart", le="0.1"}', values: "0+100x80" }
      - { series: 'synod_entity_message_seconds_bucket{job="synod", kind="cart", le="+Inf"}', values: "0+100x80" }
      - { series: 'synod_entity_failing_sends{job="synod", pool="default"}', values: "2x14 0 2x64" }
      - { series: 'synod_entity_failing_sends{job="synod", pool="calm"}', values: "0x20 1x4 0x54" }
      - { series: 'synod_entity_late_reminders{job="synod", pool="default"}', values: "4x80" }
      - { series: 'synod_entity_late_reminders{job="synod", pool="calm"}', values: "0x80" }
      - { series: 'synod_workflows{job="synod", instance="a:8080", pool="default", state="paused"}', values: "2x80" }
      - { series: 'synod_workflows{job="synod", instance="b:8080", pool="default", state="paused"}', values: "1x80" }
      - { series: 'synod_workflows{job="synod", instance="a:8080", pool="calm", state="waiting"}', values: "9x80" }
      - { series: 'synod_problems{instance="a:8080", service="workflows"}', values: "1x80" }
    alert_rule_test:
      - { eval_time: 4m, alertname: SynodWorkflowsPaused, exp_alerts: [] }
      - { eval_time: 6m, alertname: SynodProblem, exp_alerts: [] }
      - eval_time: 6m
        alertname: SynodWorkflowsPaused
        exp_alerts:
          - exp_labels: { severity: warning, job: synod, pool: default }
            exp_annotations:
              summary: "3 workflows in pool default are paused"
              action: "synod workflows list --state paused says why. Remove the cause, then resume them."
      - eval_time: 2m
        alertname: SynodShardsWithoutHost
        exp_alerts:
          - exp_labels: { severity: critical, instance: "a:8080", pool: default }
            exp_annotations:
              summary: "3 shards of pool default on a:8080 have no host"
              action: "synod shards --each names their nodes. Start those that are down."
      - eval_time: 4m
        alertname: SynodEntityCannotWake
        exp_alerts:
          - exp_labels: { severity: critical, job: synod, kind: order }
            exp_annotations:
              summary: "Entities of kind order cannot wake"
              action: "The log of the host names them, and synod entities show says why. Run a version that reads their data."
      - { eval_time: 10m, alertname: SynodEntityCannotWake, exp_alerts: [] }
      - eval_time: 12m
        alertname: SynodEntityMessagesFail
        exp_alerts:
          - exp_labels: { severity: warning, job: synod, kind: order }
            exp_annotations:
              summary: "25% of the messages to entities of kind order fail"
              action: "synod_entity_message_failures_total has the causes, and the log of the host has the details."
      - eval_time: 12m
        alertname: SynodEntityMessagesSlow
        exp_alerts:
          - exp_labels: { severity: warning, job: synod, kind: order }
            exp_annotations:
              summary: "More than 1% of the messages to entities of kind order take longer than 100 ms"
              action: "A handler holds up all shards of its thread. Look for one that blocks, or for very large states."
      - eval_time: 6m
        alertname: SynodSendsFail
        exp_alerts:
          - exp_labels: { severity: warning, job: synod, pool: default }
            exp_annotations:
              summary: "2 sends or reminders in pool default keep failing"
              action: "synod entities sends lists them. Correct the program, or drop them."
      - eval_time: 3m
        alertname: SynodRemindersLate
        exp_alerts:
          - exp_labels: { severity: warning, job: synod, pool: default }
            exp_annotations:
              summary: "4 reminders in pool default are more than 10 s late"
              action: "synod entities sends lists those that fail. If none does, their hosts are overloaded."
  - interval: 15s
    input_series:
      - { series: 'up{job="synod", instance="a:8080"}', values: "1x8 0x12" }
      - { series: 'synod_service_has_leader{instance="b:8080", service="kv"}', values: "1x8 0x12" }
      - { series: 'synod_service_stopped{instance="b:8080", service="kv"}', values: "0x20" }
      # Stopped: told once, not as a service without a leader too.
      - { series: 'synod_service_has_leader{instance="c:8080", service="kv"}', values: "0x20" }
      - { series: 'synod_service_stopped{instance="c:8080", service="kv"}', values: "1x20" }
      - { series: 'synod_disk_free_bytes{instance="b:8080"}', values: "9x40" }
      - { series: 'synod_disk_size_bytes{instance="b:8080"}', values: "100x40" }
      - { series: 'synod_certificate_left_seconds{instance="b:8080", purpose="node"}', values: "1000000x20" }
      - { series: 'synod_certificate_left_seconds{instance="c:8080", purpose="node"}', values: "3000000x20" }
      - { series: 'synod_cluster_members{job="synod", instance="b:8080", state="down"}', values: "0x8 2x80" }
      - { series: 'synod_cluster_members{job="synod", instance="c:8080", state="down"}', values: "0x8 2x80" }
      - { series: 'synod_log_corruptions_total{instance="b:8080"}', values: "0x20" }
      - { series: 'synod_keys_corruptions_total{instance="b:8080"}', values: "1x20" }
      - { series: 'synod_keys_space_refusals_total{instance="c:8080"}', values: "0+1x20" }
      - { series: 'synod_problems{instance="b:8080", service="node"}', values: "0x20" }
      - { series: 'synod_problems{instance="b:8080", service="shards"}', values: "3x20" }
    alert_rule_test:
      - eval_time: 4m
        alertname: SynodProblem
        exp_alerts:
          - exp_labels: { severity: critical, instance: "b:8080", service: shards }
            exp_annotations:
              summary: "b:8080 has a problem with its shards"
              action: "Run synod status. It says what is wrong and what to do."
      - eval_time: 4m
        alertname: SynodDiskFails
        exp_alerts:
          - exp_labels: { severity: critical, instance: "b:8080" }
            exp_annotations:
              summary: "b:8080 found damaged data, or could not write"
              action: "The log of the node names the file. Check the disk, and run synod status."
      - eval_time: 4m
        alertname: SynodDiskFull
        exp_alerts:
          - exp_labels: { severity: critical, instance: "c:8080" }
            exp_annotations:
              summary: "The disk of c:8080 refuses writes"
              action: "Make room. The node goes on by itself."
      - eval_time: 15m
        alertname: SynodMemberDown
        exp_alerts:
          - exp_labels: { severity: warning, job: synod }
            exp_annotations:
              summary: "2 members of the cluster are down"
              action: "synod nodes says which. Start them again, or replace them with synod nodes replace."
      - { eval_time: 2m, alertname: SynodNodeDown, exp_alerts: [] }
      - eval_time: 4m
        alertname: SynodNodeDown
        exp_alerts:
          - exp_labels: { severity: critical, job: synod, instance: "a:8080" }
            exp_annotations:
              summary: "a:8080 does not answer"
              action: "Look at the log of the node. The cluster serves as long as a majority of its voters is up."
      - eval_time: 4m
        alertname: SynodNoLeader
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "Services or shards with a replica that knows no leader: 1"
              action: "Run synod status at several nodes: is a majority of the voters up, do they reach each other, and do their disks have room?"
      - eval_time: 4m
        alertname: SynodReplicaStopped
        exp_alerts:
          - exp_labels: { severity: critical, instance: "c:8080" }
            exp_annotations:
              summary: "Stopped replicas on c:8080: 1"
              action: "The log of the node says why: a version that cannot read a committed command, a panic of the state machine, or a failed disk."
      - eval_time: 8m
        alertname: SynodDiskAlmostFull
        exp_alerts:
          - exp_labels: { severity: warning, instance: "b:8080" }
            exp_annotations:
              summary: "The disk of b:8080 has 9% left"
              action: "A node without room takes no writes and does not lead. Make room, or give it a larger disk."
      - eval_time: 4m
        alertname: SynodCertificateEnds
        exp_alerts:
          - exp_labels: { severity: warning, instance: "b:8080", purpose: node }
            exp_annotations:
              summary: "A certificate of b:8080 (node) ends in 11d 13h 46m 40s"
              action: "Replace the files. The node reads them within seconds."
  - interval: 1m
    input_series:
      - { series: 'synod_projection_lag_milliseconds{job="synod", projection="orders"}', values: "90000x5" }
      - { series: 'synod_projection_lag_milliseconds{job="synod", projection="calm"}', values: "40x5" }
    alert_rule_test:
      - eval_time: 3m
        alertname: SynodProjectionBehind
        exp_alerts:
          - exp_labels: { severity: warning, job: synod, projection: orders }
            exp_annotations:
              summary: "The projection orders is 1m 30s behind"
              action: "synod status has the error of its sink. Without one, the sink is too slow, or it copies the states after a reset."
  - interval: 1m
    input_series:
      - { series: 'synod_backup_log_interval_seconds{instance="a:8080"}', values: "10x10" }
      - { series: 'synod_backup_unsaved_age_seconds{instance="a:8080"}', values: "5+60x10" }
      # A failover delays one segment.
      - { series: 'synod_backup_log_interval_seconds{instance="b:8080"}', values: "10x10" }
      - { series: 'synod_backup_unsaved_age_seconds{instance="b:8080"}', values: "9 9 9 9 90 9x5" }
      - { series: 'synod_backup_log_interval_seconds{instance="c:8080"}', values: "600x10" }
      - { series: 'synod_backup_unsaved_age_seconds{instance="c:8080"}', values: "0+60x10" }
    alert_rule_test:
      - { eval_time: 3m, alertname: SynodWritesNotBackedUp, exp_alerts: [] }
      - eval_time: 5m
        alertname: SynodWritesNotBackedUp
        exp_alerts:
          - exp_labels: { severity: warning, instance: "a:8080" }
            exp_annotations:
              summary: "The continuous backup of a:8080 lacks recent writes"
              action: "synod status names the cause. If the cluster is lost now, these writes are lost too."
  - interval: 1m
    input_series:
      - { series: 'synod_backup_interval_seconds{instance="a:8080"}', values: "600x60" }
      - { series: 'synod_backup_last_success_timestamp_seconds{instance="a:8080"}', values: "0x9 600x50" }
      - { series: 'synod_backup_interval_seconds{instance="b:8080"}', values: "600x60" }
      - { series: 'synod_backup_last_success_timestamp_seconds{instance="b:8080"}', values: "0x19 1200x19 2400x20" }
    alert_rule_test:
      - { eval_time: 40m, alertname: SynodBackupOld, exp_alerts: [] }
      - eval_time: 50m
        alertname: SynodBackupOld
        exp_alerts:
          - exp_labels: { severity: warning, instance: "a:8080" }
            exp_annotations:
              summary: "a:8080 has written no complete backup for two intervals"
              action: "synod status names the cause of a failure. If there is none, backups lack a member or a part, or take longer than backup.interval_ms."
  - interval: 1m
    input_series:
      - { series: 'up{job="synod", instance="a"}', values: "1x20" }
      - { series: 'up{job="synod", instance="b"}', values: "1 0x19" }
      # Its instances fail, and are removed a minute later. The node b ends before it sees that.
      - { series: 'synod_registry_instances{job="synod", instance="a", service="dead", health="passing"}', values: "2 0 stale" }
      - { series: 'synod_registry_instances{job="synod", instance="a", service="dead", health="critical"}', values: "0 2 stale" }
      - { series: 'synod_registry_instances{job="synod", instance="b", service="dead", health="passing"}', values: "2 stale" }
      # It is unhealthy only in the last values of b.
      - { series: 'synod_registry_instances{job="synod", instance="a", service="slow", health="passing"}', values: "0x20" }
      - { series: 'synod_registry_instances{job="synod", instance="a", service="slow", health="warning"}', values: "1x20" }
      - { series: 'synod_registry_instances{job="synod", instance="b", service="slow", health="passing"}', values: "0 stale" }
      - { series: 'synod_registry_instances{job="synod", instance="a", service="retired", health="passing"}', values: "1 stale" }
    alert_rule_test:
      - { eval_time: 2m, alertname: SynodServiceUnavailable, exp_alerts: [] }
      - eval_time: 5m
        alertname: SynodServiceUnavailable
        exp_alerts:
          - exp_labels: { severity: critical, job: synod, service: dead }
            exp_annotations:
              summary: "The service dead has no healthy instance"
              action: "synod service show dead says why each instance is critical."
      - { eval_time: 15m, alertname: SynodServiceUnavailable, exp_alerts: [] }
  # Several shards and nodes give one alert.
  - interval: 1m
    input_series:
      - { series: 'synod_service_has_leader{job="synod", instance="a", service="s1"}', values: "0x12" }
      - { series: 'synod_service_has_leader{job="synod", instance="a", service="s2"}', values: "0x12" }
      - { series: 'synod_service_has_leader{job="synod", instance="b", service="s1"}', values: "0x12" }
      - { series: 'synod_service_stopped{job="synod", instance="a", service="s1"}', values: "0x12" }
      - { series: 'synod_service_stopped{job="synod", instance="a", service="s2"}', values: "0x12" }
      - { series: 'synod_service_stopped{job="synod", instance="b", service="s1"}', values: "0x12" }
      - { series: 'synod_service_term{job="synod", instance="a", service="s1"}', values: "0x6 1+1x5" }
      - { series: 'synod_service_term{job="synod", instance="a", service="s2"}', values: "0x6 1+1x5" }
      - { series: 'synod_service_term{job="synod", instance="b", service="s1"}', values: "0x6 1+1x5" }
      - { series: 'synod_service_member_lag_entries{job="synod", instance="a", service="s1", member="c"}', values: "200000x12" }
      - { series: 'synod_service_member_lag_entries{job="synod", instance="a", service="s2", member="c"}', values: "200000x12" }
      - { series: 'synod_service_commit_index{job="synod", instance="a", service="s1"}', values: "200000x12" }
      - { series: 'synod_service_commit_index{job="synod", instance="a", service="s2"}', values: "200000x12" }
      - { series: 'synod_service_applied_index{job="synod", instance="a", service="s1"}', values: "0x12" }
      - { series: 'synod_service_applied_index{job="synod", instance="a", service="s2"}', values: "0x12" }
    alert_rule_test:
      - eval_time: 12m
        alertname: SynodNoLeader
        exp_alerts:
          - exp_labels: { severity: critical, job: synod }
            exp_annotations:
              summary: "Services or shards with a replica that knows no leader: 2"
              action: "Run synod status at several nodes: is a majority of the voters up, do they reach each other, and do their disks have room?"
      - eval_time: 12m
        alertname: SynodLeaderChangesOften
        exp_alerts:
          - exp_labels: { severity: warning, job: synod }
            exp_annotations:
              summary: "A service or shard had 6 terms in 15 minutes"
              action: "Look for a slow disk or network, or raise raft.election_timeout_ms."
      - eval_time: 12m
        alertname: SynodMemberLags
        exp_alerts:
          - exp_labels: { severity: warning, job: synod, member: c }
            exp_annotations:
              summary: "c lacks 200000 entries of a service or shard"
              action: "It is down, out of reach, slow or on a new disk: synod member list says which."
      - eval_time: 12m
        alertname: SynodReplicaBehind
        exp_alerts:
          - exp_labels: { severity: warning, job: synod, instance: a }
            exp_annotations:
              summary: "a has yet to apply 200000 entries of a service or shard"
              action: "Its state machine is slower than the writes that reach it."
  # Requests and snapshots. The node b and the route "calm" are healthy.
  - interval: 1m
    input_series:
      - { series: 'synod_app_requests_total{job="synod", instance="a", status="5xx"}', values: "0+25x12" }
      - { series: 'synod_app_requests_total{job="synod", instance="a", status="2xx"}', values: "0+75x12" }
      - { series: 'synod_app_requests_total{job="synod", instance="b", status="5xx"}', values: "0+1x12" }
      - { series: 'synod_app_requests_total{job="synod", instance="b", status="4xx"}', values: "0+99x12" }
      - { series: 'synod_proxy_requests_total{job="synod", route="orders", status="5xx"}', values: "0+25x12" }
      - { series: 'synod_proxy_requests_total{job="synod", route="orders", status="2xx"}', values: "0+75x12" }
      - { series: 'synod_proxy_requests_total{job="synod", route="calm", status="5xx"}', values: "0+1x12" }
      - { series: 'synod_proxy_requests_total{job="synod", route="calm", status="4xx"}', values: "0+99x12" }
      - { series: 'synod_proxy_connections_refused_total{job="synod", instance="a"}', values: "0+5x12" }
      - { series: 'synod_proxy_connections_refused_total{job="synod", instance="b"}', values: "0x9 5x2" }
      - { series: 'synod_snapshot_corruptions_total{job="synod", instance="a"}', values: "1x12" }
      - { series: 'synod_snapshot_corruptions_total{job="synod", instance="b"}', values: "0x12" }
    alert_rule_test:
      - eval_time: 12m
        alertname: SynodAppRequestsFail
        exp_alerts:
          - exp_labels: { severity: critical, job: synod, instance: a }
            exp_annotations:
              summary: "25% of the requests to the program on a fail"
              action: "Run synod status. If it shows no cause, read the log of the node, and check what your handlers call."
      - eval_time: 12m
        alertname: SynodRouteFails
        exp_alerts:
          - exp_labels: { severity: critical, job: synod, route: orders }
            exp_annotations:
              summary: "25% of the requests to the gateway's route orders fail"
              action: "synod_proxy_errors_total has the gateway's own causes. Without one, the service behind the route returns the errors."
      - eval_time: 12m
        alertname: SynodGatewayRefusesConnections
        exp_alerts:
          - exp_labels: { severity: warning, job: synod, instance: a }
            exp_annotations:
              summary: "The gateway on a keeps refusing connections"
              action: "Look for a client that opens too many. Otherwise add a gateway, or raise the limits in the section proxy."
      - eval_time: 12m
        alertname: SynodDiskFails
        exp_alerts:
          - exp_labels: { severity: critical, job: synod, instance: a }
            exp_annotations:
              summary: "a found damaged data, or could not write"
              action: "The log of the node names the file. Check the disk, and run synod status."

  - interval: 1m
    input_series:
      - { series: 'synod_repair_suspended{job="synod", instance="a"}', values: "1x300" }
      - { series: 'synod_repair_suspended{job="synod", instance="b"}', values: "1x300" }
    alert_rule_test:
      - { eval_time: 3h, alertname: SynodRepairSuspended, exp_alerts: [] }
      - eval_time: 5h
        alertname: SynodRepairSuspended
        exp_alerts:
          - exp_labels: { severity: warning, job: synod }
            exp_annotations:
              summary: "Self-repair has been suspended for four hours"
              action: "No dead node is replaced meanwhile. If the maintenance is over, run synod repair resume."

  - interval: 1m
    input_series:
      - { series: 'synod_cluster_problems{job="synod", instance="a", kind="overload", service="load"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="synod", instance="b", kind="overload", service="load"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="calm", instance="c", kind="overload", service="load"}', values: "0 0 0 0 1 0x40" }
    alert_rule_test:
      - { eval_time: 2m, alertname: SynodOverload, exp_alerts: [] }
      - eval_time: 5m
        alertname: SynodOverload
        exp_alerts:
          - exp_labels: { severity: critical, job: synod }
            exp_annotations:
              summary: "A shard gets more calls than it can handle"
              action: "Run synod top. It names the shard, its hottest entity and the busiest callers."

  - interval: 1m
    input_series:
      - { series: 'synod_entity_call_seconds_sum{job="synod", instance="a", pool="default"}', values: "0+90x40" }
      - { series: 'synod_entity_call_seconds_count{job="synod", instance="a", pool="default"}', values: "0+100x40" }
      - { series: 'synod_entity_call_seconds_sum{job="synod", instance="a", pool="quick"}', values: "0+1x40" }
      - { series: 'synod_entity_call_seconds_count{job="synod", instance="a", pool="quick"}', values: "0+100x40" }
    alert_rule_test:
      - { eval_time: 9m, alertname: SynodEntityCallsSlow, exp_alerts: [] }
      - eval_time: 12m
        alertname: SynodEntityCallsSlow
        exp_alerts:
          - exp_labels: { severity: warning, job: synod, pool: default }
            exp_annotations:
              summary: "Calls to the pool default take over 500 ms, waiting included"
              action: "Run synod top. It shows whether the time goes to waiting, handlers or commits."

  - interval: 1m
    input_series:
      - { series: 'synod_cluster_problems{job="synod", instance="a", kind="slow_node", service="cluster"}', values: "1x40" }
      - { series: 'synod_cluster_problems{job="calm", instance="c", kind="leaders_drained", service="cluster"}', values: "1x40" }
    alert_rule_test:
      - { eval_time: 9m, alertname: SynodNodeSlow, exp_alerts: [] }
      - eval_time: 12m
        alertname: SynodNodeSlow
        exp_alerts:
          - exp_labels: { severity: warning, job: synod }
            exp_annotations:
              summary: "A node has a slow link, disk or processor"
              action: "Run synod top. It names the node and the cause."

  - interval: 1m
    input_series:
      - { series: 'synod_disk_sync_seconds_sum{job="synod", instance="a"}', values: "0+50x40" }
      - { series: 'synod_disk_sync_seconds_count{job="synod", instance="a"}', values: "0+100x40" }
      - { series: 'synod_disk_sync_seconds_sum{job="synod", instance="b"}', values: "0+1x40" }
      - { series: 'synod_disk_sync_seconds_count{job="synod", instance="b"}', values: "0+100x40" }
    alert_rule_test:
      - { eval_time: 4m, alertname: SynodSyncsSlow, exp_alerts: [] }
      - eval_time: 7m
        alertname: SynodSyncsSlow
        exp_alerts:
          - exp_labels: { severity: warning, job: synod, instance: a }
            exp_annotations:
              summary: "Syncs on a take over 250 ms"
              action: "Check its disk. Ask synod nodes may-stop before you stop another node."

  - interval: 1m
    input_series:
      - { series: 'synod_cluster_problems{job="synod", instance="a", kind="port_full", service="connections"}', values: "1x40" }
      - { series: 'synod_problems{job="synod", instance="a", service="connections"}', values: "1x40" }
    alert_rule_test:
      - { eval_time: 1m, alertname: SynodPortFull, exp_alerts: [] }
      - { eval_time: 4m, alertname: SynodProblem, exp_alerts: [] }
      - eval_time: 4m
        alertname: SynodPortFull
        exp_alerts:
          - exp_labels: { severity: warning, job: synod }
            exp_annotations:
              summary: "A port is running out of connections"
              action: "Run synod status. It names the node and the setting to raise."
