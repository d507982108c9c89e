# An overlay for compose.yaml that runs the folders of `odradek cluster init`. Run from the root of
# the repository:
#   npx odradek cluster init 1=node1,localhost 2=node2,localhost 3=node3,localhost
#   docker compose -f deploy/compose/compose.yaml -f deploy/compose/secure.yaml up -d --build
# To use another directory than `secrets`, set SECRETS to its absolute path.
x-after-copy: &after-copy
  depends_on:
    secrets: {condition: service_completed_successfully}

x-node: &node
  <<: *after-copy
  command: [start, /etc/odradek/node]
  # compose.yaml replaces the listeners of the folders with one for each network.
  environment:
    ODRADEK_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:SASL_SSL,OUTSIDE:SASL_SSL,CONTROLLER:SSL
    ODRADEK_LOG_DIRS: /var/lib/odradek/data
    ODRADEK_HTTP_ADDRESS: ':9644'

x-client: &client
  <<: *after-copy
  environment:
    ODRADEK_COMMAND_CONFIG: /etc/odradek/client/client.properties
  volumes: ['client:/etc/odradek/client:ro']

services:
  # Only their owner can read the files on the host, and the containers run as other users. This
  # service gives each of them a copy of its own files, and exits.
  secrets:
    image: ${ODRADEK_IMAGE:-odradek:local}
    user: '0:0'
    network_mode: none
    read_only: true
    healthcheck: {disable: true}
    volumes:
      - ${SECRETS:-../../secrets}:/from:ro
      - node1:/to/node-1
      - node2:/to/node-2
      - node3:/to/node-3
      - client:/to/client
      - scraper:/to/prometheus
    entrypoint: [sh, -ec]
    command:
      - |
        cd /from
        for node in node-1 node-2 node-3; do
          install -m600 -o10001 -t /to/$$node $$node/server.properties $$node/node.pem $$node/ca.pem \
            $$node/secrets.key
        done
        install -m600 -o10001 -t /to/client client.properties
        install -m600 -o65534 -t /to/prometheus prometheus/ca.pem prometheus/metrics-password

  node1:
    <<: *node
    volumes: ['node1:/etc/odradek/node:ro']
  node2:
    <<: *node
    volumes: ['node2:/etc/odradek/node:ro']
  node3:
    <<: *node
    volumes: ['node3:/etc/odradek/node:ro']

  prometheus:
    <<: *after-copy
    volumes:
      - ./prometheus-secure.yml:/etc/prometheus/prometheus.yml:ro
      - scraper:/etc/prometheus/secrets:ro

  verify: *client
  demo-producer: *client
  demo-consumer: *client

volumes:
  node1:
  node2:
  node3:
  client:
  scraper:
