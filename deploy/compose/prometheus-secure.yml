# The Prometheus configuration for secure.yaml: prometheus.yml plus TLS and credentials.
global:
  scrape_interval: 10s
  evaluation_interval: 10s

rule_files:
  - rules/recording.yml
  - rules/alerts.yml

scrape_configs:
  - job_name: odradek
    scheme: https
    tls_config: {ca_file: secrets/ca.pem}
    basic_auth: {username: metrics, password_file: secrets/metrics-password}
    static_configs:
      - targets: ['node1:9644', 'node2:9644', 'node3:9644']
        labels: {cluster: compose}
    # The links to the runbooks use the ports that are published on the host.
    metric_relabel_configs:
      - {source_labels: [__name__, instance], regex: 'odradek_findings;node1:9644', target_label: url, replacement: 'https://localhost:9644/'}
      - {source_labels: [__name__, instance], regex: 'odradek_findings;node2:9644', target_label: url, replacement: 'https://localhost:9744/'}
      - {source_labels: [__name__, instance], regex: 'odradek_findings;node3:9644', target_label: url, replacement: 'https://localhost:9844/'}
  # The name resolves only while the "verify" profile runs.
  - job_name: odradek-verify
    dns_sd_configs: [{names: [verify], type: A, port: 9645}]
    relabel_configs: [{target_label: cluster, replacement: compose}]
