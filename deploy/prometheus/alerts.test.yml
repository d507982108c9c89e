# Each alert has one case in which it must fire and one in which it must not. Run with:
#   promtool test rules alerts.test.yml
# promtool evaluates every rule at every step, so a case ends soon after its alert would fire.
rule_files: [recording.yml, alerts.yml]
evaluation_interval: 10s
tests:
  - name: NodeDown fires
    interval: 10s
    input_series:
      - series: 'up{job="odradek",instance="n1"}'
        values: '1x12'
      - series: 'up{job="odradek",instance="n2"}'
        values: '1x12'
      - series: 'up{job="odradek",instance="n3"}'
        values: '1x3 0x8'
    promql_expr_test:
      - expr: count(ALERTS{alertname="NodeDown", alertstate="firing"}) > bool 0
        eval_time: 120s
        exp_samples: [{labels: '{}', value: 1}]
  - name: NodeDown stays quiet
    interval: 10s
    input_series:
      - series: 'up{job="odradek",instance="n1"}'
        values: '1x12'
      - series: 'up{job="odradek",instance="n2"}'
        values: '1x12'
      - series: 'up{job="odradek",instance="n3"}'
        values: '1x12'
    promql_expr_test:
      - expr: count(ALERTS{alertname="NodeDown", alertstate="firing"}) > bool 0
        eval_time: 120s
        exp_samples: []
  - name: MetadataLogStalled fires
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="metadata-log-stalled",resource="node-1"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="MetadataLogStalled", alertstate="firing", resource="node-1"}) > bool 0
        eval_time: 200s
        exp_samples: [{labels: '{}', value: 1}]
  - name: MetadataLogStalled stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="file-descriptors-exhausted",resource="node-1"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="MetadataLogStalled", alertstate="firing", resource="node-1"}) > bool 0
        eval_time: 200s
        exp_samples: []
  - name: CoordinatorUnavailable fires
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="coordinator-unavailable",resource="__consumer_offsets-7"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="CoordinatorUnavailable", alertstate="firing", resource="__consumer_offsets-7"}) > bool 0
        eval_time: 200s
        exp_samples: [{labels: '{}', value: 1}]
  - name: CoordinatorUnavailable stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="metadata-log-stalled",resource="__consumer_offsets-7"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="CoordinatorUnavailable", alertstate="firing", resource="__consumer_offsets-7"}) > bool 0
        eval_time: 200s
        exp_samples: []
  - name: CorruptRecords fires
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="corrupt-records",resource="orders-0",offsets="60-79,150"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="CorruptRecords", alertstate="firing", resource="orders-0", offsets="60-79,150"}) > bool 0
        eval_time: 200s
        exp_samples: [{labels: '{}', value: 1}]
  - name: CorruptRecords stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="coordinator-unavailable",resource="orders-0",offsets="60-79,150"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="CorruptRecords", alertstate="firing", resource="orders-0", offsets="60-79,150"}) > bool 0
        eval_time: 200s
        exp_samples: []
  - name: LastStableOffsetStuck fires
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="last-stable-offset-stuck",resource="orders-0"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="LastStableOffsetStuck", alertstate="firing", resource="orders-0"}) > bool 0
        eval_time: 200s
        exp_samples: [{labels: '{}', value: 1}]
  - name: LastStableOffsetStuck stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="corrupt-records",resource="orders-0"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="LastStableOffsetStuck", alertstate="firing", resource="orders-0"}) > bool 0
        eval_time: 200s
        exp_samples: []
  - name: ObjectStoreUnavailable fires
    interval: 10s
    input_series:
      - series: 'odradek_store_outage_disk_seconds{job="odradek",instance="n1"}'
        values: '9000-10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ObjectStoreUnavailable", alertstate="firing"}) > bool 0
        eval_time: 200s
        exp_samples: [{labels: '{}', value: 1}]
  - name: ObjectStoreUnavailable stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_store_outage_disk_seconds{job="odradek",instance="n1"}'
        values: '9000 9000 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ObjectStoreUnavailable", alertstate="firing"}) > bool 0
        eval_time: 200s
        exp_samples: []
  - name: BackupFailed fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="backup-failed"}'
        values: '0x96'
    promql_expr_test:
      - expr: count(ALERTS{alertname="BackupFailed", alertstate="firing"}) > bool 0
        eval_time: 960s
        exp_samples: [{labels: '{}', value: 1}]
  - name: BackupFailed stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="backup-failed"}'
        values: '0x3 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="BackupFailed", alertstate="firing"}) > bool 0
        eval_time: 960s
        exp_samples: []
  - name: BackupOverdue fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="backup-overdue"}'
        values: '0x96'
    promql_expr_test:
      - expr: count(ALERTS{alertname="BackupOverdue", alertstate="firing"}) > bool 0
        eval_time: 960s
        exp_samples: [{labels: '{}', value: 1}]
  - name: BackupOverdue stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="backup-overdue"}'
        values: '0x3 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="BackupOverdue", alertstate="firing"}) > bool 0
        eval_time: 960s
        exp_samples: []
  - name: RestoreStalled fires
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="restore-stalled",resource="ledger-0"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="RestoreStalled", alertstate="firing"}) > bool 0
        eval_time: 200s
        exp_samples: [{labels: '{}', value: 1}]
  - name: RestoreStalled stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="tier-damaged",resource="ledger-0"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="RestoreStalled", alertstate="firing"}) > bool 0
        eval_time: 200s
        exp_samples: []
  - name: MirrorStalled fires
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="mirror-stalled",resource="ledger-0"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="MirrorStalled", alertstate="firing"}) > bool 0
        eval_time: 200s
        exp_samples: [{labels: '{}', value: 1}]
  - name: MirrorStalled stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="tier-damaged",resource="ledger-0"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="MirrorStalled", alertstate="firing"}) > bool 0
        eval_time: 200s
        exp_samples: []
  - name: LinkDown fires
    interval: 10s
    input_series:
      - series: 'odradek_link_down{job="odradek",instance="n1",from="1",to="2",cause="dns"}'
        values: '1+0x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="LinkDown", alertstate="firing", from="1", to="2", cause="dns"}) > bool 0
        eval_time: 100s
        exp_samples: [{labels: '{}', value: 1}]
  - name: LinkDown stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_link_down{job="odradek",instance="n1",from="1",to="2",cause="dns"}'
        values: '1+0x3 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="LinkDown", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: []
  - name: SlowNode fires
    interval: 10s
    input_series:
      - series: 'odradek_node_demoted{job="odradek",instance="n1",broker="2",cause="disk"}'
        values: '1+0x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="SlowNode", alertstate="firing", broker="2", cause="disk"}) > bool 0
        eval_time: 100s
        exp_samples: [{labels: '{}', value: 1}]
  - name: SlowNode stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_node_demoted{job="odradek",instance="n1",broker="2",cause="disk"}'
        values: '1+0x3 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="SlowNode", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: []
  - name: TierDamaged fires
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="tier-damaged",resource="orders-0"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="TierDamaged", alertstate="firing"}) > bool 0
        eval_time: 200s
        exp_samples: [{labels: '{}', value: 1}]
  - name: TierDamaged stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="corrupt-records",resource="orders-0"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="TierDamaged", alertstate="firing"}) > bool 0
        eval_time: 200s
        exp_samples: []
  - name: BackupDamaged fires
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="backup-damaged",resource="orders-0"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="BackupDamaged", alertstate="firing"}) > bool 0
        eval_time: 200s
        exp_samples: [{labels: '{}', value: 1}]
  - name: BackupDamaged stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="corrupt-records",resource="orders-0"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="BackupDamaged", alertstate="firing"}) > bool 0
        eval_time: 200s
        exp_samples: []
  - name: ObjectStoreContested fires
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="object-store-contested",resource="cluster"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ObjectStoreContested", alertstate="firing"}) > bool 0
        eval_time: 200s
        exp_samples: [{labels: '{}', value: 1}]
  - name: ObjectStoreContested stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="corrupt-records",resource="cluster"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ObjectStoreContested", alertstate="firing"}) > bool 0
        eval_time: 200s
        exp_samples: []
  - name: PartitionNotWritable fires
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="partition-not-writable",resource="orders-0"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="PartitionNotWritable", alertstate="firing", resource="orders-0"}) > bool 0
        eval_time: 200s
        exp_samples: [{labels: '{}', value: 1}]
  - name: PartitionNotWritable stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="last-stable-offset-stuck",resource="orders-0"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="PartitionNotWritable", alertstate="firing", resource="orders-0"}) > bool 0
        eval_time: 200s
        exp_samples: []
  - name: DiskFull fires
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="disk-full",resource="/data"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="DiskFull", alertstate="firing", resource="/data"}) > bool 0
        eval_time: 200s
        exp_samples: [{labels: '{}', value: 1}]
  - name: DiskFull stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="partition-not-writable",resource="/data"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="DiskFull", alertstate="firing", resource="/data"}) > bool 0
        eval_time: 200s
        exp_samples: []
  - name: ReplicaOffline fires
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="replica-offline",resource="orders-0"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ReplicaOffline", alertstate="firing", resource="orders-0"}) > bool 0
        eval_time: 200s
        exp_samples: [{labels: '{}', value: 1}]
  - name: ReplicaOffline stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="disk-full",resource="orders-0"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ReplicaOffline", alertstate="firing", resource="orders-0"}) > bool 0
        eval_time: 200s
        exp_samples: []
  - name: FileDescriptorsExhausted fires
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="file-descriptors-exhausted",resource="node-1"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="FileDescriptorsExhausted", alertstate="firing", resource="node-1"}) > bool 0
        eval_time: 200s
        exp_samples: [{labels: '{}', value: 1}]
  - name: FileDescriptorsExhausted stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_health_finding_seconds{job="odradek",instance="n1",kind="replica-offline",resource="node-1"}'
        values: '0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="FileDescriptorsExhausted", alertstate="firing", resource="node-1"}) > bool 0
        eval_time: 200s
        exp_samples: []
  - name: NoController fires
    interval: 10s
    input_series:
      - series: 'odradek_controller_active{job="odradek",instance="n1"}'
        values: '1x3 0x6'
    promql_expr_test:
      - expr: count(ALERTS{alertname="NoController", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: [{labels: '{}', value: 1}]
  - name: NoController stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_controller_active{job="odradek",instance="n1"}'
        values: '1x10'
    promql_expr_test:
      - expr: count(ALERTS{alertname="NoController", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: []
  - name: NoController fires though another cluster has one
    interval: 10s
    input_series:
      - series: 'odradek_controller_active{job="odradek",instance="n1",cluster="a"}'
        values: '1x10'
      - series: 'odradek_controller_active{job="odradek",instance="n2",cluster="b"}'
        values: '1x3 0x6'
    promql_expr_test:
      - expr: count(ALERTS{alertname="NoController", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: [{labels: '{}', value: 1}]
  - name: ManyControllers stays quiet for one in each of two clusters
    interval: 10s
    input_series:
      - series: 'odradek_controller_active{job="odradek",instance="n1",cluster="a"}'
        values: '1x10'
      - series: 'odradek_controller_active{job="odradek",instance="n2",cluster="b"}'
        values: '1x10'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ManyControllers", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: []
  - name: The last samples of a node that stopped while Prometheus was down are ignored
    interval: 10s
    input_series:
      - {series: 'up{job="odradek",instance="n1"}', values: '1 0x12'}
      - {series: 'odradek_findings{instance="n1"}', values: '0'}
      - {series: 'odradek_controller_active{instance="n1"}', values: '1'}
      - {series: 'odradek_raft_state{instance="n1",state="leader"}', values: '1'}
      - {series: 'up{job="other",instance="n2"}', values: '0x12'}
      - {series: 'odradek_findings{instance="n2"}', values: '0x12'}
      - {series: 'odradek_controller_active{instance="n2"}', values: '0 1x12'}
      - {series: 'odradek_raft_state{instance="n2",state="leader"}', values: '1x12'}
      - {series: 'odradek_raft_state{instance="n3",state="follower"}', values: '1x12'}
      - {series: 'odradek_raft_voters{instance="n2"}', values: '3x12'}
    promql_expr_test:
      - expr: count by (alertname, url) (ALERTS{alertstate="firing"} or odradek:manual)
        eval_time: 110s
        exp_samples:
          - {labels: '{alertname="NodeDown"}', value: 1}
          - {labels: '{alertname="QuorumAtRisk"}', value: 1}
          - {labels: '{url="http://n2/"}', value: 1}
  - name: VerifyDown fires for a target that discovery has dropped
    interval: 1m
    input_series:
      - {series: 'up{job="odradek-verify",instance="v"}', values: '1 1 stale'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="VerifyDown", alertstate="firing"})
        eval_time: 8m
        exp_samples: [{labels: '{}', value: 1}]
  - name: ManyControllers fires
    interval: 10s
    input_series:
      - series: 'odradek_controller_active{job="odradek",instance="n1"}'
        values: '1x10'
      - series: 'odradek_controller_active{job="odradek",instance="n2"}'
        values: '0x3 1x6'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ManyControllers", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: [{labels: '{}', value: 1}]
  - name: ManyControllers stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_controller_active{job="odradek",instance="n1"}'
        values: '1x10'
      - series: 'odradek_controller_active{job="odradek",instance="n2"}'
        values: '0x10'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ManyControllers", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: []
  # Three of the five nodes are voters.
  - name: QuorumAtRisk fires
    interval: 10s
    input_series:
      - series: 'odradek_raft_state{job="odradek",instance="n1",state="leader"}'
        values: '1x45'
      - series: 'odradek_raft_state{job="odradek",instance="n2",state="follower"}'
        values: '1x45'
      - series: 'odradek_raft_state{job="odradek",instance="n3",state="follower"}'
        values: '1x3 _x42'
      - series: 'odradek_raft_state{job="odradek",instance="n4",state="observer"}'
        values: '1x45'
      - series: 'odradek_raft_state{job="odradek",instance="n5",state="observer"}'
        values: '1x45'
      - series: 'odradek_raft_voters{job="odradek",instance="n1"}'
        values: '3x45'
      - series: 'odradek_raft_voters{job="odradek",instance="n4"}'
        values: '3x45'
    promql_expr_test:
      - expr: count(ALERTS{alertname="QuorumAtRisk", alertstate="firing"}) > bool 0
        eval_time: 450s
        exp_samples: [{labels: '{}', value: 1}]
  # Only nodes that are not voters are down.
  - name: QuorumAtRisk stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_raft_state{job="odradek",instance="n1",state="leader"}'
        values: '1x45'
      - series: 'odradek_raft_state{job="odradek",instance="n2",state="follower"}'
        values: '1x45'
      - series: 'odradek_raft_state{job="odradek",instance="n3",state="follower"}'
        values: '1x45'
      - series: 'odradek_raft_state{job="odradek",instance="n4",state="observer"}'
        values: '1x3 _x42'
      - series: 'odradek_raft_state{job="odradek",instance="n5",state="observer"}'
        values: '1x3 _x42'
      - series: 'odradek_raft_voters{job="odradek",instance="n1"}'
        values: '3x45'
    promql_expr_test:
      - expr: count(ALERTS{alertname="QuorumAtRisk", alertstate="firing"}) > bool 0
        eval_time: 450s
        exp_samples: []
  - name: OfflinePartitions fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="offline-partitions"}'
        values: '0x10'
    promql_expr_test:
      - expr: count(ALERTS{alertname="OfflinePartitions", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: [{labels: '{}', value: 1}]
  - name: OfflinePartitions names the topics in one alert
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{cluster="a",kind="offline-partitions",resource="cluster"}'
        values: '0x6'
      - series: 'odradek_finding_seconds{cluster="a",kind="offline-partitions",resource="cluster",topic="orders"}'
        values: '0x6'
      - series: 'odradek_finding_seconds{cluster="a",kind="offline-partitions",resource="cluster",topic="audit"}'
        values: '0x6'
    alert_rule_test:
      - alertname: OfflinePartitions
        eval_time: 60s
        exp_alerts:
          - exp_labels: {cluster: a, severity: critical}
            exp_annotations:
              summary: 'Some partitions have no leader. Their topics include audit, orders.'
              description: 'Clients cannot produce to or consume from these partitions.'
              runbook_url: 'docs/operate/runbooks.md#offlinepartitions'
  - name: OfflinePartitions stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="offline-partitions"}'
        values: '0x3 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="OfflinePartitions", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: []
  - name: MetadataStale fires
    interval: 10s
    input_series:
      - series: 'odradek_metadata_lag_entries{job="odradek",instance="n1"}'
        values: '0x3 500x8'
    promql_expr_test:
      - expr: count(ALERTS{alertname="MetadataStale", alertstate="firing"}) > bool 0
        eval_time: 120s
        exp_samples: [{labels: '{}', value: 1}]
  - name: MetadataStale stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_metadata_lag_entries{job="odradek",instance="n1"}'
        values: '50x12'
    promql_expr_test:
      - expr: count(ALERTS{alertname="MetadataStale", alertstate="firing"}) > bool 0
        eval_time: 120s
        exp_samples: []
  - name: RaftPeerBehind fires
    interval: 10s
    input_series:
      - series: 'odradek_raft_peer_lag_entries{job="odradek",instance="n1",peer="2"}'
        values: '0x3 5000x8'
    promql_expr_test:
      - expr: count(ALERTS{alertname="RaftPeerBehind", alertstate="firing"}) > bool 0
        eval_time: 120s
        exp_samples: [{labels: '{}', value: 1}]
  - name: RaftPeerBehind stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_raft_peer_lag_entries{job="odradek",instance="n1",peer="2"}'
        values: '900x12'
    promql_expr_test:
      - expr: count(ALERTS{alertname="RaftPeerBehind", alertstate="firing"}) > bool 0
        eval_time: 120s
        exp_samples: []
  - name: UncleanElection fires
    interval: 1m
    input_series:
      - series: 'odradek_leader_elections_total{job="odradek",instance="n1",type="unclean"}'
        values: '0x5 1x1'
    promql_expr_test:
      - expr: count(ALERTS{alertname="UncleanElection", alertstate="firing"}) > bool 0
        eval_time: 7m
        exp_samples: [{labels: '{}', value: 1}]
  - name: UncleanElection stays quiet
    interval: 1m
    input_series:
      - series: 'odradek_leader_elections_total{job="odradek",instance="n1",type="unclean"}'
        values: '3x7'
      - series: 'odradek_leader_elections_total{job="odradek",instance="n1",type="failover"}'
        values: '0+1x7'
    promql_expr_test:
      - expr: count(ALERTS{alertname="UncleanElection", alertstate="firing"}) > bool 0
        eval_time: 7m
        exp_samples: []
  - name: RaftLeaderChanges fires
    interval: 10s
    input_series:
      - series: 'odradek_raft_term{job="odradek",instance="n1"}'
        values: '1x4 2x4 3x4 4x4 5x4 6x5'
    promql_expr_test:
      - expr: count(ALERTS{alertname="RaftLeaderChanges", alertstate="firing"}) > bool 0
        eval_time: 300s
        exp_samples: [{labels: '{}', value: 1}]
  - name: RaftLeaderChanges stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_raft_term{job="odradek",instance="n1"}'
        values: '7x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="RaftLeaderChanges", alertstate="firing"}) > bool 0
        eval_time: 300s
        exp_samples: []
  - name: UnderMinIsr fires
    interval: 10s
    input_series:
      - series: 'odradek_partitions_under_min_isr{job="odradek",instance="n1"}'
        values: '0x3 1x6'
    promql_expr_test:
      - expr: count(ALERTS{alertname="UnderMinIsr", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: [{labels: '{}', value: 1}]
  - name: UnderMinIsr stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_partitions_under_min_isr{job="odradek",instance="n1"}'
        values: '0x10'
    promql_expr_test:
      - expr: count(ALERTS{alertname="UnderMinIsr", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: []
  - name: SinglePointOfFailure fires
    interval: 10s
    input_series:
      - series: 'odradek_health_warnings{job="odradek",instance="n1",kind="single-point-of-failure"}'
        values: '1x66'
    promql_expr_test:
      - expr: count(ALERTS{alertname="SinglePointOfFailure", alertstate="firing"}) > bool 0
        eval_time: 660s
        exp_samples: [{labels: '{}', value: 1}]
  - name: SinglePointOfFailure stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_health_warnings{job="odradek",instance="n1",kind="uneven-placement"}'
        values: '1x66'
    promql_expr_test:
      - expr: count(ALERTS{alertname="SinglePointOfFailure", alertstate="firing"}) > bool 0
        eval_time: 660s
        exp_samples: []
  - name: RecordsMissing fires
    interval: 10s
    input_series:
      - series: 'odradek_health_warnings{job="odradek",instance="n1",kind="records-missing"}'
        values: '1x12'
    promql_expr_test:
      - expr: count(ALERTS{alertname="RecordsMissing", alertstate="firing"}) > bool 0
        eval_time: 120s
        exp_samples: [{labels: '{}', value: 1}]
  - name: RecordsMissing stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_health_warnings{job="odradek",instance="n1",kind="uneven-placement"}'
        values: '1x12'
    promql_expr_test:
      - expr: count(ALERTS{alertname="RecordsMissing", alertstate="firing"}) > bool 0
        eval_time: 120s
        exp_samples: []
  - name: UnderReplicated fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="under-replicated-partitions"}'
        values: '0x12'
    promql_expr_test:
      - expr: count(ALERTS{alertname="UnderReplicated", alertstate="firing"}) > bool 0
        eval_time: 120s
        exp_samples: [{labels: '{}', value: 1}]
  - name: UnderReplicated stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="under-replicated-partitions"}'
        values: '0x3 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="UnderReplicated", alertstate="firing"}) > bool 0
        eval_time: 120s
        exp_samples: []
  - name: IsrFlapping fires
    interval: 1m
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="isr-flapping",broker="2"}'
        values: '0x10'
    promql_expr_test:
      - expr: count(ALERTS{alertname="IsrFlapping", alertstate="firing"}) > bool 0
        eval_time: 10m
        exp_samples: [{labels: '{}', value: 1}]
  - name: IsrFlapping stays quiet
    interval: 1m
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="isr-flapping",broker="2"}'
        values: '0x3 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="IsrFlapping", alertstate="firing"}) > bool 0
        eval_time: 10m
        exp_samples: []
  - name: ReplicaBehind fires
    interval: 10s
    input_series:
      - series: 'odradek_replica_lag_seconds{job="odradek",instance="n1",follower="2"}'
        values: '0x3 60x8'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ReplicaBehind", alertstate="firing"}) > bool 0
        eval_time: 120s
        exp_samples: [{labels: '{}', value: 1}]
  - name: ReplicaBehind stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_replica_lag_seconds{job="odradek",instance="n1",follower="2"}'
        values: '5x12'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ReplicaBehind", alertstate="firing"}) > bool 0
        eval_time: 120s
        exp_samples: []
  - name: LeaderLacksRecords fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="leader-lacks-records"}'
        values: '0x10'
    promql_expr_test:
      - expr: count(ALERTS{alertname="LeaderLacksRecords", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: [{labels: '{}', value: 1}]
  - name: LeaderLacksRecords stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="leader-lacks-records"}'
        values: '0x3 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="LeaderLacksRecords", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: []
  - name: RecordsSetAside fires
    interval: 10s
    input_series:
      - series: 'odradek_replica_copies_aside_total{job="odradek",instance="n1"}'
        values: '0x3 1x6'
    promql_expr_test:
      - expr: count(ALERTS{alertname="RecordsSetAside", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: [{labels: '{}', value: 1}]
  - name: RecordsSetAside stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_replica_copies_aside_total{job="odradek",instance="n1"}'
        values: '1x10'
    promql_expr_test:
      - expr: count(ALERTS{alertname="RecordsSetAside", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: []
  - name: ReplicaWithoutRoom fires
    interval: 10s
    input_series:
      - series: 'odradek_replicas_without_room{job="odradek",instance="n1"}'
        values: '0x3 1x6'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ReplicaWithoutRoom", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: [{labels: '{}', value: 1}]
  - name: ReplicaWithoutRoom stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_replicas_without_room{job="odradek",instance="n1"}'
        values: '0x10'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ReplicaWithoutRoom", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: []
  - name: DiskLow fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="disk-filling",condition="low",resource="/d"}'
        values: '0x36'
    promql_expr_test:
      - expr: count(ALERTS{alertname="DiskLow", alertstate="firing"}) > bool 0
        eval_time: 360s
        exp_samples: [{labels: '{}', value: 1}]
  - name: DiskLow stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="disk-filling",condition="low",resource="/d"}'
        values: '0x3 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="DiskLow", alertstate="firing"}) > bool 0
        eval_time: 360s
        exp_samples: []
  - name: DiskFullIn4h fires
    interval: 1m
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="disk-filling",condition="forecast",resource="/d"}'
        values: '0x7'
    promql_expr_test:
      - expr: count(ALERTS{alertname="DiskFullIn4h", alertstate="firing"}) > bool 0
        eval_time: 7m
        exp_samples: [{labels: '{}', value: 1}]
  - name: DiskFullIn4h stays quiet
    interval: 1m
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="disk-filling",condition="forecast",resource="/d"}'
        values: '0x3 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="DiskFullIn4h", alertstate="firing"}) > bool 0
        eval_time: 7m
        exp_samples: []
  - name: DirReadonly fires
    interval: 10s
    input_series:
      - series: 'odradek_disk_readonly{job="odradek",instance="n1",dir="/d"}'
        values: '0x3 1x6'
    promql_expr_test:
      - expr: count(ALERTS{alertname="DirReadonly", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: [{labels: '{}', value: 1}]
  - name: DirReadonly stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_disk_readonly{job="odradek",instance="n1",dir="/d"}'
        values: '0x10'
    promql_expr_test:
      - expr: count(ALERTS{alertname="DirReadonly", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: []
  - name: LogCorruption fires
    interval: 10s
    input_series:
      - series: 'odradek_log_corruptions_total{job="odradek",instance="n1",action="refused"}'
        values: '0x3 1x6'
    promql_expr_test:
      - expr: count(ALERTS{alertname="LogCorruption", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: [{labels: '{}', value: 1}]
  - name: LogCorruption stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_log_corruptions_total{job="odradek",instance="n1",action="truncated"}'
        values: '0x3 1x6'
    promql_expr_test:
      - expr: count(ALERTS{alertname="LogCorruption", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: []
  - name: LogFailed fires
    interval: 10s
    input_series:
      - series: 'odradek_log_failed{job="odradek",instance="n1"}'
        values: '0x3 1x6'
    promql_expr_test:
      - expr: count(ALERTS{alertname="LogFailed", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: [{labels: '{}', value: 1}]
  - name: LogFailed stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_log_failed{job="odradek",instance="n1"}'
        values: '0x10'
    promql_expr_test:
      - expr: count(ALERTS{alertname="LogFailed", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: []
  - name: SettingsDiffer fires
    interval: 1m
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="settings-differ"}'
        values: '0x65'
    promql_expr_test:
      - expr: count(ALERTS{alertname="SettingsDiffer", alertstate="firing"}) > bool 0
        eval_time: 65m
        exp_samples: [{labels: '{}', value: 1}]
  - name: SettingsDiffer stays quiet
    interval: 1m
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="settings-differ"}'
        values: '0x30 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="SettingsDiffer", alertstate="firing"}) > bool 0
        eval_time: 65m
        exp_samples: []
  - name: ClockOff fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="clock-off"}'
        values: '0x36'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ClockOff", alertstate="firing"}) > bool 0
        eval_time: 360s
        exp_samples: [{labels: '{}', value: 1}]
  - name: ClockOff stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="clock-off"}'
        values: '0x3 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ClockOff", alertstate="firing"}) > bool 0
        eval_time: 360s
        exp_samples: []
  - name: CertificateEnds fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="certificate-expiring"}'
        values: '0x36'
    promql_expr_test:
      - expr: count(ALERTS{alertname="CertificateEnds", alertstate="firing"}) > bool 0
        eval_time: 360s
        exp_samples: [{labels: '{}', value: 1}]
  - name: CertificateEnds stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="certificate-expiring"}'
        values: '0x3 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="CertificateEnds", alertstate="firing"}) > bool 0
        eval_time: 360s
        exp_samples: []
  - name: ProduceSlow fires
    interval: 10s
    input_series:
      - series: 'odradek_request_duration_seconds_bucket{job="odradek",instance="n1",api="Produce",le="0.512"}'
        values: '0+1x36'
      - series: 'odradek_request_duration_seconds_bucket{job="odradek",instance="n1",api="Produce",le="1.024"}'
        values: '0+10x36'
      - series: 'odradek_request_duration_seconds_bucket{job="odradek",instance="n1",api="Produce",le="+Inf"}'
        values: '0+10x36'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ProduceSlow", alertstate="firing"}) > bool 0
        eval_time: 360s
        exp_samples: [{labels: '{}', value: 1}]
  - name: ProduceSlow stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_request_duration_seconds_bucket{job="odradek",instance="n1",api="Produce",le="0.002"}'
        values: '0+10x36'
      - series: 'odradek_request_duration_seconds_bucket{job="odradek",instance="n1",api="Produce",le="+Inf"}'
        values: '0+10x36'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ProduceSlow", alertstate="firing"}) > bool 0
        eval_time: 360s
        exp_samples: []
  - name: FetchSlow fires
    interval: 10s
    input_series:
      - series: 'odradek_request_duration_seconds_bucket{job="odradek",instance="n1",api="Fetch",le="1.024"}'
        values: '0+1x36'
      - series: 'odradek_request_duration_seconds_bucket{job="odradek",instance="n1",api="Fetch",le="2.048"}'
        values: '0+10x36'
      - series: 'odradek_request_duration_seconds_bucket{job="odradek",instance="n1",api="Fetch",le="+Inf"}'
        values: '0+10x36'
    promql_expr_test:
      - expr: count(ALERTS{alertname="FetchSlow", alertstate="firing"}) > bool 0
        eval_time: 360s
        exp_samples: [{labels: '{}', value: 1}]
  - name: FetchSlow stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_request_duration_seconds_bucket{job="odradek",instance="n1",api="Fetch",le="0.512"}'
        values: '0+10x36'
      - series: 'odradek_request_duration_seconds_bucket{job="odradek",instance="n1",api="Fetch",le="+Inf"}'
        values: '0+10x36'
    promql_expr_test:
      - expr: count(ALERTS{alertname="FetchSlow", alertstate="firing"}) > bool 0
        eval_time: 360s
        exp_samples: []
  - name: RequestErrors fires
    interval: 10s
    input_series:
      - series: 'odradek_requests_total{job="odradek",instance="n1",api="Fetch",result="ok"}'
        values: '0+100x36'
      - series: 'odradek_requests_total{job="odradek",instance="n1",api="Fetch",result="error"}'
        values: '0+10x36'
      - series: 'odradek_requests_rejected_total{job="odradek",instance="n1",api="Fetch"}'
        values: '0+10x36'
    promql_expr_test:
      - expr: count(ALERTS{alertname="RequestErrors", alertstate="firing"}) > bool 0
        eval_time: 360s
        exp_samples: [{labels: '{}', value: 1}]
  - name: RequestErrors stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_requests_total{job="odradek",instance="n1",api="Fetch",result="ok"}'
        values: '0+1000x36'
      - series: 'odradek_requests_total{job="odradek",instance="n1",api="Fetch",result="error"}'
        values: '0+1x36'
      - series: 'odradek_requests_rejected_total{job="odradek",instance="n1",api="Fetch"}'
        values: '0+1x36'
    promql_expr_test:
      - expr: count(ALERTS{alertname="RequestErrors", alertstate="firing"}) > bool 0
        eval_time: 360s
        exp_samples: []
  - name: EventLoopBlocked fires
    interval: 10s
    input_series:
      - series: 'nodejs_eventloop_lag_p99_seconds{job="odradek",instance="n1"}'
        values: '0.01x3 0.5x14'
    promql_expr_test:
      - expr: count(ALERTS{alertname="EventLoopBlocked", alertstate="firing"}) > bool 0
        eval_time: 180s
        exp_samples: [{labels: '{}', value: 1}]
  - name: EventLoopBlocked stays quiet
    interval: 10s
    input_series:
      - series: 'nodejs_eventloop_lag_p99_seconds{job="odradek",instance="n1"}'
        values: '0.02x18'
    promql_expr_test:
      - expr: count(ALERTS{alertname="EventLoopBlocked", alertstate="firing"}) > bool 0
        eval_time: 180s
        exp_samples: []
  # The node runs in a container with 1 GiB of memory.
  - name: HeapNearLimit fires
    interval: 10s
    input_series:
      - series: 'nodejs_heap_size_used_bytes{job="odradek",instance="n1"}'
        values: '500000000x36'
      - series: 'odradek_heap_limit_bytes{job="odradek",instance="n1"}'
        values: '540000000x36'
    promql_expr_test:
      - expr: count(ALERTS{alertname="HeapNearLimit", alertstate="firing"}) > bool 0
        eval_time: 360s
        exp_samples: [{labels: '{}', value: 1}]
  - name: HeapNearLimit stays quiet
    interval: 10s
    input_series:
      - series: 'nodejs_heap_size_used_bytes{job="odradek",instance="n1"}'
        values: '1600000000x36'
      - series: 'odradek_heap_limit_bytes{job="odradek",instance="n1"}'
        values: '4300000000x36'
    promql_expr_test:
      - expr: count(ALERTS{alertname="HeapNearLimit", alertstate="firing"}) > bool 0
        eval_time: 360s
        exp_samples: []
  - name: ClientStateNearLimit fires
    interval: 15s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="client-state-near-limit",resource="node-1"}'
        values: '0+15x20'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ClientStateNearLimit", alertstate="firing"}) > bool 0
        eval_time: 3m
        exp_samples: [{labels: '{}', value: 1}]
  - name: ClientStateNearLimit stays quiet
    interval: 15s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="clock-off",resource="node-1"}'
        values: '0+15x20'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ClientStateNearLimit", alertstate="firing"}) > bool 0
        eval_time: 3m
        exp_samples: []
  - name: FdNearLimit fires
    interval: 10s
    input_series:
      - series: 'process_open_fds{job="odradek",instance="n1"}'
        values: '950x12'
      - series: 'process_max_fds{job="odradek",instance="n1"}'
        values: '1000x12'
    promql_expr_test:
      - expr: count(ALERTS{alertname="FdNearLimit", alertstate="firing"}) > bool 0
        eval_time: 120s
        exp_samples: [{labels: '{}', value: 1}]
  - name: FdNearLimit stays quiet
    interval: 10s
    input_series:
      - series: 'process_open_fds{job="odradek",instance="n1"}'
        values: '100x12'
      - series: 'process_max_fds{job="odradek",instance="n1"}'
        values: '1000x12'
    promql_expr_test:
      - expr: count(ALERTS{alertname="FdNearLimit", alertstate="firing"}) > bool 0
        eval_time: 120s
        exp_samples: []
  - name: ConsumerLagGrowing fires
    interval: 1m
    input_series:
      - series: 'odradek_group_lag_records{job="odradek",instance="n1",group="g",topic="t",partition="0"}'
        values: '20000+100x13'
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="consumer-stale",group="g",topic="t"}'
        values: '0x13'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ConsumerLagGrowing", alertstate="firing"}) > bool 0
        eval_time: 13m
        exp_samples: [{labels: '{}', value: 1}]
  - name: ConsumerLagGrowing stays quiet
    interval: 1m
    input_series:
      - series: 'odradek_group_lag_records{job="odradek",instance="n1",group="g",topic="t",partition="0"}'
        values: '50000-100x13'
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="consumer-stale",group="g",topic="t"}'
        values: '0x13'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ConsumerLagGrowing", alertstate="firing"}) > bool 0
        eval_time: 13m
        exp_samples: []
  - name: ConsumerStale fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="consumer-stale",group="g",topic="t"}'
        values: '0x36'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ConsumerStale", alertstate="firing"}) > bool 0
        eval_time: 360s
        exp_samples: [{labels: '{}', value: 1}]
  - name: ConsumerStale stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="consumer-stale",group="g",topic="t"}'
        values: '0x3 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ConsumerStale", alertstate="firing"}) > bool 0
        eval_time: 360s
        exp_samples: []
  - name: TransactionOpenForLong fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="transaction-open-for-long"}'
        values: '0x15'
    promql_expr_test:
      - expr: count(ALERTS{alertname="TransactionOpenForLong", alertstate="firing"}) > bool 0
        eval_time: 150s
        exp_samples: [{labels: '{}', value: 1}]
  - name: TransactionOpenForLong stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="transaction-open-for-long"}'
        values: '0x3 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="TransactionOpenForLong", alertstate="firing"}) > bool 0
        eval_time: 150s
        exp_samples: []
  - name: GroupEmptyWithLag fires
    interval: 1m
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="consumer-stale",condition="stopped",group="g",topic="t"}'
        values: '0x7'
    promql_expr_test:
      - expr: count(ALERTS{alertname="GroupEmptyWithLag", alertstate="firing"}) > bool 0
        eval_time: 7m
        exp_samples: [{labels: '{}', value: 1}]
  - name: GroupEmptyWithLag stays quiet
    interval: 1m
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="consumer-stale",condition="stopped",group="g",topic="t"}'
        values: '0x3 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="GroupEmptyWithLag", alertstate="firing"}) > bool 0
        eval_time: 7m
        exp_samples: []
  - name: GroupRebalanceStuck fires
    interval: 1m
    input_series:
      - series: 'odradek_group_rebalancing_seconds{job="odradek",instance="n1",group="g"}'
        values: '0+60x20'
    promql_expr_test:
      - expr: count(ALERTS{alertname="GroupRebalanceStuck", alertstate="firing"}) > bool 0
        eval_time: 15m
        exp_samples: [{labels: '{}', value: 1}]
  - name: GroupRebalanceStuck stays quiet
    interval: 1m
    input_series:
      - series: 'odradek_group_rebalancing_seconds{job="odradek",instance="n1",group="g"}'
        values: '0+60x9 0+60x9'
    promql_expr_test:
      - expr: count(ALERTS{alertname="GroupRebalanceStuck", alertstate="firing"}) > bool 0
        eval_time: 15m
        exp_samples: []
  - name: DeadLettersBlocked fires
    interval: 1m
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="dead-letters-blocked",group="g",topic="t"}'
        values: '0x7'
    promql_expr_test:
      - expr: count(ALERTS{alertname="DeadLettersBlocked", alertstate="firing"}) > bool 0
        eval_time: 7m
        exp_samples: [{labels: '{}', value: 1}]
  - name: DeadLettersBlocked fires with one scrape a minute, between the evaluations
    interval: 20s
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="dead-letters-blocked",group="g",topic="t"}'
        values: '_ 1 _ _ 1 _ _ 1 _ _ 1 _ _ 1 _ _ 1 _ _ 1 _'
    promql_expr_test:
      - expr: count(ALERTS{alertname="DeadLettersBlocked", alertstate="firing"}) > bool 0
        eval_time: 7m
        exp_samples: [{labels: '{}', value: 1}]
  - name: DeadLettersBlocked stays quiet
    interval: 1m
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="dead-letters-blocked",group="g",topic="t"}'
        values: '0x3 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="DeadLettersBlocked", alertstate="firing"}) > bool 0
        eval_time: 7m
        exp_samples: []
  - name: QueueFull fires
    interval: 1m
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="queue-full",topic="t"}'
        values: '0+60x3'
    promql_expr_test:
      - expr: count(ALERTS{alertname="QueueFull", alertstate="firing"}) > bool 0
        eval_time: 3m
        exp_samples: [{labels: '{}', value: 1}]
  - name: QueueFull stays quiet
    interval: 1m
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="retention-hold-filling",topic="t"}'
        values: '0+60x3'
    promql_expr_test:
      - expr: count(ALERTS{alertname="QueueFull", alertstate="firing"}) > bool 0
        eval_time: 3m
        exp_samples: []
  - name: QueueRetentionHoldFilling fires
    interval: 1m
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="retention-hold-filling",topic="t"}'
        values: '0x7'
    promql_expr_test:
      - expr: count(ALERTS{alertname="QueueRetentionHoldFilling", alertstate="firing"}) > bool 0
        eval_time: 7m
        exp_samples: [{labels: '{}', value: 1}]
  - name: QueueRetentionHoldFilling stays quiet
    interval: 1m
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="retention-hold-filling",topic="t"}'
        values: '0x3 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="QueueRetentionHoldFilling", alertstate="firing"}) > bool 0
        eval_time: 7m
        exp_samples: []
  - name: ShareStateWritesFailing fires
    interval: 1m
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="share-state-writes-failing"}'
        values: '0x7'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ShareStateWritesFailing", alertstate="firing"}) > bool 0
        eval_time: 7m
        exp_samples: [{labels: '{}', value: 1}]
  - name: ShareStateWritesFailing stays quiet
    interval: 1m
    input_series:
      - series: 'odradek_finding_seconds{job="odradek",instance="n1",kind="share-state-writes-failing"}'
        values: '0x3 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ShareStateWritesFailing", alertstate="firing"}) > bool 0
        eval_time: 7m
        exp_samples: []
  - name: NoTraffic fires
    interval: 10s
    input_series:
      - series: 'odradek_topic_records_in_total{job="odradek",instance="n1",topic="t"}'
        values: '0+100x130 13000x620'
      - series: 'odradek_topic_records_in_total{job="odradek",instance="n1",topic="odradek-verify-watch"}'
        values: '0+8x750'
    promql_expr_test:
      - expr: count(ALERTS{alertname="NoTraffic", alertstate="firing"}) > bool 0
        eval_time: 4800s
        exp_samples: [{labels: '{}', value: 1}]
  - name: NoTraffic stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_topic_records_in_total{job="odradek",instance="n1",topic="t"}'
        values: '0+100x750'
    promql_expr_test:
      - expr: count(ALERTS{alertname="NoTraffic", alertstate="firing"}) > bool 0
        eval_time: 4800s
        exp_samples: []
  - name: the throughput of the cluster is the sum over its partitions
    interval: 10s
    input_series:
      - series: 'odradek_partition_records_in_total{instance="n1",topic="t",partition="0"}'
        values: '0+100x30'
      - series: 'odradek_partition_records_in_total{instance="n2",topic="t",partition="1"}'
        values: '0+300x30'
      - series: 'odradek_topic_records_in_total{instance="n1",topic="t"}'
        values: '0+100x30'
      - series: 'odradek_topic_records_in_total{instance="n2",topic="t"}'
        values: '0+300x30'
    promql_expr_test:
      - expr: odradek:records_in:rate1m
        eval_time: 300s
        exp_samples: [{labels: 'odradek:records_in:rate1m', value: 40}]
      - expr: sum(odradek:partition_records_in:rate1m)
        eval_time: 300s
        exp_samples: [{labels: '{}', value: 40}]
  - name: NoNodesScraped fires
    interval: 10s
    input_series:
      - series: 'up{job="other"}'
        values: '1x40'
    promql_expr_test:
      - expr: count(ALERTS{alertname="NoNodesScraped", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: [{labels: '{}', value: 1}]
  - name: NoNodesScraped stays quiet
    interval: 10s
    input_series:
      - series: 'up{job="odradek"}'
        values: '0x40'
    promql_expr_test:
      - expr: count(ALERTS{alertname="NoNodesScraped", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: []
  - name: ClientsNotServed fires
    interval: 10s
    input_series:
      - series: 'odradek_verify_success{broker="2",step="connect"}'
        values: '1x20 0x20'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ClientsNotServed", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: [{labels: '{}', value: 1}]
  - name: ClientsNotServed stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_verify_success{broker="2",step="connect"}'
        values: '1x36 0x3'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ClientsNotServed", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: []
  - name: VerifyDown fires
    interval: 10s
    input_series:
      - series: 'up{job="odradek-verify"}'
        values: '0x40'
    promql_expr_test:
      - expr: count(ALERTS{alertname="VerifyDown", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: [{labels: '{}', value: 1}]
  - name: VerifyDown stays quiet
    interval: 10s
    input_series:
      - series: 'up{job="odradek"}'
        values: '0x40'
    promql_expr_test:
      - expr: count(ALERTS{alertname="VerifyDown", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: []
  - name: LeaderWithoutClients fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="leader-without-clients",instance="n1"}'
        values: '0+10x40'
    promql_expr_test:
      - expr: count(ALERTS{alertname="LeaderWithoutClients", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: [{labels: '{}', value: 1}]
  - name: LeaderWithoutClients stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="leader-without-clients",instance="n1"}'
        values: '0+10x10 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="LeaderWithoutClients", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: []
  - name: TlsHandshakesFailing fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="tls-handshakes-failing",instance="n1"}'
        values: '0+10x40'
    promql_expr_test:
      - expr: count(ALERTS{alertname="TlsHandshakesFailing", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: [{labels: '{}', value: 1}]
  - name: TlsHandshakesFailing stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="tls-handshakes-failing",instance="n1"}'
        values: '0+10x10 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="TlsHandshakesFailing", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: []
  - name: HotPartition fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="hot-partition",instance="n1"}'
        values: '0+10x40'
    promql_expr_test:
      - expr: count(ALERTS{alertname="HotPartition", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: [{labels: '{}', value: 1}]
  - name: HotPartition stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="hot-partition",instance="n1"}'
        values: '0+10x10 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="HotPartition", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: []
  - name: CertificateExpired fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="certificate-expired",instance="n1"}'
        values: '0+10x40'
    promql_expr_test:
      - expr: count(ALERTS{alertname="CertificateExpired", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: [{labels: '{}', value: 1}]
  - name: CertificateExpired stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="certificate-expired",instance="n1"}'
        values: '0+10x10 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="CertificateExpired", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: []
  - name: UnreadRecordsDeleted fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="unread-records-deleted",instance="n1"}'
        values: '0+10x40'
    promql_expr_test:
      - expr: count(ALERTS{alertname="UnreadRecordsDeleted", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: [{labels: '{}', value: 1}]
  - name: UnreadRecordsDeleted stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="unread-records-deleted",instance="n1"}'
        values: '0+10x10 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="UnreadRecordsDeleted", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: []
  - name: StuckConsumer fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="stuck-consumer",instance="n1"}'
        values: '0+10x40'
    promql_expr_test:
      - expr: count(ALERTS{alertname="StuckConsumer", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: [{labels: '{}', value: 1}]
  - name: StuckConsumer outlasts a move of the coordinator while the group stays behind
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="stuck-consumer",group="g",instance="n1"}'
        values: '0+10x10 stale'
      - series: 'odradek_finding_seconds{kind="consumer-stale",group="g",instance="n2"}'
        values: '_x12 0+10x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="StuckConsumer", alertstate="firing"})
        eval_time: 400s
        exp_samples: [{labels: '{}', value: 1}]
  - name: StuckConsumer stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="stuck-consumer",instance="n1"}'
        values: '0+10x10 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="StuckConsumer", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: []
  - name: RebalanceStorm fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="rebalance-storm",instance="n1"}'
        values: '0+10x40'
    promql_expr_test:
      - expr: count(ALERTS{alertname="RebalanceStorm", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: [{labels: '{}', value: 1}]
  - name: RebalanceStorm stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="rebalance-storm",instance="n1"}'
        values: '0+10x10 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="RebalanceStorm", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: []
  - name: JobsFailing fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="jobs-failing",instance="n1"}'
        values: '0+10x40'
    promql_expr_test:
      - expr: count(ALERTS{alertname="JobsFailing", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: [{labels: '{}', value: 1}]
  - name: JobsFailing stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="jobs-failing",instance="n1"}'
        values: '0+10x10 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="JobsFailing", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: []
  - name: ConsumerStale, after its coordinator has moved, fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="consumer-stale",instance="n1",group="g",topic="t"}'
        values: '0x25 stale'
      - series: 'odradek_finding_seconds{kind="consumer-stale",instance="n2",group="g",topic="t"}'
        values: '_x29 0x12'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ConsumerStale", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: [{labels: '{}', value: 1}]
  - name: NodeDown, for a fenced node that is no target, fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="node-down",instance="n1",broker="3"}'
        values: '0+10x40'
    promql_expr_test:
      - expr: count(ALERTS{alertname="NodeDown", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: [{labels: '{}', value: 1}]
  - name: NodeDown fires once for a node that two controllers report
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="node-down",instance="n1",broker="3",resource="node-3"}'
        values: '0+10x10'
      - series: 'odradek_finding_seconds{kind="node-down",instance="n2",broker="3",resource="node-3"}'
        values: '0+10x10'
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="NodeDown", alertstate="firing"})
        eval_time: 100s
        exp_samples: [{labels: '{instance="node-3"}', value: 1}]
  - name: NodeDown, for a fenced node that is no target, stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="node-down",instance="n1",broker="3"}'
        values: '0+10x40'
      - series: 'odradek_node_info{instance="n3",node_id="3"}'
        values: '1x40'
    promql_expr_test:
      - expr: count(ALERTS{alertname="NodeDown", alertstate="firing"}) > bool 0
        eval_time: 400s
        exp_samples: []
  - name: FetchSlow, with long polls, stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_request_duration_seconds_bucket{api="Fetch",le="8.192"}'
        values: '0+10x50'
      - series: 'odradek_request_duration_seconds_bucket{api="Fetch",le="+Inf"}'
        values: '0+10x50'
      - series: 'odradek_requests_total{api="Fetch"}'
        values: '0+10x50'
      - series: 'odradek_slow_fetches_total'
        values: '0+0x50'
    promql_expr_test:
      - expr: count(ALERTS{alertname="FetchSlow", alertstate="firing"}) > bool 0
        eval_time: 500s
        exp_samples: []
  - name: FetchSlow, with long polls, fires
    interval: 10s
    input_series:
      - series: 'odradek_request_duration_seconds_bucket{api="Fetch",le="8.192"}'
        values: '0+10x50'
      - series: 'odradek_request_duration_seconds_bucket{api="Fetch",le="+Inf"}'
        values: '0+10x50'
      - series: 'odradek_requests_total{api="Fetch"}'
        values: '0+10x50'
      - series: 'odradek_slow_fetches_total'
        values: '0+1x50'
    promql_expr_test:
      - expr: count(ALERTS{alertname="FetchSlow", alertstate="firing"}) > bool 0
        eval_time: 500s
        exp_samples: [{labels: '{}', value: 1}]
  - name: DiskFullIn4h, without a forecast, stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="disk-filling",condition="low",severity="critical"}'
        values: '0x50'
    promql_expr_test:
      - expr: count(ALERTS{alertname="DiskFullIn4h", alertstate="firing"}) > bool 0
        eval_time: 500s
        exp_samples: []
  - name: ConsumerStale, once the group has caught up, stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="consumer-stale",group="g",topic="t"}'
        values: '0x35 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ConsumerStale", alertstate="firing"}) > bool 0
        eval_time: 500s
        exp_samples: []
  - name: TransactionOpenForLong, after its coordinator has moved, fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="transaction-open-for-long",instance="n1",topic="t"}'
        values: '180+10x12 stale'
      - series: 'odradek_finding_seconds{kind="transaction-open-for-long",instance="n2",topic="t"}'
        values: '_x15 330+10x10'
    promql_expr_test:
      - expr: count by (instance, alertstate) (ALERTS{alertname="TransactionOpenForLong"})
        eval_time: 220s
        exp_samples: [{labels: '{instance="n1",alertstate="firing"}', value: 1}]
  - name: NodeCrashing fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="node-crashing",instance="n1"}'
        values: '0x5'
    promql_expr_test:
      - expr: count(ALERTS{alertname="NodeCrashing", alertstate="firing"}) > bool 0
        eval_time: 50s
        exp_samples: [{labels: '{}', value: 1}]
  - name: NodeCrashing stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="node-crashing",instance="n1"}'
        values: '0x5 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="NodeCrashing", alertstate="firing"}) > bool 0
        eval_time: 200s
        exp_samples: []
  - name: RequestsRejected fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="requests-rejected",instance="n1"}'
        values: '0x5'
    promql_expr_test:
      - expr: count(ALERTS{alertname="RequestsRejected", alertstate="firing"}) > bool 0
        eval_time: 50s
        exp_samples: [{labels: '{}', value: 1}]
  - name: RequestsRejected stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="requests-rejected",instance="n1"}'
        values: '0x5 stale'
    promql_expr_test:
      - expr: count(ALERTS{alertname="RequestsRejected", alertstate="firing"}) > bool 0
        eval_time: 200s
        exp_samples: []
  - name: GroupEmptyWithLag, for a stopped group, fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="consumer-stale",instance="n1",group="g",topic="t",condition="stopped"}'
        values: '0x30'
    promql_expr_test:
      - expr: count(ALERTS{alertname="GroupEmptyWithLag", alertstate="firing"}) > bool 0
        eval_time: 250s
        exp_samples: [{labels: '{}', value: 1}]
  - name: GroupEmptyWithLag, for a group that keeps up without members, stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_group_lag_records{instance="n1",group="g",topic="t"}'
        values: '5x70'
      - series: 'odradek_group_members{instance="n1",group="g"}'
        values: '0x70'
    promql_expr_test:
      - expr: count(ALERTS{alertname="GroupEmptyWithLag", alertstate="firing"}) > bool 0
        eval_time: 700s
        exp_samples: []
  - name: ConsumerLagGrowing, within the allowed wait, stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_group_lag_records{instance="n1",group="g",topic="t"}'
        values: '20000+100x70'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ConsumerLagGrowing", alertstate="firing"}) > bool 0
        eval_time: 700s
        exp_samples: []
  - name: ConsumerStale, while a new coordinator measures the wait, fires
    interval: 10s
    input_series:
      - series: 'odradek_finding_seconds{kind="consumer-stale",instance="n1",group="g",topic="t"}'
        values: '0x35 stale'
      - series: 'odradek_group_lag_seconds{instance="n2",group="g",topic="t"}'
        values: '900x70'
      - series: 'odradek_findings{instance="n2"}'
        values: '0x70'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ConsumerStale", alertstate="firing"}) > bool 0
        eval_time: 700s
        exp_samples: [{labels: '{}', value: 1}]
  - name: RequestErrors, for redirections, stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_requests_total{instance="n1",api="EndTxn",result="error"}'
        values: '0+500x40'
      - series: 'odradek_requests_rejected_total{instance="n1",api="EndTxn"}'
        values: '0x40'
    promql_expr_test:
      - expr: count(ALERTS{alertname="RequestErrors", alertstate="firing"}) > bool 0
        eval_time: 320s
        exp_samples: []
  - name: RequestErrors, for one burst, stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_requests_total{instance="n1",api="EndTxn",result="error"}'
        values: '0+500x40'
      - series: 'odradek_requests_rejected_total{instance="n1",api="EndTxn"}'
        values: '0 500 1000 1500 2000x40'
    promql_expr_test:
      - expr: count(ALERTS{alertname="RequestErrors", alertstate="firing"}) > bool 0
        eval_time: 320s
        exp_samples: []
  - name: RequestErrors, for rejections, fires
    interval: 10s
    input_series:
      - series: 'odradek_requests_total{instance="n1",api="EndTxn",result="error"}'
        values: '0+500x40'
      - series: 'odradek_requests_rejected_total{instance="n1",api="EndTxn"}'
        values: '0+50x40'
    promql_expr_test:
      - expr: count(ALERTS{alertname="RequestErrors", alertstate="firing"}) > bool 0
        eval_time: 320s
        exp_samples: [{labels: '{}', value: 1}]
  - name: ManyControllers, between two scrapes of a handover, stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_controller_active{instance="n1"}'
        values: '1 _x4 1 _x5 0'
      - series: 'odradek_controller_active{instance="n2"}'
        values: '0 _x5 1 _x5 1'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ManyControllers", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: []
  - name: NoController, between two scrapes of a handover, stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_controller_active{instance="n1"}'
        values: '1 _x5 0'
      - series: 'odradek_controller_active{instance="n2"}'
        values: '0 _x4 0 _x5 1'
      - series: 'odradek_raft_leader_id{instance="n1"}'
        values: '1 _x5 2'
      - series: 'odradek_raft_term{instance="n1"}'
        values: '1 _x5 2'
    promql_expr_test:
      - expr: count(ALERTS{alertname="NoController", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: []
  - name: RaftLeaderChanges, in a rolling restart, stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_raft_term{instance="n1"}'
        values: '1+1x4'
      - series: 'process_start_time_seconds{job="odradek",instance="n1"}'
        values: '0x6'
    promql_expr_test:
      - expr: count(ALERTS{alertname="RaftLeaderChanges", alertstate="firing"}) > bool 0
        eval_time: 60s
        exp_samples: []
  - name: ReplicaBehind, for a new replica, stays quiet
    interval: 10s
    input_series:
      - series: 'odradek_replica_lag_seconds{instance="n1"}'
        values: '60x10'
      - series: 'odradek_partitions_under_replicated{instance="n1"}'
        values: '0x10'
    promql_expr_test:
      - expr: count(ALERTS{alertname="ReplicaBehind", alertstate="firing"}) > bool 0
        eval_time: 100s
        exp_samples: []
