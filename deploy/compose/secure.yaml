# An overlay for compose.yaml that adds TLS and SASL for clients, mutual TLS between nodes, ACLs and
# HTTP authentication. Run from the root of the repository:
#   deploy/local/secrets.sh secrets 1=node1,localhost 2=node2,localhost 3=node3,localhost
#   docker compose -f deploy/compose/compose.yaml -f deploy/compose/secure.yaml up -d --build
# To use another secrets directory, set SECRETS to its absolute path.
x-node: &node
  env_file: ['${SECRETS:-../../secrets}/node.env']
  environment:
    ODRADEK_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:SASL_SSL,OUTSIDE:SASL_SSL,CONTROLLER:SSL
    ODRADEK_SASL_ENABLED_MECHANISMS: SCRAM-SHA-512
    ODRADEK_SSL_KEYSTORE_TYPE: PEM
    ODRADEK_SSL_KEYSTORE_LOCATION: /run/secrets/node.pem
    ODRADEK_SSL_TRUSTSTORE_TYPE: PEM
    ODRADEK_SSL_TRUSTSTORE_LOCATION: /run/secrets/ca.pem
    ODRADEK_AUTHORIZER_CLASS_NAME: org.apache.kafka.metadata.authorizer.StandardAuthorizer
    ODRADEK_SUPER_USERS: User:admin
    ODRADEK_HTTP_LOGIN: 'true'

x-client: &client
  environment:
    ODRADEK_COMMAND_CONFIG: /run/secrets/client.properties
  secrets: [client.properties]

services:
  node1:
    <<: *node
    secrets: [ca.pem, {source: node-1.pem, target: node.pem}]
  node2:
    <<: *node
    secrets: [ca.pem, {source: node-2.pem, target: node.pem}]
  node3:
    <<: *node
    secrets: [ca.pem, {source: node-3.pem, target: node.pem}]

  # Creates the user for Prometheus and exits. HTTP is not encrypted, so Prometheus must not use the
  # super user.
  metrics-user:
    image: ${ODRADEK_IMAGE:-odradek:local}
    depends_on: [node1, node2, node3]
    init: true
    restart: on-failure
    healthcheck: {disable: true}
    environment:
      ODRADEK_BOOTSTRAP: node1:29092,node2:29092,node3:29092
      ODRADEK_COMMAND_CONFIG: /run/secrets/client.properties
    secrets: [client.properties, metrics-password]
    entrypoint: [sh, -ec]
    command:
      - |
        odradek user add metrics --password-stdin </run/secrets/metrics-password
        odradek acl allow describe --user metrics --cluster --topic '*' --group '*'
  prometheus:
    volumes: ['./prometheus-secure.yml:/etc/prometheus/prometheus.yml:ro']
    secrets: [metrics-password]

  verify: *client
  demo-producer: *client
  demo-consumer: *client

secrets:
  ca.pem: {file: '${SECRETS:-../../secrets}/ca.pem'}
  node-1.pem: {file: '${SECRETS:-../../secrets}/node-1.pem'}
  node-2.pem: {file: '${SECRETS:-../../secrets}/node-2.pem'}
  node-3.pem: {file: '${SECRETS:-../../secrets}/node-3.pem'}
  client.properties: {file: '${SECRETS:-../../secrets}/client.properties'}
  metrics-password: {file: '${SECRETS:-../../secrets}/metrics-password'}
