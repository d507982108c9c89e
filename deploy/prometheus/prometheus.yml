# Scrapes the three local nodes of `npm start`. Copy this file and list your own nodes.
global:
  scrape_interval: 10s
  evaluation_interval: 10s

rule_files:
  - recording.yml
  - alerts.yml

# To send the alerts to an Alertmanager that runs with alertmanager.yml:
# alerting: {alertmanagers: [{static_configs: [{targets: ['alertmanager:9093']}]}]}

scrape_configs:
  - job_name: odradek
    static_configs:
      - targets: ['127.0.0.1:9644', '127.0.0.1:9744', '127.0.0.1:9844']
        labels: {cluster: local} # one name for all nodes of a cluster
