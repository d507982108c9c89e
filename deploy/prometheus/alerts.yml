# One Prometheus can monitor several clusters. The scrape configuration gives each its own `cluster`
# label, and every aggregation keeps that label. With a single cluster, the label is optional.
#
# The summary of an alert states the condition, and its description states the impact on users.
# If a node reports a condition as a finding, the alert fires on that finding. max_over_time keeps
# it firing after a failed scrape, and while another node takes over as the coordinator.
# A short window is followed by `or` and its series, because the scrape interval may be longer.
# Rules that count nodes check `up`, because samples outlive a node that stops while Prometheus is down.
groups:
  - name: odradek-inputs
    rules:
      # The start of every runbook_url. Each node serves the runbooks, so this picks one that is up.
      # If browsers need another address, relabel it onto odradek_findings as `url`.
      - record: odradek:manual
        expr: 'topk(1, group by (url) ((odradek_findings{url!=""} or label_replace(odradek_findings{url=""}, "url", "http://$1/", "instance", "(.*)")) unless on (cluster, instance) up{job="odradek"} == 0))'
      # These findings move with a coordinator or the controller. They keep the labels of the node
      # that first reported them, so that their alerts do not start again. A new coordinator needs minutes
      # to see that a group is stale, so a firing alert also lasts while the unread records are old.
      - record: odradek:moving_finding
        expr: '(odradek:moving_finding * 0 + on (cluster, kind, group, topic, broker) group_left max by (cluster, kind, group, topic, broker) (max_over_time(odradek_finding_seconds{kind=~"consumer-stale|transaction-open-for-long|isr-flapping"}[1m]) or (max_over_time(odradek_finding_seconds{kind="consumer-stale"}[8m]) and on (cluster, group, topic) ALERTS{alertname="ConsumerStale",alertstate="firing"} and on (cluster, group, topic) (max_over_time(odradek_group_lag_seconds[1m]) or odradek_group_lag_seconds) > 300))) or on (cluster, kind, group, topic, broker) odradek_finding_seconds{kind=~"consumer-stale|transaction-open-for-long|isr-flapping"}'

  - name: odradek-cluster
    rules:
      - alert: NoNodesScraped
        expr: 'absent(up{job="odradek"})'
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'Prometheus has no target in the job odradek.'
          description: 'No other alert of the cluster can fire.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#nonodesscraped'
      - alert: NodeDown
        expr: 'up{job="odradek"} == 0 or (label_replace(max without (instance, pod) (odradek_finding_seconds{kind="node-down"}), "instance", "$1", "resource", "(.+)") unless on (cluster) up{job="odradek"} == 0 unless on (cluster, broker) label_replace(odradek_node_info, "broker", "$1", "node_id", "(.*)"))'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Node {{ or $labels.broker $labels.instance }} is not responding to Prometheus scrapes.'
          description: 'A three-node cluster tolerates one node being down. If a second one fails, partitions stop accepting writes.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#nodedown'
      - alert: NodeCrashing
        expr: 'max by (cluster, broker) (max_over_time(odradek_finding_seconds{kind="node-crashing"}[2m]))'
        for: 0s
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.broker }} has crashed at least three times within an hour.'
          description: 'Each crash interrupts its clients, and can lose records that were written with acks=1.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#nodecrashing'
      # Nodes are scraped at different times, so an election can appear to leave no controller, or two.
      - alert: NoController
        expr: 'sum by (cluster) (odradek_controller_active unless on (cluster, instance) up{job="odradek"} == 0) == 0 unless on (cluster) ((odradek_raft_leader_id >= 0 unless on (cluster, instance) up{job="odradek"} == 0) and on (cluster) idelta(odradek_raft_term[5m]) > 0)'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'The cluster has no active controller.'
          description: 'Topics cannot be created or changed, and the partitions of a failed node get no new leader.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#nocontroller'
      - alert: ManyControllers
        expr: 'sum by (cluster) (odradek_controller_active unless on (cluster, instance) up{job="odradek"} == 0 unless idelta(odradek_controller_active[5m]) > 0) > 1'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: '{{ $value | printf "%.0f" }} nodes report that they are the active controller.'
          description: 'Metadata changes may be rejected until the stale controller steps down.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#manycontrollers'
      - alert: QuorumAtRisk
        expr: 'count by (cluster) (odradek_raft_state{state!="observer"} == 1 unless on (cluster, instance) up{job="odradek"} == 0) <= floor(max by (cluster) (odradek_raft_voters) / 2) + 1 and max by (cluster) (odradek_raft_voters) > 2'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Only {{ $value | printf "%.0f" }} voters of the metadata quorum are up; one more failure loses the majority.'
          description: 'Without a majority, topics cannot be changed and no partition leaders can be elected.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#quorumatrisk'
      - alert: SinglePointOfFailure
        expr: 'max by (cluster) (odradek_health_warnings{kind="single-point-of-failure"}) > 0'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The cluster cannot survive the failure of a node, although it has enough nodes to do so.'
          description: 'It has too few voters, or an internal topic has too few replicas.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#singlepointoffailure'
      - alert: RecordsMissing
        expr: 'max by (cluster) (odradek_health_warnings{kind="records-missing"}) > 0'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Records that may have been acknowledged are missing from their partitions.'
          description: 'They are in quarantine, or a partition has continued without them.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#recordsmissing'
      - alert: OfflinePartitions
        expr: 'max by (cluster) (odradek_finding_seconds{kind="offline-partitions"})'
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: 'Some partitions have no leader.{{ with printf "group by (topic) (odradek_finding_seconds{kind=%q,cluster=%q,topic!=%q})" "offline-partitions" $labels.cluster "" | query | sortByLabel "topic" }} Their topics include {{ range $at, $one := . }}{{ if $at }}, {{ end }}{{ $one.Labels.topic }}{{ end }}.{{ end }}'
          description: 'Clients cannot produce to or consume from these partitions.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#offlinepartitions'
      - alert: MetadataStale
        expr: 'odradek_metadata_lag_entries > 100'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.instance }} has not applied {{ $value | printf "%.0f" }} committed metadata log entries.'
          description: 'Its clients receive stale metadata about leaders and topics.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#metadatastale'
      - alert: RaftPeerBehind
        expr: 'odradek_raft_peer_lag_entries > 1000'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Voter {{ $labels.peer }} is {{ $value | printf "%.0f" }} entries behind the leader of the metadata quorum.'
          description: 'If another voter fails, metadata changes may stall until this one has caught up.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#raftpeerbehind'
      - alert: UncleanElection
        expr: 'sum by (cluster, instance) (increase(odradek_leader_elections_total{type="unclean"}[5m])) > 0'
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: 'Controller {{ $labels.instance }} performed {{ $value | printf "%.0f" }} unclean leader elections in the last 5 minutes.'
          description: 'The affected partitions may have lost acknowledged records.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#uncleanelection'
      # Each node that restarts may hand over the quorum once.
      - alert: RaftLeaderChanges
        expr: 'changes((max by (cluster) (odradek_raft_term))[15m:10s]) > 3 unless on (cluster) changes((max by (cluster) (odradek_raft_term))[15m:10s]) <= 3 + count by (cluster) (time() - process_start_time_seconds{job="odradek"} < 900)'
        for: 0s
        labels: {severity: warning}
        annotations:
          summary: 'The leader epoch of the metadata quorum changed {{ $value | printf "%.0f" }} times in the last 15 minutes.'
          description: 'Each controller election briefly delays topic changes and partition failover.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#raftleaderchanges'

  # One alert for each kind of finding that `odradek cluster health` reports.
  - name: odradek-health
    rules:
      - alert: MetadataLogStalled
        expr: 'odradek_health_finding_seconds{kind="metadata-log-stalled"}'
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'The metadata log of {{ $labels.resource }} does not advance, as seen by {{ $labels.instance }}.'
          description: 'Topic changes and leader elections do not take effect there.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#metadatalogstalled'
      - alert: LinkDown
        expr: 'max by (cluster, from, to, cause) (max_over_time(odradek_link_down[30s]) or odradek_link_down)'
        for: 90s
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.from }} cannot connect to node {{ $labels.to }} ({{ $labels.cause }}).'
          description: 'Both are running. The cluster works without one of them, and tolerates one failure less.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#linkdown'
      - alert: SlowNode
        expr: 'max by (cluster, broker, cause) (odradek_node_demoted)'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.broker }} is demoted because of a slow {{ $labels.cause }}.'
          description: 'The other nodes do its work, and its partitions tolerate one failure less.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#slownode'
      - alert: CoordinatorUnavailable
        expr: 'odradek_health_finding_seconds{kind="coordinator-unavailable"}'
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'The coordinator of {{ $labels.resource }} on {{ $labels.instance }} is not available.'
          description: 'Its groups cannot join or commit offsets, or its transactions cannot begin or end.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#coordinatorunavailable'
      - alert: CorruptRecords
        expr: 'odradek_health_finding_seconds{kind="corrupt-records"}'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Offsets {{ $labels.offsets }} of {{ $labels.resource }} are corrupt on {{ $labels.instance }}.'
          description: 'This replica cannot serve them. If no replica has them intact, consumers stop at these offsets.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#corruptrecords'
      - alert: LastStableOffsetStuck
        expr: 'odradek_health_finding_seconds{kind="last-stable-offset-stuck"}'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'The last stable offset of {{ $labels.resource }} on {{ $labels.instance }} has not moved for {{ $value | humanizeDuration }}.'
          description: 'Consumers with read_committed receive no further records from this partition.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#laststableoffsetstuck'
      - alert: ObjectStoreUnavailable
        expr: 'odradek_store_outage_disk_seconds'
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'Node {{ $labels.instance }} cannot use the object store, and its disks last {{ $value | humanizeDuration }}.'
          description: 'Old records cannot be read, and tiered topics keep all their local records.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#objectstoreunavailable'
      - alert: TierDamaged
        expr: 'odradek_health_finding_seconds{kind="tier-damaged"}'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'The tiered offsets {{ $labels.offsets }} of {{ $labels.resource }} cannot be read.'
          description: 'An object is missing or corrupt, so consumers stop at these offsets.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#tierdamaged'
      - alert: BackupFailed
        expr: 'odradek_finding_seconds{kind="backup-failed"}'
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The last backup failed.'
          description: 'A restore would lose everything since the last backup. `odradek backup list` shows why backups fail.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#backupfailed'
      - alert: BackupOverdue
        expr: 'odradek_finding_seconds{kind="backup-overdue"}'
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The cluster has no backup from the last two intervals.'
          description: 'A restore would lose everything since the last backup. `odradek backup list` shows why backups fail.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#backupoverdue'
      - alert: ObjectStoreContested
        expr: 'odradek_health_finding_seconds{kind="object-store-contested"}'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Another cluster writes to the directory {{ $labels.resource }} of the object store.'
          description: 'This cluster deletes no objects and no backups until an operator claims the store.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#objectstorecontested'
      - alert: BackupDamaged
        expr: 'odradek_health_finding_seconds{kind="backup-damaged"}'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'The newest backup of {{ $labels.resource }} cannot be read.'
          description: 'A restore would stop at the offsets {{ $labels.offsets }}. Take a new backup.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#backupdamaged'
      - alert: RestoreStalled
        expr: 'odradek_health_finding_seconds{kind="restore-stalled"}'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The restore of {{ $labels.resource }} from a backup is stalled.'
          description: 'Clients cannot use the partition until it is restored.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#restorestalled'
      - alert: MirrorStalled
        expr: 'odradek_health_finding_seconds{kind="mirror-stalled"}'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The mirror cannot copy {{ $labels.resource }}.'
          description: 'Its topic cannot be promoted. Run odradek mirror status for the cause.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#mirrorstalled'
      - alert: PartitionNotWritable
        expr: 'odradek_health_finding_seconds{kind="partition-not-writable"}'
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.resource }} on {{ $labels.instance }} rejects or does not complete writes with acks=all.'
          description: 'Producers retry until their delivery timeout and then fail.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#partitionnotwritable'
      - alert: DiskFull
        expr: 'odradek_health_finding_seconds{kind="disk-full"}'
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: 'The disk of {{ $labels.resource }} on {{ $labels.instance }} is full.'
          description: 'Its replicas accept no records, and metadata changes may fail.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#diskfull'
      - alert: ReplicaOffline
        expr: 'odradek_health_finding_seconds{kind="replica-offline"}'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'The replica of {{ $labels.resource }} on {{ $labels.instance }} is offline.'
          description: 'The partition has one replica fewer, and is unavailable if this was the last one.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#replicaoffline'
      - alert: FileDescriptorsExhausted
        expr: 'odradek_health_finding_seconds{kind="file-descriptors-exhausted"}'
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has run out of file descriptors.'
          description: 'New connections and new segments fail.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#filedescriptorsexhausted'

  - name: odradek-replication
    rules:
      - alert: UnderMinIsr
        expr: 'sum by (cluster) (odradek_partitions_under_min_isr) > 0'
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: '{{ $value | printf "%.0f" }} partitions have fewer in-sync replicas than min.insync.replicas.'
          description: 'These partitions reject writes with acks=all.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#underminisr'
      - alert: UnderReplicated
        expr: 'max by (cluster) (odradek_finding_seconds{kind="under-replicated-partitions"})'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Some partitions are under-replicated.'
          description: 'These partitions tolerate fewer failures than their replication factor allows for.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#underreplicated'
      - alert: IsrFlapping
        expr: 'max by (cluster, instance, broker) (odradek:moving_finding{kind="isr-flapping"})'
        for: 0s
        labels: {severity: warning}
        annotations:
          summary: 'Replicas{{ with $labels.broker }} on node {{ . }}{{ end }} keep leaving their ISRs.'
          description: 'Writes with acks=all see latency spikes, and are rejected if an ISR falls below min.insync.replicas.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#isrflapping'
      # A replica that a reassignment adds is behind without reducing the redundancy.
      - alert: ReplicaBehind
        expr: 'odradek_replica_lag_seconds > 30 unless on (cluster, instance) odradek_partitions_under_replicated == 0'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Follower {{ $labels.follower }} has been lagging behind its leader for {{ $value | humanizeDuration }}.'
          description: 'While it is out of sync, it cannot take over as leader and does not count towards min.insync.replicas.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#replicabehind'

      - alert: LeaderLacksRecords
        expr: 'odradek_finding_seconds{kind="leader-lacks-records"}'
        for: 0s
        labels: {severity: warning}
        annotations:
          summary: 'Followers on {{ $labels.instance }} reported that their leader is missing committed records.'
          description: 'The disk of the leader lost data or was restored from an older copy. Leadership moves to a replica that has the records, if there is one.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#leaderlacksrecords'
      - alert: RecordsSetAside
        expr: 'increase(odradek_replica_copies_aside_total[10m]) > 0'
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: 'Replicas on {{ $labels.instance }} truncated committed records {{ $value | printf "%.0f" }} times and quarantined a copy.'
          description: 'Consumers can no longer read these records. Use `odradek topic append` to produce them again.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#recordssetaside'
      - alert: ReplicaWithoutRoom
        expr: 'odradek_replicas_without_room > 0'
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: '{{ $value | printf "%.0f" }} replicas on {{ $labels.instance }} need disk space to quarantine records before truncating.'
          description: 'Their partitions are under-replicated until disk space is freed.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#replicawithoutroom'

  - name: odradek-storage
    rules:
      - alert: DiskLow
        expr: 'max without (kind, severity, resource, broker, condition) (label_replace(odradek_finding_seconds{kind="disk-filling",condition="low"}, "dir", "$1", "resource", "(.+)"))'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.dir }} on {{ $labels.instance }} has less than 15% of its disk space free.'
          description: 'When the disk is full, writes to its partitions are rejected.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#disklow'
      - alert: DiskFullIn4h
        expr: 'max without (kind, severity, resource, broker, condition) (label_replace(odradek_finding_seconds{kind="disk-filling",condition="forecast"}, "dir", "$1", "resource", "(.+)"))'
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.dir }} on {{ $labels.instance }} is predicted to be full within four hours.'
          description: 'When the disk is full, writes to its partitions are rejected. Reads continue to work.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#diskfullin4h'
      - alert: DirReadonly
        expr: 'odradek_disk_readonly > 0'
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: 'Log directory {{ $labels.dir }} on {{ $labels.instance }} has had a storage failure.'
          description: 'The affected replicas are offline.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#dirreadonly'
      - alert: LogCorruption
        expr: 'increase(odradek_log_corruptions_total{action="refused"}[10m]) > 0'
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: 'Corrupt records were detected on {{ $labels.instance }}.'
          description: 'This node does not serve them. They are repaired from another replica if one has an intact copy, and are lost otherwise.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#logcorruption'
      - alert: LogFailed
        expr: 'odradek_log_failed > 0'
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: '{{ $value | printf "%.0f" }} logs on {{ $labels.instance }} are offline after a storage failure.'
          description: 'Each affected partition has one replica fewer.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#logfailed'
      - alert: ClockOff
        expr: 'odradek_finding_seconds{kind="clock-off"}'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The clock of {{ $labels.instance }} differs from those of the other nodes by more than a minute.'
          description: 'Records that get their timestamp from this node may be retained for too long or deleted too early.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#clockoff'
      - alert: SettingsDiffer
        expr: 'odradek_finding_seconds{kind="settings-differ"}'
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'The file of {{ $labels.instance }} has other defaults for topics or groups than those of other nodes.'
          description: 'Its value does not apply.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#settingsdiffer'
      - alert: CertificateExpired
        expr: 'odradek_finding_seconds{kind="certificate-expired"} or on (instance) (last_over_time(odradek_certificate_expiry_timestamp_seconds[1d]) < time() and on (job, instance) up == 0)'
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: 'A TLS certificate of {{ $labels.instance }} has expired.'
          description: 'Clients and other nodes cannot open new connections to this node.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#certificateexpired'
      - alert: CertificateEnds
        expr: 'max without (kind, severity) (odradek_finding_seconds{kind="certificate-expiring"} or odradek_finding_seconds{kind="certificate-expired"})'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A TLS certificate of {{ $labels.instance }} expires within two weeks.'
          description: 'After it expires, the clients and nodes that rely on it cannot connect. An unused CA of the truststore can be removed instead.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#certificateends'

  - name: odradek-service
    rules:
      - alert: ClientsNotServed
        expr: 'min by (cluster, broker) (odradek_verify_success) == 0'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'odradek cluster verify fails{{ with $labels.broker }} on node {{ . }}{{ end }}.'
          description: 'Clients cannot connect, write, read, commit or complete transactions there.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#clientsnotserved'
      - alert: VerifyDown
        expr: 'up{job="odradek-verify"} == 0 or (last_over_time(up{job="odradek-verify"}[1h]) unless on (cluster) up{job="odradek-verify"})'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'odradek cluster verify at {{ $labels.instance }} is not responding to Prometheus scrapes.'
          description: 'ClientsNotServed cannot fire.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#verifydown'
      - alert: LeaderWithoutClients
        expr: 'odradek_finding_seconds{kind="leader-without-clients"}'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.broker }} leads partitions, but gets no client requests while other nodes do.'
          description: 'If its port is blocked or its advertised address is wrong, clients cannot use these partitions.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#leaderwithoutclients'
      - alert: TlsHandshakesFailing
        expr: 'max by (cluster) (max_over_time(odradek_finding_seconds{kind="tls-handshakes-failing"}[30s]) or odradek_finding_seconds{kind="tls-handshakes-failing"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'TLS handshakes keep failing.{{ range printf "topk(1, odradek_finding_seconds{kind=%q,cluster=%q})" "tls-handshakes-failing" $labels.cluster | query }} One of the clients is {{ .Labels.client }}.{{ end }}'
          description: 'These clients cannot connect.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#tlshandshakesfailing'
      - alert: HotPartition
        expr: 'max by (cluster, topic, resource) (max_over_time(odradek_finding_seconds{kind="hot-partition"}[30s]) or odradek_finding_seconds{kind="hot-partition"})'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Partition {{ $labels.resource }} receives much more than the others of its topic.'
          description: 'Its leader and its consumer limit the throughput of the topic.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#hotpartition'
      - alert: ProduceSlow
        expr: 'api:odradek_request_duration_seconds:p99_5m{api="Produce"} > 0.5'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The p99 latency of Produce requests is {{ $value | humanizeDuration }}.'
          description: 'Producers may fill their buffers and block.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#produceslow'
      - alert: FetchSlow
        expr: 'api:odradek_request_duration_seconds:p99_5m{api="Fetch"} > 1 unless on (cluster) sum by (cluster) (rate(odradek_slow_fetches_total[5m])) <= 0.01 * sum by (cluster) (rate(odradek_requests_total{api="Fetch"}[5m]))'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The p99 latency of Fetch requests is {{ $value | humanizeDuration }}, including the wait for new records.'
          description: 'Consumers may receive records late.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#fetchslow'
      - alert: RequestsRejected
        expr: 'max by (cluster, resource, condition, topic, group) (max_over_time(odradek_finding_seconds{kind="requests-rejected"}[1m]) or odradek_finding_seconds{kind="requests-rejected"})'
        for: 0s
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.resource }} has been rejected or throttled ({{ $labels.condition }}){{ with $labels.topic }} on topic {{ . }}{{ end }}{{ with $labels.group }} in group {{ . }}{{ end }} for {{ $value | humanizeDuration }}.'
          description: 'The requests of this client keep failing, or are delayed by a quota. If that is intended, add {{ $labels.resource }}:{{ $labels.condition }}{{ with $labels.topic }}:{{ . }}{{ end }} to the broker setting expected.rejections.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#requestsrejected'
      # One burst must not fire it.
      - alert: RequestErrors
        expr: 'sum by (cluster, api) (rate(odradek_requests_rejected_total[5m])) / (sum by (cluster, api) (rate(odradek_requests_total[5m])) > 1) > 0.01 unless on (cluster, api) sum by (cluster, api) (rate(odradek_requests_rejected_total[2m])) == 0'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of {{ $labels.api }} requests are failing.'
          description: 'Clients have to retry these requests or report errors to their applications.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#requesterrors'
      - alert: EventLoopBlocked
        expr: 'nodejs_eventloop_lag_p99_seconds{job="odradek"} > 0.2'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The p99 event loop lag on {{ $labels.instance }} is {{ $value | humanizeDuration }}.'
          description: 'Any request to this node can be delayed by that long.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#eventloopblocked'
      - alert: HeapNearLimit
        expr: 'nodejs_heap_size_used_bytes{job="odradek"} / odradek_heap_limit_bytes > 0.9'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The V8 heap of {{ $labels.instance }} is above 90% of its limit.'
          description: 'The process may run out of memory and crash. Its partitions then fail over to other replicas.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#heapnearlimit'
      - alert: ClientStateNearLimit
        expr: 'max without (kind, severity, resource, broker, client) (odradek_finding_seconds{kind="client-state-near-limit"})'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is running out of memory for groups, producers, partitions or segments.'
          description: 'Near the limit, the cluster rejects new state from the client that creates the most, and rolls fewer segments.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#clientstatenearlimit'
      - alert: FdNearLimit
        expr: 'max without (kind, severity, resource, broker, client) (odradek_finding_seconds{kind="connections-near-limit"} or process_open_fds{job="odradek"} / process_max_fds{job="odradek"} > 0.9)'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is running out of connections or file descriptors.{{ range printf "odradek_finding_seconds{kind=%q,instance=%q}" "connections-near-limit" $labels.instance | query }} The client with the most is {{ .Labels.client }}.{{ end }}'
          description: 'At the limit, the node cannot accept connections or open new segments.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#fdnearlimit'

  - name: odradek-groups
    rules:
      - alert: ConsumerLagGrowing
        expr: '(last_over_time(group:odradek_lag_records:sum[1m]) or group:odradek_lag_records:sum) > 10000 and deriv(group:odradek_lag_records:sum[10m]) > 0 and on (cluster, group, topic) odradek:moving_finding{kind="consumer-stale"}'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The lag of group {{ $labels.group }} on topic {{ $labels.topic }} is {{ $value | printf "%.0f" }} records and growing.'
          description: 'The group is consuming more slowly than records are produced. If such a wait is normal, declare it in the group setting lag.max.wait.ms.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#consumerlaggrowing'
      - alert: UnreadRecordsDeleted
        expr: 'max by (cluster, group, topic) (max_over_time(odradek_finding_seconds{kind="unread-records-deleted"}[30s]) or odradek_finding_seconds{kind="unread-records-deleted"})'
        for: 0s
        labels: {severity: warning}
        annotations:
          summary: 'Records of topic {{ $labels.topic }} were deleted before group {{ $labels.group }} read them.'
          description: 'The group has missed these records, although its lag has fallen. If it no longer needs the topic, odradek doctor shows how to delete its offsets.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#unreadrecordsdeleted'
      # A new coordinator needs minutes to see it again, so the alert lasts while the group is stale.
      - alert: StuckConsumer
        expr: 'max by (cluster, group, topic, condition) (max_over_time(odradek_finding_seconds{kind="stuck-consumer"}[3m]) or (max_over_time(odradek_finding_seconds{kind="stuck-consumer"}[10m]) and on (cluster, group, topic) odradek:moving_finding{kind="consumer-stale"}))'
        for: 0s
        labels: {severity: warning}
        annotations:
          summary: 'Group {{ $labels.group }} {{ if $labels.condition }}has committed nothing{{ else }}makes no progress{{ end }} on topic {{ $labels.topic }}.'
          description: 'A consumer may be failing or hanging on a record. If such a wait is normal, declare it in the group setting lag.max.wait.ms with odradek group alter, where -1 suits a group that never commits.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#stuckconsumer'
      - alert: ConsumerStale
        expr: 'max without (kind, severity, resource, condition) (odradek:moving_finding{kind="consumer-stale"})'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Records of topic {{ $labels.topic }} have waited for group {{ $labels.group }} for longer than it allows.'
          description: 'The results of this group are delayed. If such a wait is normal, declare it in the group setting lag.max.wait.ms.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#consumerstale'
      - alert: GroupEmptyWithLag
        expr: 'max by (cluster, group) (max_over_time(odradek_finding_seconds{kind="consumer-stale",condition="stopped"}[2m]))'
        for: 4m
        labels: {severity: warning}
        annotations:
          summary: 'Group {{ $labels.group }} has no members, and has stopped reading its records.'
          description: 'Retention may delete them before they are read. If such a wait is normal, declare it in the group setting lag.max.wait.ms.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#groupemptywithlag'
      - alert: RebalanceStorm
        expr: 'max by (cluster, group) (max_over_time(odradek_finding_seconds{kind="rebalance-storm"}[30s]) or odradek_finding_seconds{kind="rebalance-storm"})'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Group {{ $labels.group }} keeps rebalancing.'
          description: 'Its consumers pause during each rebalance, and may process records again.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#rebalancestorm'
      - alert: GroupRebalanceStuck
        expr: 'odradek_group_rebalancing_seconds > 600'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Group {{ $labels.group }} has been rebalancing for {{ $value | humanizeDuration }}.'
          description: 'Some of its partitions may have no consumer, because members keep joining and leaving or do not give partitions up.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#grouprebalancestuck'
      - alert: JobsFailing
        expr: 'max by (cluster, group, topic) (max_over_time(odradek_finding_seconds{kind="jobs-failing"}[30s]) or odradek_finding_seconds{kind="jobs-failing"})'
        for: 0s
        labels: {severity: warning}
        annotations:
          summary: 'Failed jobs {{ if $labels.group }}are discarded from{{ else }}are arriving in{{ end }} topic {{ $labels.topic }}.'
          description: 'These jobs have used up their attempts, and do not run again by themselves.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#jobsfailing'
      - alert: DeadLettersBlocked
        expr: 'max by (cluster, group, topic) (max_over_time(odradek_finding_seconds{kind="dead-letters-blocked"}[30s]) or odradek_finding_seconds{kind="dead-letters-blocked"})'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Share group {{ $labels.group }} cannot write failed records of topic {{ $labels.topic }} to its dead-letter topic.'
          description: 'The records are kept, but delivery stops once they fill the in-flight limit.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#deadlettersblocked'
      - alert: QueueFull
        expr: 'max by (cluster, topic) (odradek_finding_seconds{kind="queue-full"})'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Queue {{ $labels.topic }} rejects new jobs, because its unfinished jobs exceed its retention hold.'
          description: 'No job is deleted. The queue accepts jobs again once the workers have caught up.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#queuefull'
      - alert: QueueRetentionHoldFilling
        expr: 'max by (cluster, topic) (odradek_finding_seconds{kind="retention-hold-filling"})'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Unfinished jobs of queue {{ $labels.topic }} use more than half of its retention hold.'
          description: 'At 100%, the queue rejects new jobs.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#queueretentionholdfilling'
      - alert: ShareStateWritesFailing
        expr: 'odradek_finding_seconds{kind="share-state-writes-failing"}'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.instance }} cannot store the acknowledgements of share groups.'
          description: 'The affected partitions deliver no records until the share coordinator is available.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#sharestatewritesfailing'
      - alert: TransactionOpenForLong
        expr: 'odradek:moving_finding{kind="transaction-open-for-long"}'
        for: 90s
        labels: {severity: warning}
        annotations:
          summary: 'A transaction{{ with $labels.topic }} on topic {{ . }}{{ end }} has been open for {{ $value | humanizeDuration }}.'
          description: 'A group with read_committed, which odradek doctor names, cannot read past it. If such a wait is normal, declare it in the group setting lag.max.wait.ms.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#transactionopenforlong'

  - name: odradek-optional
    rules:
      - alert: NoTraffic
        expr: 'sum by (cluster) (topic:odradek_records_in:rate1m{topic!~"odradek-verify-.*|__.*"}) == 0 and sum by (cluster) (topic:odradek_records_in:rate1m{topic!~"odradek-verify-.*|__.*"} offset 1h) > 0'
        for: 10m
        labels: {severity: info}
        annotations:
          summary: 'No records are being produced, although there was traffic an hour ago.'
          description: 'The producers may be down or unable to reach the cluster.'
          runbook_url: '{{ range query "odradek:manual" }}{{ .Labels.url }}{{ end }}docs/operate/runbooks.md#notraffic'
