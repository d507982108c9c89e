# Three nodes, Prometheus and Grafana. The "demo" profile adds a producer and a consumer. Run from
# the root of the repository:
#   docker compose -f deploy/compose/compose.yaml up -d --build
#   docker compose -f deploy/compose/compose.yaml --profile demo up -d
# Clients inside the Compose network use node1:29092, and clients on the host use localhost:9092.
# Each listener advertises an address that its own clients can reach.
x-node: &node
  build:
    context: ../..
    dockerfile: deploy/docker/Dockerfile
    args:
      BASE: ${BASE:-node:26-bookworm-slim}
  image: ${ODRADEK_IMAGE:-odradek:local}
  init: true
  restart: unless-stopped
  stop_grace_period: 90s
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']

x-environment: &environment
  ODRADEK_CONTROLLER_QUORUM_VOTERS: 1@node1:9093,2@node2:9093,3@node3:9093
  ODRADEK_LISTENERS: INSIDE://:29092,OUTSIDE://:9092,CONTROLLER://:9093
  ODRADEK_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT
  ODRADEK_INTER_BROKER_LISTENER_NAME: INSIDE
  ODRADEK_HTTP_HOSTS: node1,node2,node3

services:
  node1:
    <<: *node
    hostname: node1
    environment:
      <<: *environment
      ODRADEK_NODE_ID: '1'
      ODRADEK_ADVERTISED_LISTENERS: INSIDE://node1:29092,OUTSIDE://localhost:${KAFKA_PORT_1:-9092}
    ports: ['127.0.0.1:${KAFKA_PORT_1:-9092}:9092', '127.0.0.1:${HTTP_PORT_1:-9644}:9644']
    volumes: ['data1:/var/lib/odradek']
  node2:
    <<: *node
    hostname: node2
    environment:
      <<: *environment
      ODRADEK_NODE_ID: '2'
      ODRADEK_ADVERTISED_LISTENERS: INSIDE://node2:29092,OUTSIDE://localhost:${KAFKA_PORT_2:-9192}
    ports: ['127.0.0.1:${KAFKA_PORT_2:-9192}:9092', '127.0.0.1:${HTTP_PORT_2:-9744}:9644']
    volumes: ['data2:/var/lib/odradek']
  node3:
    <<: *node
    hostname: node3
    environment:
      <<: *environment
      ODRADEK_NODE_ID: '3'
      ODRADEK_ADVERTISED_LISTENERS: INSIDE://node3:29092,OUTSIDE://localhost:${KAFKA_PORT_3:-9292}
    ports: ['127.0.0.1:${KAFKA_PORT_3:-9292}:9092', '127.0.0.1:${HTTP_PORT_3:-9844}:9644']
    volumes: ['data3:/var/lib/odradek']

  prometheus:
    image: prom/prometheus:v3.1.0
    command: [--config.file=/etc/prometheus/prometheus.yml, --storage.tsdb.retention.time=7d]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../prometheus:/etc/prometheus/rules:ro
      - prometheus:/prometheus
    ports: ['127.0.0.1:${PROMETHEUS_PORT:-9090}:9090']
  grafana:
    image: grafana/grafana:11.4.0
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: 'true'
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
    volumes:
      - ../grafana/provisioning:/etc/grafana/provisioning:ro
      - ../grafana/dashboards:/var/lib/grafana/dashboards:ro
    ports: ['127.0.0.1:${GRAFANA_PORT:-3000}:3000']

  # Checks every node as a client, for the alert ClientsNotServed.
  verify:
    image: ${ODRADEK_IMAGE:-odradek:local}
    profiles: [verify]
    init: true
    restart: unless-stopped
    healthcheck: {disable: true}
    entrypoint: [odradek]
    command: [cluster, verify, --watch, --metrics, ':9645', -b, 'node1:29092,node2:29092,node3:29092']

  demo-producer:
    image: ${ODRADEK_IMAGE:-odradek:local}
    profiles: [demo]
    init: true
    restart: unless-stopped
    healthcheck: {disable: true}
    entrypoint: [sh, -c]
    command:
      - 'i=0; while sleep 1; do i=$$((i + 100)); seq -f "order %.0f" $$((i - 99)) $$i | odradek produce orders -b node1:29092,node2:29092; done'
  demo-consumer:
    image: ${ODRADEK_IMAGE:-odradek:local}
    profiles: [demo]
    init: true
    restart: unless-stopped
    healthcheck: {disable: true}
    entrypoint: [odradek]
    command: [consume, orders, --from-beginning, --group, demo, -b, 'node2:29092,node3:29092']

volumes:
  data1:
  data2:
  data3:
  prometheus:
