# A single open node, with replication factor 1.
insecure: true
nodes: 1
voters: 1
podDisruptionBudget: false
storage:
  size: 1Gi
# Helm reads unquoted numbers as floats.
config:
  log.retention.ms: 604800000
  log.retention.bytes: -1
  log.segment.bytes: 1073741824
  log.cleaner.min.cleanable.ratio: 0.25
  auto.create.topics.enable: false
