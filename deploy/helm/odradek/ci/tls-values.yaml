# Mutual TLS between nodes, and a network policy that restricts the inter-node port to them.
tls:
  enabled: true
  secretName: odradek-tls
  clusterId: Zm9vYmFyYmF6cXV4cXV1eA
networkPolicy: true
