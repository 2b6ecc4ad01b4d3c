# Alerts for a cluster of synod nodes, for Prometheus. Scrape /metrics of every node in a job called "synod". Where nodes have
# http.tokens, give the job a client of that file: authorization: { credentials_file: … }.
groups:
  - name: synod
    rules:
      - alert: SynodNodeDown
        expr: up{job="synod"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: "Look at the log of the node. The cluster serves as long as a majority of its voters is up."

      # Each shard is a service. So the alerts on services count them, and one cause gives one alert.
      - alert: SynodNoLeader
        expr: >-
          count by (job) (count by (job, service) (
            synod_service_has_leader == 0 and on (job, instance, service) synod_service_stopped == 0
          ))
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Services or shards with a replica that knows no leader: {{ $value }}"
          action: "Run synod status at several nodes: is a majority of the voters up, do they reach each other, and do their disks have room?"

      # The verdict of synod status, which each voter shows. docs/operations/problems.md has a row for each kind.
      - alert: SynodDataUnavailable
        expr: max by (job, kind) (synod_cluster_problems{kind=~"no_quorum|no_leader"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Data takes no requests"
          action: "Run synod status. Start the nodes that it names, and keep their disks."

      - alert: SynodCopiesAtRisk
        expr: max by (job, kind) (synod_cluster_problems{kind=~"disk_hung|disk_full|copy_lost"}) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "A running node cannot keep its copies"
          action: "Stop no other node. synod status names the node and what to do."

      - alert: SynodNeedsOperator
        expr: max by (job, kind) (synod_cluster_problems{kind=~"node_down|copy_missing|no_spare_host|network|clock_offset|certificate|backup|failing_requests|failing_steps"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The cluster needs an operator"
          action: "Run synod status. It says what is wrong and what to do."

      - alert: SynodNoProgress
        expr: max by (job, kind) (synod_cluster_problems{kind=~"copy_behind|no_facts|mixed_versions"}) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "A refill, start or upgrade does not end"
          action: "Run synod status, and check the nodes that it names."

      - alert: SynodOverload
        expr: max by (job) (max_over_time(synod_cluster_problems{kind="overload"}[1m])) > 0
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "A shard gets more calls than it can handle"
          action: "Run synod top. It names the shard, its hottest entity and the busiest callers."

      - alert: SynodEntityCallsSlow
        expr: >-
          sum by (job, pool) (rate(synod_entity_call_seconds_sum[5m]))
            / sum by (job, pool) (rate(synod_entity_call_seconds_count[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Calls to the pool {{ $labels.pool }} take over 500 ms, waiting included"
          action: "Run synod top. It shows whether the time goes to waiting, handlers or commits."

      - alert: SynodNodeSlow
        expr: max by (job) (synod_cluster_problems{kind="slow_node"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A node has a slow link, disk or processor"
          action: "Run synod top. It names the node and the cause."

      - alert: SynodSyncsSlow
        expr: rate(synod_disk_sync_seconds_sum[5m]) / rate(synod_disk_sync_seconds_count[5m]) > 0.25
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Syncs on {{ $labels.instance }} take over 250 ms"
          action: "Check its disk. Ask synod nodes may-stop before you stop another node."

      - alert: SynodPortFull
        expr: max by (job) (synod_cluster_problems{kind="port_full"}) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "A port is running out of connections"
          action: "Run synod status. It names the node and the setting to raise."

      # Paused workflows have an alert of their own, and so have the kinds above.
      - alert: SynodProblem
        expr: >-
          synod_problems{service!="workflows"} > 0 unless on (job, service) (
            synod_cluster_problems > 0 unless on (job, service) synod_cluster_problems{kind="service"} > 0
          )
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has a problem with its {{ $labels.service }}"
          action: "Run synod status. It says what is wrong and what to do."

      - alert: SynodReplicaStopped
        expr: count without (service) (synod_service_stopped == 1)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Stopped replicas on {{ $labels.instance }}: {{ $value }}"
          action: "The log of the node says why: a version that cannot read a committed command, a panic of the state machine, or a failed disk."

      - alert: SynodLeaderChangesOften
        expr: max by (job) (changes(synod_service_term[15m])) > 5
        labels: { severity: warning }
        annotations:
          summary: "A service or shard had {{ $value }} terms in 15 minutes"
          action: "Look for a slow disk or network, or raise raft.election_timeout_ms."

      - alert: SynodMemberLags
        expr: max by (job, member) (synod_service_member_lag_entries) > 100000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.member }} lacks {{ $value }} entries of a service or shard"
          action: "It is down, out of reach, slow or on a new disk: synod member list says which."

      - alert: SynodReplicaBehind
        expr: max without (service) (synod_service_commit_index - synod_service_applied_index) > 100000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has yet to apply {{ $value }} entries of a service or shard"
          action: "Its state machine is slower than the writes that reach it."

      - alert: SynodPeerOutOfReach
        expr: synod_peer_linked == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no link to {{ $labels.peer }}"
          action: "The log of {{ $labels.instance }} names address and cause."

      - alert: SynodOneFailureFromSplit
        expr: max by (job) (synod_topology_articulation_points) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "One more failure can split the cluster. Articulation points: {{ $value }}"
          action: "synod topology names these nodes and the missing links. Restore the links before you stop one of the nodes."

      - alert: SynodMemberDown
        expr: max by (job) (synod_cluster_members{state="down"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} members of the cluster are down"
          action: "synod nodes says which. Start them again, or replace them with synod nodes replace."

      - alert: SynodRepairSuspended
        expr: max by (job) (synod_repair_suspended) > 0
        for: 4h
        labels: { severity: warning }
        annotations:
          summary: "Self-repair has been suspended for four hours"
          action: "No dead node is replaced meanwhile. If the maintenance is over, run synod repair resume."

      - alert: SynodShardsWithoutHost
        expr: synod_shards_without_host > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} shards of pool {{ $labels.pool }} on {{ $labels.instance }} have no host"
          action: "synod shards --each names their nodes. Start those that are down."

      - alert: SynodEntityCannotWake
        expr: sum by (job, kind) (increase(synod_entity_wake_failures_total[5m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "Entities of kind {{ $labels.kind }} cannot wake"
          action: "The log of the host names them, and synod entities show says why. Run a version that reads their data."

      - alert: SynodEntityMessagesFail
        expr: >-
          sum by (job, kind) (rate(synod_entity_message_failures_total[5m]))
          / sum by (job, kind) (rate(synod_entity_message_seconds_count[5m])) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the messages to entities of kind {{ $labels.kind }} fail"
          action: "synod_entity_message_failures_total has the causes, and the log of the host has the details."

      - alert: SynodEntityMessagesSlow
        expr: histogram_quantile(0.99, sum by (job, kind, le) (rate(synod_entity_message_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "More than 1% of the messages to entities of kind {{ $labels.kind }} take longer than 100 ms"
          action: "A handler holds up all shards of its thread. Look for one that blocks, or for very large states."

      # A send is not counted while it is being repeated.
      - alert: SynodSendsFail
        expr: sum by (job, pool) (max_over_time(synod_entity_failing_sends[1m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} sends or reminders in pool {{ $labels.pool }} keep failing"
          action: "synod entities sends lists them. Correct the program, or drop them."

      - alert: SynodRemindersLate
        expr: sum by (job, pool) (synod_entity_late_reminders) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} reminders in pool {{ $labels.pool }} are more than 10 s late"
          action: "synod entities sends lists those that fail. If none does, their hosts are overloaded."

      - alert: SynodProjectionBehind
        expr: max by (job, projection) (synod_projection_lag_milliseconds) / 1000 > 60
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The projection {{ $labels.projection }} is {{ $value | humanizeDuration }} behind"
          action: "synod status has the error of its sink. Without one, the sink is too slow, or it copies the states after a reset."

      - alert: SynodWorkflowsPaused
        expr: sum by (job, pool) (synod_workflows{state="paused"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} workflows in pool {{ $labels.pool }} are paused"
          action: "synod workflows list --state paused says why. Remove the cause, then resume them."

      - alert: SynodAppRequestsFail
        expr: >-
          sum without (status) (rate(synod_app_requests_total{status="5xx"}[5m]))
          / sum without (status) (rate(synod_app_requests_total[5m])) > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to the program on {{ $labels.instance }} fail"
          action: "Run synod status. If it shows no cause, read the log of the node, and check what your handlers call."

      - alert: SynodRouteFails
        expr: >-
          sum by (job, route) (rate(synod_proxy_requests_total{status="5xx"}[5m]))
          / sum by (job, route) (rate(synod_proxy_requests_total[5m])) > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to the gateway's route {{ $labels.route }} fail"
          action: "synod_proxy_errors_total has the gateway's own causes. Without one, the service behind the route returns the errors."

      - alert: SynodGatewayRefusesConnections
        expr: rate(synod_proxy_connections_refused_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The gateway on {{ $labels.instance }} keeps refusing connections"
          action: "Look for a client that opens too many. Otherwise add a gateway, or raise the limits in the section proxy."

      # The registry removes dead instances, and a service's series end with its last one. So the last value counts for ten minutes.
      - alert: SynodServiceUnavailable
        expr: >-
          min by (job, service) (
            sum without (health) (last_over_time(synod_registry_instances{health!="critical", service!=""}[10m]))
            and on (job, instance) up == 1
          ) == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The service {{ $labels.service }} has no healthy instance"
          action: "synod service show {{ $labels.service }} says why each instance is critical."

      - alert: SynodDiskAlmostFull
        expr: synod_disk_free_bytes / synod_disk_size_bytes < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} left"
          action: "A node without room takes no writes and does not lead. Make room, or give it a larger disk."

      - alert: SynodDiskFull
        expr: increase(synod_log_space_refusals_total[5m]) > 0 or increase(synod_keys_space_refusals_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} refuses writes"
          action: "Make room. The node goes on by itself."

      - alert: SynodDiskFails
        expr: >-
          synod_log_corruptions_total > 0 or synod_log_failures_total > 0
          or synod_keys_corruptions_total > 0 or synod_keys_failures_total > 0
          or synod_snapshot_corruptions_total > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} found damaged data, or could not write"
          action: "The log of the node names the file. Check the disk, and run synod status."

      - alert: SynodCertificateEnds
        expr: synod_certificate_left_seconds < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "A certificate of {{ $labels.instance }} ({{ $labels.purpose }}) ends in {{ $value | humanizeDuration }}"
          action: "Replace the files. The node reads them within seconds."

      - alert: SynodWritesNotBackedUp
        expr: synod_backup_unsaved_age_seconds > 2 * synod_backup_log_interval_seconds + 60
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The continuous backup of {{ $labels.instance }} lacks recent writes"
          action: "synod status names the cause. If the cluster is lost now, these writes are lost too."

      - alert: SynodBackupOld
        expr: time() - synod_backup_last_success_timestamp_seconds > 2 * synod_backup_interval_seconds
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has written no complete backup for two intervals"
          action: "synod status names the cause of a failure. If there is none, backups lack a member or a part, or take longer than backup.interval_ms."
