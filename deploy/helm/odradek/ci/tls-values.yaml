# Open to clients, but with mutual TLS between nodes.
insecure: true
tls:
  enabled: true
