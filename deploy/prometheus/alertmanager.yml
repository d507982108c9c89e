# Makes one incident page once. Give pager and tickets your integrations, or copy the routes and the
# inhibition rules into your own configuration.
route:
  receiver: tickets
  # The warnings about a consumer group are sent together, and so are those about a cluster.
  group_by: [cluster, group]
  # A cause can fire later than its consequences.
  group_wait: 1m
  group_interval: 5m
  repeat_interval: 12h
  routes:
    - matchers: ['severity="critical"']
      receiver: pager
      group_by: [cluster]
      # An outage that follows a brief alert waits for this interval.
      group_interval: 1m
      repeat_interval: 4h
    # These alerts imply no harm, so they appear only in Alertmanager.
    - matchers: ['severity="info"']
      receiver: nobody

receivers:
  - name: pager
  - name: tickets
  - name: nobody

inhibit_rules:
  # A failed node, link or disk explains replicas that are out of sync.
  - source_matchers: ['alertname=~"NodeDown|NodeCrashing|LinkDown|SlowNode|DiskFull"']
    target_matchers: ['alertname=~"UnderReplicated|ReplicaBehind|IsrFlapping|RaftPeerBehind|RaftLeaderChanges|QuorumAtRisk|ProduceSlow|RequestErrors"']
    equal: [cluster]
  # Only a critical alert inhibits another, so an outage always pages.
  - source_matchers: ['alertname=~"NoController|DiskFull"']
    target_matchers: ['alertname=~"MetadataLogStalled|MetadataStale|PartitionNotWritable|UnderMinIsr|CoordinatorUnavailable|ClientsNotServed"']
    equal: [cluster]
  # One alert for the cluster replaces those for each partition.
  - source_matchers: ['alertname=~"UnderMinIsr|OfflinePartitions"']
    target_matchers: ['alertname=~"PartitionNotWritable|CoordinatorUnavailable|UnderReplicated|ClientsNotServed"']
    equal: [cluster]
  # An outage stops the applications too.
  - source_matchers: ['alertname=~"NoController|OfflinePartitions|UnderMinIsr|ClientsNotServed"']
    target_matchers: ['alertname=~"StuckConsumer|ConsumerStale|ConsumerLagGrowing|RebalanceStorm|GroupRebalanceStuck|TransactionOpenForLong|ShareStateWritesFailing|LeaderWithoutClients|NoTraffic|RequestsRejected"']
    equal: [cluster]
  # These alerts name the reason why clients cannot connect.
  - source_matchers: ['alertname=~"CertificateExpired|FileDescriptorsExhausted"']
    target_matchers: ['alertname=~"ClientsNotServed|LeaderWithoutClients|TlsHandshakesFailing"']
    equal: [cluster]
  # A full disk and an expired certificate replace their forecasts.
  - source_matchers: ['alertname=~"DiskFull"']
    target_matchers: ['alertname=~"DiskFullIn4h|DiskLow|ReplicaWithoutRoom|ReplicaOffline"']
    equal: [cluster, instance]
  - source_matchers: ['alertname=~"CertificateExpired"']
    target_matchers: ['alertname=~"CertificateEnds"']
    equal: [cluster, instance]
  # A forecast replaces the milder warning.
  - source_matchers: ['alertname=~"DiskFullIn4h"']
    target_matchers: ['alertname=~"DiskLow"']
    equal: [cluster, instance, dir]
  # A failed directory takes its logs offline.
  - source_matchers: ['alertname=~"DirReadonly"']
    target_matchers: ['alertname=~"LogFailed|ReplicaOffline"']
    equal: [cluster, instance]
  # These alerts say why a group is behind.
  - source_matchers: ['alertname=~"StuckConsumer|GroupEmptyWithLag|RebalanceStorm"']
    target_matchers: ['alertname=~"ConsumerStale|ConsumerLagGrowing|GroupRebalanceStuck"']
    equal: [cluster, group]
  # A transaction holds back every read_committed group of its topic.
  - source_matchers: ['alertname=~"TransactionOpenForLong"']
    target_matchers: ['alertname=~"ConsumerLagGrowing"']
    equal: [cluster, topic]
