# Five voters spread over zones, monitored by the Prometheus operator.
nodes: 5
voters: 5
antiAffinity: hard
rackLabel: topology.kubernetes.io/zone
storage:
  size: 100Gi
  className: fast
config:
  log.retention.hours: "72"
  num.partitions: 6
monitoring:
  podMonitor: true
  prometheusRule: true
  dashboards: true
