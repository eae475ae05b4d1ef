# Cases for `promtool test rules`, with one value a minute.
rule_files: [../../../Docs/operating/alerts.yml]
evaluation_interval: 1m

tests:
  - name: a healthy cluster hides nothing of the other one in its job, and a new node is no outage
    interval: 1m
    input_series:
      - {series: 'raftnode_build_info{job="raftnode",instance="a",version="1",raft_cluster="one"}', values: 1x70}
      - {series: 'raftnode_build_info{job="raftnode",instance="c",version="2",raft_cluster="two"}', values: 1x70}
      - {series: 'raftnode_build_info{job="raftnode",instance="d",version="2",raft_cluster="two"}', values: 1x2 stale}
      - {series: 'raftnode_build_info{job="raftnode",instance="new",version="2"}', values: 1x9 stale}
      - {series: 'up{job="raftnode",instance="d"}', values: 1x2 0x70}
      - {series: 'raftnode_has_leader{job="raftnode",instance="a"}', values: 1x70}
      - {series: 'raftnode_has_leader{job="raftnode",instance="c"}', values: 0x70}
      - {series: 'raftnode_has_leader{job="raftnode",instance="new"}', values: 0x9 stale}
      - {series: 'raftnode_backup_last_success_timestamp_seconds{job="raftnode",instance="a"}', values: 3600+60x70}
      - {series: 'raftnode_backup_interval_seconds{job="raftnode",instance="a"}', values: 60x70}
      - {series: 'raftnode_backup_last_success_timestamp_seconds{job="raftnode",instance="c"}', values: 60x70}
      - {series: 'raftnode_backup_interval_seconds{job="raftnode",instance="c"}', values: 60x70}
    alert_rule_test:
      - eval_time: 5m
        alertname: RaftnodeNoLeader
        exp_alerts:
          - exp_labels: {job: raftnode, raft_cluster: two, severity: critical}
            exp_annotations:
              summary: "Cluster two: no node knows a leader, so nothing can be written. raftnode status says why."
      - eval_time: 60m
        alertname: RaftnodeDown
        exp_alerts:
          - exp_labels: {job: raftnode, instance: d, raft_cluster: two, severity: warning}
            exp_annotations:
              summary: "Cluster two: d does not answer."
      - eval_time: 15m
        alertname: RaftnodeBackupOld
        exp_alerts:
          - exp_labels: {job: raftnode, raft_cluster: two, severity: warning}
            exp_annotations:
              summary: "Cluster two: the last good backup is older than two intervals of its schedule, or the first one is overdue. raftnode backup says why."
      - {eval_time: 65m, alertname: RaftnodeMixedVersions}

  - name: nodes that name no cluster still have alerts
    interval: 1m
    input_series:
      - {series: 'raftnode_build_info{job="raftnode",instance="a",version="1"}', values: 1x9}
      - {series: 'raftnode_has_leader{job="raftnode",instance="a"}', values: 0x9}
    alert_rule_test:
      - eval_time: 5m
        alertname: RaftnodeNoLeader
        exp_alerts:
          - exp_labels: {job: raftnode, severity: critical}
            exp_annotations:
              summary: "Cluster : no node knows a leader, so nothing can be written. raftnode status says why."

  - name: a backlog and a crashed command
    interval: 1m
    input_series:
      - {series: 'raftnode_build_info{job="raftnode",instance="a",version="1",raft_cluster="one"}', values: 1x20}
      - {series: 'raftnode_outbox_events{job="raftnode",instance="a",name="mail"}', values: 50x9 51x9}
      - {series: 'raftnode_outbox_limit_events{job="raftnode",instance="a",name="mail"}', values: 100x20}
      - {series: 'raftnode_crashed_commands{job="raftnode",instance="a",state="waiting"}', values: 0x2 1x2 0x9}
      - {series: 'raftnode_crashed_commands{job="raftnode",instance="a",state="skipped"}', values: 0x5 1x9}
    alert_rule_test:
      - {eval_time: 9m, alertname: RaftnodeOutboxBacklog}
      - eval_time: 16m
        alertname: RaftnodeOutboxBacklog
        exp_alerts:
          - exp_labels: {job: raftnode, name: mail, raft_cluster: one, severity: warning}
            exp_annotations:
              summary: "Cluster one: the outbox mail is more than half full. Check its receiver."
      - eval_time: 4m
        alertname: RaftnodeCommandCrashed
        exp_alerts:
          - exp_labels: {job: raftnode, raft_cluster: one, severity: critical}
            exp_annotations:
              summary: "Cluster one: a command has crashed nodes, which wait for a decision. raftnode status says what to do."
      - {eval_time: 7m, alertname: RaftnodeCommandCrashed}
      - eval_time: 7m
        alertname: RaftnodeCommandSkipped
        exp_alerts:
          - exp_labels: {job: raftnode, raft_cluster: one, severity: warning}
            exp_annotations:
              summary: "Cluster one: it has skipped a command that crashed nodes. Fix the cause, and run raftnode crash dismiss."
