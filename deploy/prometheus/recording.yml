# Recording rules for the dashboards and alerts. Only the leader of a partition exports its counters,
# so a sum over all nodes gives the throughput of the cluster.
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
      # Bytes replicated per byte produced, which is about the replication factor minus one.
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
