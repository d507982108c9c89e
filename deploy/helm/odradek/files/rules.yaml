# Made by deploy/helm/write.ts from deploy/prometheus: change it there.
groups:
  - name: odradek-throughput
    rules:
      - record: odradek:partition_records_in:rate1m
        expr: sum by (cluster, topic, partition) (rate(odradek_partition_records_in_total[1m]))
      - record: odradek:partition_bytes_in:rate1m
        expr: sum by (cluster, topic, partition) (rate(odradek_partition_bytes_in_total[1m]))
      - record: topic:odradek_records_in:rate1m
        expr: sum by (cluster, topic) (rate(odradek_topic_records_in_total[1m]))
      - record: topic:odradek_bytes_in:rate1m
        expr: sum by (cluster, topic) (rate(odradek_topic_bytes_in_total[1m]))
      - record: topic:odradek_records_out:rate1m
        expr: sum by (cluster, topic) (rate(odradek_topic_records_out_total[1m]))
      - record: topic:odradek_bytes_out:rate1m
        expr: sum by (cluster, topic) (rate(odradek_topic_bytes_out_total[1m]))
      - record: odradek:records_in:rate1m
        expr: sum by (cluster) (topic:odradek_records_in:rate1m)
      - record: odradek:bytes_in:rate1m
        expr: sum by (cluster) (topic:odradek_bytes_in:rate1m)
      - record: odradek:records_out:rate1m
        expr: sum by (cluster) (topic:odradek_records_out:rate1m)
      - record: odradek:bytes_out:rate1m
        expr: sum by (cluster) (topic:odradek_bytes_out:rate1m)
      # Bytes sent to followers for each byte taken in: about the replication factor less one.
      - record: odradek:replication_ratio
        expr: sum by (cluster) (rate(odradek_replication_bytes_total{direction="sent"}[1m])) / (odradek:bytes_in:rate1m > 0)

  - name: odradek-service-rates
    rules:
      - record: api:odradek_request_duration_seconds:p99_5m
        expr: histogram_quantile(0.99, sum by (cluster, api, le) (rate(odradek_request_duration_seconds_bucket[5m])))
      - record: group:odradek_lag_records:sum
        expr: sum by (cluster, group, topic) (odradek_group_lag_records)
      - record: node:odradek_disk_used:ratio
        expr: 1 - odradek_disk_free_bytes / odradek_disk_size_bytes
  - name: odradek-cluster
    rules:
      - alert: NodeDown
        expr: 'up{job="odradek"} == 0'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Node {{ $labels.instance }} does not answer.'
          description: 'With one node gone nothing is lost; with a second one, partitions stop taking records.'
          runbook_url: docs/operating.md#nodedown
      - alert: NoController
        expr: 'sum by (cluster) (odradek_controller_active) == 0'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'No node is the controller.'
          description: 'Topics can not be made or changed, and nobody takes over from a node that fails.'
          runbook_url: docs/operating.md#nocontroller
      - alert: ManyControllers
        expr: 'sum by (cluster) (odradek_controller_active) > 1'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} nodes say that they are the controller.'
          description: 'Changes of topics may be refused until one of them sees that it is not.'
          runbook_url: docs/operating.md#manycontrollers
      - alert: QuorumAtRisk
        expr: 'count by (cluster) (odradek_raft_state{state!="observer"} == 1) <= floor(max by (cluster) (odradek_raft_voters) / 2) + 1 and max by (cluster) (odradek_raft_voters) > 2'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'One more voter lost, and the cluster has no majority: {{ $value }} are left.'
          description: 'After that no topic can be changed and no leader elected until a node is back.'
          runbook_url: docs/operating.md#quorumatrisk
      - alert: OfflinePartitions
        expr: 'sum by (cluster) (odradek_controller_offline_partitions) > 0'
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} partitions have no leader.'
          description: 'Their records can be neither written nor read.'
          runbook_url: docs/operating.md#offlinepartitions
      - alert: MetadataStale
        expr: 'odradek_metadata_lag_entries > 100'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.instance }} is {{ $value }} changes behind.'
          description: 'Its clients see old leaders and old topics.'
          runbook_url: docs/operating.md#metadatastale
      - alert: RaftPeerBehind
        expr: 'odradek_raft_peer_lag_entries > 1000'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.peer }} lacks {{ $value }} entries of the metadata log.'
          description: 'Should another node fail, this one may have to catch up before the cluster can change anything.'
          runbook_url: docs/operating.md#raftpeerbehind
      - alert: UncleanElection
        expr: 'sum by (cluster, instance) (increase(odradek_leader_elections_total{type="unclean"}[5m])) > 0'
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: 'The controller {{ $labels.instance }} elected {{ $value }} leaders that may lack records.'
          description: 'Records that were acknowledged may be gone from these partitions.'
          runbook_url: docs/operating.md#uncleanelection
      - alert: RaftLeaderChanges
        expr: 'changes((max by (cluster) (odradek_raft_term))[15m:10s]) > 3'
        for: 0s
        labels: {severity: warning}
        annotations:
          summary: 'The controller changed {{ $value }} times in 15 minutes.'
          description: 'Each change holds up the making of topics and the takeover from failed nodes for a moment.'
          runbook_url: docs/operating.md#raftleaderchanges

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
          runbook_url: docs/operating.md#metadatalogstalled
      - alert: CoordinatorUnavailable
        expr: 'odradek_health_finding_seconds{kind="coordinator-unavailable"}'
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'The coordinator of {{ $labels.resource }} on {{ $labels.instance }} is not loaded.'
          description: 'Its groups cannot join or commit offsets, or its transactions cannot begin or end.'
          runbook_url: docs/operating.md#coordinatorunavailable
      - alert: CorruptRecords
        expr: 'odradek_health_finding_seconds{kind="corrupt-records"}'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Offsets {{ $labels.offsets }} of {{ $labels.resource }} are corrupt on {{ $labels.instance }}.'
          description: 'This replica cannot serve them. If no replica has them intact, consumers stop at these offsets.'
          runbook_url: docs/operating.md#corruptrecords
      - alert: LastStableOffsetStuck
        expr: 'odradek_health_finding_seconds{kind="last-stable-offset-stuck"}'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'The last stable offset of {{ $labels.resource }} on {{ $labels.instance }} has not moved for {{ $value | humanizeDuration }}.'
          description: 'Consumers with read_committed receive no further records from this partition.'
          runbook_url: docs/operating.md#laststableoffsetstuck
      - alert: PartitionNotWritable
        expr: 'odradek_health_finding_seconds{kind="partition-not-writable"}'
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.resource }} on {{ $labels.instance }} rejects or does not complete writes with acks=all.'
          description: 'Producers retry until their delivery timeout and then fail.'
          runbook_url: docs/operating.md#partitionnotwritable
      - alert: DiskFull
        expr: 'odradek_health_finding_seconds{kind="disk-full"}'
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: 'The disk of {{ $labels.resource }} on {{ $labels.instance }} is full.'
          description: 'Its replicas accept no records, and metadata changes may fail.'
          runbook_url: docs/operating.md#diskfull
      - alert: ReplicaOffline
        expr: 'odradek_health_finding_seconds{kind="replica-offline"}'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'The replica of {{ $labels.resource }} on {{ $labels.instance }} is offline.'
          description: 'The partition has one replica fewer, and is unavailable if this was the last one.'
          runbook_url: docs/operating.md#replicaoffline
      - alert: FileDescriptorsExhausted
        expr: 'odradek_health_finding_seconds{kind="file-descriptors-exhausted"}'
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has run out of file descriptors.'
          description: 'New connections and new segments fail.'
          runbook_url: docs/operating.md#filedescriptorsexhausted

  - name: odradek-replication
    rules:
      - alert: UnderMinIsr
        expr: 'sum by (cluster) (odradek_partitions_under_min_isr) > 0'
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} partitions have fewer replicas in sync than min.insync.replicas.'
          description: 'Producers with acks=all are refused there.'
          runbook_url: docs/operating.md#underminisr
      - alert: UnderReplicated
        expr: 'sum by (cluster) (odradek_partitions_under_replicated) > 0'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} partitions lack a replica in sync.'
          description: 'One failure less is survived than planned.'
          runbook_url: docs/operating.md#underreplicated
      - alert: IsrFlapping
        expr: 'sum by (cluster, instance) (increase(odradek_isr_changes_total{change="shrink"}[10m])) > 5'
        for: 0s
        labels: {severity: warning}
        annotations:
          summary: 'Leaders on {{ $labels.instance }} took replicas out of the ISR {{ $value }} times.'
          description: 'Latency of acks=all jumps, and a failure in the wrong moment refuses writes.'
          runbook_url: docs/operating.md#isrflapping
      - alert: ReplicaBehind
        expr: 'odradek_replica_lag_seconds > 30'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.follower }} has not kept up for {{ $value }} s.'
          description: 'It can not take over without a wait, and does not count for acks=all.'
          runbook_url: docs/operating.md#replicabehind

      - alert: LeaderLacksRecords
        expr: 'increase(odradek_leader_objections_total[10m]) > 0'
        for: 0s
        labels: {severity: warning}
        annotations:
          summary: 'Followers on {{ $labels.instance }} found {{ $value }} leaders that lack committed records.'
          description: 'Another replica leads where one has them; the disk of the old leader has lost records, or was put back from an older time.'
          runbook_url: docs/operating.md#leaderlacksrecords
      - alert: RecordsSetAside
        expr: 'increase(odradek_replica_copies_aside_total[10m]) > 0'
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: 'Committed records of {{ $value }} partitions were cut on {{ $labels.instance }}; copies are set aside there.'
          description: 'Consumers do not find these records any more.'
          runbook_url: docs/operating.md#recordssetaside
      - alert: ReplicaWithoutRoom
        expr: 'odradek_replicas_without_room > 0'
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} replicas on {{ $labels.instance }} wait for room to set records aside.'
          description: 'Their partitions have a replica less until there is room.'
          runbook_url: docs/operating.md#replicawithoutroom

  - name: odradek-storage
    rules:
      - alert: DiskLow
        expr: 'odradek_disk_free_bytes / odradek_disk_size_bytes < 0.15'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.dir }} on {{ $labels.instance }} has little room left.'
          description: 'When it is full, producers are refused there.'
          runbook_url: docs/operating.md#disklow
      - alert: DiskFullIn4h
        expr: 'predict_linear(odradek_disk_free_bytes[1h], 4 * 3600) < 0'
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.dir }} on {{ $labels.instance }} is full within four hours.'
          description: 'Producers will be refused; reads go on.'
          runbook_url: docs/operating.md#diskfullin4h
      - alert: DirReadonly
        expr: 'odradek_disk_readonly > 0'
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.dir }} on {{ $labels.instance }} takes no writes.'
          description: 'Its replicas are out of service.'
          runbook_url: docs/operating.md#dirreadonly
      - alert: LogCorruption
        expr: 'increase(odradek_log_corruptions_total{action="refused"}[10m]) > 0'
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: 'Damaged records were found on {{ $labels.instance }}.'
          description: 'They are not served from there; with replicas they are fetched again, without they are lost.'
          runbook_url: docs/operating.md#logcorruption
      - alert: LogFailed
        expr: 'odradek_log_failed > 0'
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} logs on {{ $labels.instance }} are out of service.'
          description: 'Their partitions have a replica less.'
          runbook_url: docs/operating.md#logfailed
      - alert: ClockOff
        expr: 'abs(odradek_clock_ahead_seconds) > 60'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The clock of {{ $labels.instance }} is {{ $value }} s from the others.'
          description: 'Records that it stamps are kept too long or too short.'
          runbook_url: docs/operating.md#clockoff
      - alert: CertificateEnds
        expr: 'odradek_certificate_expiry_timestamp_seconds - time() < 14 * 86400'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}.'
          description: 'After that neither clients nor other nodes connect to this one.'
          runbook_url: docs/operating.md#certificateends

  - name: odradek-service
    rules:
      - alert: ProduceSlow
        expr: 'api:odradek_request_duration_seconds:p99_5m{api="Produce"} > 0.5'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'One produce request in a hundred takes {{ $value }} s.'
          description: 'Producers fill their buffers and begin to block.'
          runbook_url: docs/operating.md#produceslow
      - alert: FetchSlow
        expr: 'api:odradek_request_duration_seconds:p99_5m{api="Fetch"} > 1'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'One fetch in a hundred takes {{ $value }} s, waiting for data included.'
          description: 'Consumers read later than they could.'
          runbook_url: docs/operating.md#fetchslow
      - alert: RequestErrors
        expr: 'sum by (cluster, api) (rate(odradek_requests_total{result="error"}[5m])) / (sum by (cluster, api) (rate(odradek_requests_total[5m])) > 1) > 0.01'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of {{ $labels.api }} requests end with an error.'
          description: 'Clients retry, or give up.'
          runbook_url: docs/operating.md#requesterrors
      - alert: EventLoopBlocked
        expr: 'nodejs_eventloop_lag_p99_seconds{job="odradek"} > 0.2'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The event loop of {{ $labels.instance }} is held up for {{ $value }} s.'
          description: 'Everything on that node waits so long.'
          runbook_url: docs/operating.md#eventloopblocked
      - alert: HeapNearLimit
        expr: 'nodejs_heap_size_used_bytes{job="odradek"} / odradek_heap_limit_bytes > 0.9'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The heap of {{ $labels.instance }} is nearly full.'
          description: 'The process may end for lack of memory; its replicas are elsewhere.'
          runbook_url: docs/operating.md#heapnearlimit
      - alert: FdNearLimit
        expr: 'process_open_fds{job="odradek"} / process_max_fds{job="odradek"} > 0.9'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has nearly as many files open as it may.'
          description: 'New clients and new segments will be refused.'
          runbook_url: docs/operating.md#fdnearlimit

  - name: odradek-groups
    rules:
      - alert: ConsumerLagGrowing
        expr: 'group:odradek_lag_records:sum > 10000 and deriv(group:odradek_lag_records:sum[10m]) > 0'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Group {{ $labels.group }} is {{ $value }} records behind in {{ $labels.topic }}, and more each minute.'
          description: 'What it feeds gets older and older.'
          runbook_url: docs/operating.md#consumerlaggrowing
      - alert: ConsumerStale
        expr: 'odradek_group_lag_seconds > 300'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Group {{ $labels.group }} has records of {{ $labels.topic }} before it that are {{ $value }} s old.'
          description: 'What it feeds is that old.'
          runbook_url: docs/operating.md#consumerstale
      - alert: GroupEmptyWithLag
        expr: '(sum by (cluster, group) (odradek_group_members) == 0) and on (cluster, group) (sum by (cluster, group) (odradek_group_lag_records) > 0)'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Group {{ $labels.group }} has no members, and records wait for it.'
          description: 'Nobody processes them; retention may delete them unread.'
          runbook_url: docs/operating.md#groupemptywithlag
      - alert: TransactionOpenForLong
        expr: 'odradek_transaction_oldest_open_seconds > 900'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A transaction has been open for {{ $value }} s.'
          description: 'Readers of committed records wait for it in each of its partitions.'
          runbook_url: docs/operating.md#transactionopenforlong

  - name: odradek-optional
    rules:
      - alert: NoTraffic
        expr: 'odradek:records_in:rate1m == 0 and odradek:records_in:rate1m offset 1h > 0'
        for: 10m
        labels: {severity: info}
        annotations:
          summary: 'Nothing is produced, and an hour ago there was.'
          description: 'Perhaps the producers are down.'
          runbook_url: docs/operating.md#notraffic
