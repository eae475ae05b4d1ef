# Cases for `promtool test rules`. The clock starts at 0, and each series has one value in five minutes.
rule_files: [../../../Docs/operating/alerts.yml]
evaluation_interval: 5m

tests:
  - name: a standby is behind if any node says so
    interval: 5m
    input_series:
      - &a {series: 'raftnode_build_info{job="raftnode",instance="a",version="1",raft_cluster="one"}', values: 1x320}
      - &b {series: 'raftnode_build_info{job="raftnode",instance="b",version="1",raft_cluster="one"}', values: 1x320}
      - {series: 'raftnode_site_lag_seconds{job="raftnode",instance="a",site="west"}', values: 0.2x3 45x3}
      - {series: 'raftnode_site_lag_seconds{job="raftnode",instance="b",site="west"}', values: 0.2x7}
    alert_rule_test:
      - {eval_time: 15m, alertname: RaftnodeStandbyBehind}
      - eval_time: 30m
        alertname: RaftnodeStandbyBehind
        exp_alerts:
          - exp_labels: {job: raftnode, raft_cluster: one, severity: warning, site: west}
            exp_annotations:
              summary: "Cluster one: the standby west is behind, and cannot take over. raftnode status says why."

  - name: a first backup may take half an hour
    interval: 5m
    input_series:
      - *a
      - *b
      - {series: 'raftnode_backup_interval_seconds{job="raftnode",instance="a"}', values: 3600x40}
      - {series: 'raftnode_backup_failures_total{job="raftnode",instance="a"}', values: 0x40}
      - {series: 'raftnode_backup_last_success_timestamp_seconds{job="raftnode",instance="a"}', values: _x30 0x5 10800x3}
    alert_rule_test:
      - {eval_time: 175m, alertname: RaftnodeBackupOld}
      - {eval_time: 195m, alertname: RaftnodeBackupOld}

  - name: a backup gets old after two intervals, and a node that has none doesn't count
    interval: 5m
    input_series:
      - *a
      - *b
      - {series: 'raftnode_backup_interval_seconds{job="raftnode",instance="a"}', values: 3600x40}
      - {series: 'raftnode_backup_failures_total{job="raftnode",instance="a"}', values: 5x40}
      - {series: 'raftnode_backup_last_success_timestamp_seconds{job="raftnode",instance="a"}', values: 1800x40}
      - {series: 'raftnode_backup_last_success_timestamp_seconds{job="raftnode",instance="b"}', values: 0x40}
    alert_rule_test:
      - {eval_time: 150m, alertname: RaftnodeBackupOld}
      - eval_time: 160m
        alertname: RaftnodeBackupOld
        exp_alerts: &firing
          - exp_labels: {job: raftnode, raft_cluster: one, severity: warning}
            exp_annotations:
              summary: "Cluster one: the last good backup is older than two intervals of its schedule, or the first one is overdue. raftnode backup says why."

  - name: a first backup that doesn't end is overdue after two intervals, until it succeeds
    interval: 5m
    input_series:
      - *a
      - *b
      - {series: 'raftnode_backup_interval_seconds{job="raftnode",instance="a"}', values: _x30 3600x40}
      - {series: 'raftnode_backup_failures_total{job="raftnode",instance="a"}', values: _x30 0x40}
      - {series: 'raftnode_backup_last_success_timestamp_seconds{job="raftnode",instance="a"}', values: _x30 0x29 18000x10}
    alert_rule_test:
      - {eval_time: 265m, alertname: RaftnodeBackupOld}
      - {eval_time: 280m, alertname: RaftnodeBackupOld, exp_alerts: *firing}
      - {eval_time: 300m, alertname: RaftnodeBackupOld}

  - name: with a weekly schedule, the first backup is overdue after a day
    interval: 5m
    input_series:
      - *a
      - *b
      - {series: 'raftnode_backup_interval_seconds{job="raftnode",instance="a"}', values: 604800x300}
      - {series: 'raftnode_backup_failures_total{job="raftnode",instance="a"}', values: 0x300}
      - {series: 'raftnode_backup_last_success_timestamp_seconds{job="raftnode",instance="a"}', values: 0x300}
    alert_rule_test:
      - {eval_time: 23h, alertname: RaftnodeBackupOld}
      - {eval_time: 24h15m, alertname: RaftnodeBackupOld, exp_alerts: *firing}

  - name: the first backup is overdue after its second failure
    interval: 5m
    input_series:
      - *a
      - *b
      - {series: 'raftnode_backup_interval_seconds{job="raftnode",instance="a"}', values: 86400x10}
      - {series: 'raftnode_backup_failures_total{job="raftnode",instance="a"}', values: 1x4 2x5}
      - {series: 'raftnode_backup_last_success_timestamp_seconds{job="raftnode",instance="a"}', values: 0x10}
    alert_rule_test:
      - {eval_time: 20m, alertname: RaftnodeBackupOld}
      - {eval_time: 30m, alertname: RaftnodeBackupOld, exp_alerts: *firing}

  - name: without a schedule, no backup is old
    interval: 5m
    input_series:
      - *a
      - *b
      - {series: 'raftnode_backup_failures_total{job="raftnode",instance="a"}', values: 5x40}
      - {series: 'raftnode_backup_last_success_timestamp_seconds{job="raftnode",instance="a"}', values: 60x40}
    alert_rule_test:
      - {eval_time: 3h, alertname: RaftnodeBackupOld}

  - name: a schedule that was turned off is reported for a day
    interval: 5m
    input_series:
      - *a
      - *b
      - {series: 'raftnode_backup_scheduled{job="raftnode",instance="a"}', values: 1x2 0x320}
    alert_rule_test:
      - {eval_time: 10m, alertname: RaftnodeBackupsOff}
      - eval_time: 30m
        alertname: RaftnodeBackupsOff
        exp_alerts:
          - exp_labels: {job: raftnode, raft_cluster: one, severity: warning}
            exp_annotations:
              summary: "Cluster one: the backups have been turned off or paused. raftnode backup schedule turns them on."
      - {eval_time: 25h, alertname: RaftnodeBackupsOff}
