# Alerts for Prometheus: name this file under rule_files. They expect a job named raftnode, which may have several clusters.
groups:
  - name: raftnode
    rules:
      # The cluster of each node, which all alerts need. A node that is down, or has lost its data, keeps its last one.
      - record: instance:raft_cluster:last
        expr: >-
          group by (job, instance, raft_cluster) (topk by (job, instance) (1, raftnode_build_info{raft_cluster!=""}))
          or on (job, instance) (instance:raft_cluster:last and on (job, instance) up{job="raftnode"})
          or on (job, instance) group by (job, instance) (raftnode_build_info or up{job="raftnode"})
      # The first three alerts cover every problem of raftnode status. The others warn earlier, or work while nodes are down.
      - alert: RaftnodeCriticalProblem
        expr: >-
          max by (job, raft_cluster, code) (raftnode_problem{severity="critical"} * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.raft_cluster }}: clients are affected by the problem {{ $labels.code }}. raftnode status says what to do."
      - alert: RaftnodeProblem
        expr: >-
          max by (job, raft_cluster, code) (raftnode_problem{severity="warning"} * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.raft_cluster }}: it has the problem {{ $labels.code }}. raftnode status says what to do."
      - alert: RaftnodeMixedVersions
        expr: >-
          count by (job, raft_cluster) (count by (job, raft_cluster, version) (raftnode_build_info)) > 1
        for: 1h
        labels: {code: mixed_versions, severity: warning}
        annotations:
          summary: "Cluster {{ $labels.raft_cluster }}: the nodes run different versions. Finish the upgrade."
      # A new node that waits to join has no cluster yet, and is no outage.
      - alert: RaftnodeNoLeader
        expr: >-
          max by (job, raft_cluster) (raftnode_has_leader * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last) == 0
          unless on (job, raft_cluster) (instance:raft_cluster:last{raft_cluster=""} and on (job) raftnode_has_leader == 1)
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.raft_cluster }}: no node knows a leader, so nothing can be written. raftnode status says why."
      - alert: RaftnodeDown
        expr: >-
          (up{job="raftnode"} == 0) * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.raft_cluster }}: {{ $labels.instance }} does not answer."
      - alert: RaftnodeLeaderChanges
        expr: >-
          (increase(raftnode_leader_changes_total[15m]) > 3) * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.raft_cluster }}: leaders change all the time. Look at the network, the disks and the load of the machines."
      - alert: RaftnodeMemberBehind
        expr: >-
          max by (job, raft_cluster, peer) (raftnode_peer_lag_entries * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last) > 100000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.raft_cluster }}: {{ $labels.peer }} does not keep up."
      - alert: RaftnodeStandbyBehind
        expr: >-
          max by (job, raft_cluster, site) (raftnode_site_lag_seconds * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last) > 30
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.raft_cluster }}: the standby {{ $labels.site }} is behind, and cannot take over. raftnode status says why."
      - alert: RaftnodeSlowDisk
        expr: >-
          (histogram_quantile(0.99, rate(raftnode_log_sync_duration_seconds_bucket[5m])) > 0.1)
          * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.raft_cluster }}: the disk of {{ $labels.instance }} is slow, and writes wait for it."
      - alert: RaftnodeDiskFull
        expr: >-
          (predict_linear(raftnode_disk_free_bytes[6h], 86400) < 0) * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.raft_cluster }}: the disk of {{ $labels.instance }} will be full within a day."
      - alert: RaftnodeDataFull
        expr: >-
          (raftnode_data_bytes > 0.9 * raftnode_data_limit_bytes unless raftnode_data_evicts == 1)
          * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.raft_cluster }}: the data of {{ $labels.instance }} has almost reached its limit, and no keys can be evicted."
      - alert: RaftnodeOutboxBacklog
        expr: >-
          max by (job, raft_cluster, name) (raftnode_outbox_events / raftnode_outbox_limit_events
          * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.raft_cluster }}: the outbox {{ $labels.name }} is more than half full. Check its receiver."
      - alert: RaftnodeCommandCrashed
        expr: >-
          max by (job, raft_cluster) (raftnode_crashed_commands{state="waiting"} * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last) > 0
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.raft_cluster }}: a command has crashed nodes, which wait for a decision. raftnode status says what to do."
      - alert: RaftnodeCommandSkipped
        expr: >-
          max by (job, raft_cluster) (raftnode_crashed_commands{state="skipped"} * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last) > 0
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.raft_cluster }}: it has skipped a command that crashed nodes. Fix the cause, and run raftnode crash dismiss."
      # Until the first backup succeeds, its time is 0. It is overdue after two failures, or if the time has been 0 for
      # two intervals or a day.
      - alert: RaftnodeBackupOld
        expr: >-
          time() - (max by (job, raft_cluster) (raftnode_backup_last_success_timestamp_seconds * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last) > 0)
          > 2 * max by (job, raft_cluster) (raftnode_backup_interval_seconds * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last)
          or max by (job, raft_cluster) (raftnode_backup_last_success_timestamp_seconds * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last) == 0 and (
            max by (job, raft_cluster) (raftnode_backup_failures_total * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last) >= 2
            or 60 * count_over_time((max by (job, raft_cluster) (raftnode_backup_last_success_timestamp_seconds * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last) == 0)[2d:1m])
            > clamp_max(2 * max by (job, raft_cluster) (raftnode_backup_interval_seconds * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last), 86400)
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.raft_cluster }}: the last good backup is older than two intervals of its schedule, or the first one is overdue. raftnode backup says why."
      - alert: RaftnodeBackupsOff
        expr: >-
          max by (job, raft_cluster) (raftnode_backup_scheduled * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last)
          < max by (job, raft_cluster) (max_over_time(raftnode_backup_scheduled[1d]) * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.raft_cluster }}: the backups have been turned off or paused. raftnode backup schedule turns them on."
      - alert: RaftnodeDataDiffers
        expr: >-
          max by (job, raft_cluster) (raftnode_data_differs * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last) == 1
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.raft_cluster }}: the nodes have different data. raftnode verify names the node and the keys."
      - alert: RaftnodeDataUnverified
        expr: >-
          time() - max by (job, raft_cluster) (raftnode_verify_last_complete_timestamp_seconds * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last)
          > 3 * max by (job, raft_cluster) (raftnode_verify_interval_seconds * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.raft_cluster }}: the data of all nodes has not been compared for three intervals. raftnode status says who took no part."
      - alert: RaftnodeCertificateEnds
        expr: >-
          (raftnode_certificate_expiry_timestamp_seconds - time() < 14 * 86400) * on (job, instance) group_left (raft_cluster) instance:raft_cluster:last
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.raft_cluster }}: the {{ $labels.use }} certificate of {{ $labels.instance }} expires within two weeks."
