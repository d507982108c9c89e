# TLS and SASL for internal and external clients, and credentials for Prometheus.
tls:
  enabled: true
  secretName: odradek-tls
  clusterId: Zm9vYmFyYmF6cXV4cXV1eA
login:
  enabled: true
  secretName: odradek-login
external:
  enabled: true
  hosts:
    - kafka-1.example.com:9094
    - kafka-2.example.com:9094
    - kafka-3.example.com:9094
monitoring:
  podMonitor: true
  verify: true
  manualUrl: https://odradek.example.com
