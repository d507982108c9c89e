# Settings of the chart; values.schema.json says what each may be.
nodes: 3
# The first so many nodes vote on metadata; the others are brokers alone. Of 3 one may fail, of 5 two.
# Set it once: a chart that lives can have more nodes, but not more voters.
voters: 3

image:
  repository: odradek
  tag: ""            # the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []

ports:
  kafka: 9092
  cluster: 9093
  http: 9644

# Settings of every node, as in a properties file; see docs/configuration.md.
config: {}
#  log.retention.hours: "72"

storage:
  size: 10Gi
  className: ""      # the cluster's default
  accessModes: [ReadWriteOnce]

resources:
  requests: { cpu: 250m, memory: 256Mi }
  limits: { memory: 1Gi }

# Clients outside the cluster: one Service a pod. hosts[k] is what clients of node k + 1 are told.
external:
  enabled: false
  type: LoadBalancer  # or NodePort
  port: 9094
  nodePorts: []
  hosts: []
  annotations: {}

# soft: nodes are spread over hosts where possible; hard: never two on one host.
antiAffinity: soft
# A label of hosts, such as topology.kubernetes.io/zone: nodes are spread over its values, and each
# node's broker.rack is that of its host. Pods can't read labels of hosts, so an init container asks
# the API, for which the chart makes a ClusterRole (get nodes). An empty text: no racks.
rackLabel: ""

# Traffic between nodes, made with deploy/local/certs.sh DIRECTORY CLUSTER-ID 1 2 3: the Secret has
# ca.pem, and for each node K a node-K.pem with its key and its certificate.
tls:
  enabled: false
  secretName: ""
  clusterId: ""      # the id that the certificates name: 22 characters of base64url

# Clients come in by SASL_SSL with SCRAM-SHA-512, rights are checked (the super user is admin), and the
# HTTP pages ask for a login. It needs tls, with certificates that name the hosts. The Secret has
# admin-password, metrics-password and client.properties of deploy/local/secrets.sh; see deploy/README.md.
login:
  enabled: false
  secretName: ""

serviceAccount:
  create: true
  name: ""
  annotations: {}

podDisruptionBudget: true
networkPolicy: false
drainTimeoutSeconds: 60
terminationGracePeriodSeconds: 120  # at least drainTimeoutSeconds and a minute
podAnnotations: {}
nodeSelector: {}
tolerations: []

monitoring:
  podMonitor: false
  prometheusRule: false
  dashboards: false
