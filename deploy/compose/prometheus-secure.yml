# The Prometheus configuration for secure.yaml: prometheus.yml plus credentials.
global:
  scrape_interval: 10s
  evaluation_interval: 10s

rule_files:
  - rules/recording.yml
  - rules/alerts.yml

scrape_configs:
  - job_name: odradek
    basic_auth: {username: metrics, password_file: /run/secrets/metrics-password}
    static_configs:
      - targets: ['node1:9644', 'node2:9644', 'node3:9644']
        labels: {cluster: compose}
