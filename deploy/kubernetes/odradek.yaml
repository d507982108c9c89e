# Made from the chart by tools/deploy/write-manifests.ts: change it there.
# Chart 5ca3d2412b91728d89ddeac967e40e1e66deb1b50904ed4d9d2588934b9ce3c3
---
# Source: odradek/templates/policies.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: odradek
  labels:
    app.kubernetes.io/name: odradek
    app.kubernetes.io/instance: odradek
    app.kubernetes.io/version: "0.1.0"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: odradek
      app.kubernetes.io/instance: odradek
---
# Source: odradek/templates/policies.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: odradek
  labels:
    app.kubernetes.io/name: odradek
    app.kubernetes.io/instance: odradek
    app.kubernetes.io/version: "0.1.0"
---
# Source: odradek/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: odradek
  labels:
    app.kubernetes.io/name: odradek
    app.kubernetes.io/instance: odradek
    app.kubernetes.io/version: "0.1.0"
data:
  server.properties: |
    controller.listener.names=CONTROLLER
    controller.quorum.voters=1@odradek-0.odradek-nodes.odradek.svc:9093,2@odradek-1.odradek-nodes.odradek.svc:9093,3@odradek-2.odradek-nodes.odradek.svc:9093
    listener.security.protocol.map=PLAINTEXT:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
    log.dirs=/var/lib/odradek/data
    default.replication.factor=3
    http.address=:9644
    http.insecure=true
  start.sh: |
    # The number of the pod is that of the node, from 1 on.
    set -eu
    number="${HOSTNAME##*-}"
    id=$((number + 1))
    own="$HOSTNAME.odradek-nodes.odradek.svc"
    roles=broker
    if [ "$id" -le 3 ]; then roles=broker,controller; fi
    listeners="PLAINTEXT://:9092,CONTROLLER://:9093"
    advertised="PLAINTEXT://$own:9092"
    set -- --set "node.id=$id" --set "process.roles=$roles"
    set -- "$@" --set "listeners=$listeners" --set "advertised.listeners=$advertised"
    set -- "$@" --set "http.hosts=$own,$HOSTNAME"
    exec odradek start /etc/odradek/config/server.properties "$@"
---
# Source: odradek/templates/services.yaml
# Names of the pods, also of those that are not ready: nodes find each other before they are.
apiVersion: v1
kind: Service
metadata:
  name: odradek-nodes
  labels:
    app.kubernetes.io/name: odradek
    app.kubernetes.io/instance: odradek
    app.kubernetes.io/version: "0.1.0"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: odradek
    app.kubernetes.io/instance: odradek
  ports:
    - { name: kafka, port: 9092 }
    - { name: cluster, port: 9093 }
    - { name: http, port: 9644 }
---
# Source: odradek/templates/services.yaml
# What clients bootstrap from. A node that still catches up answers them, and may lead partitions: whether a pod is ready says
# when the next one may be restarted, not where clients may go.
apiVersion: v1
kind: Service
metadata:
  name: odradek
  labels:
    app.kubernetes.io/name: odradek
    app.kubernetes.io/instance: odradek
    app.kubernetes.io/version: "0.1.0"
spec:
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: odradek
    app.kubernetes.io/instance: odradek
  ports:
    - { name: kafka, port: 9092 }
    - { name: http, port: 9644 }
---
# Source: odradek/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: odradek
  labels:
    app.kubernetes.io/name: odradek
    app.kubernetes.io/instance: odradek
    app.kubernetes.io/version: "0.1.0"
spec:
  serviceName: odradek-nodes
  replicas: 3
  # In order, the first node would wait for a quorum that can not exist.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: odradek
      app.kubernetes.io/instance: odradek
  template:
    metadata:
      labels:
        app.kubernetes.io/name: odradek
        app.kubernetes.io/instance: odradek
        app.kubernetes.io/version: "0.1.0"
      annotations:
        checksum/config: 9c58fcb39f4d3ddb93e708b9367f751e69f6d65718a8707eff33d2e1ae6371db
    spec:
      serviceAccountName: odradek
      automountServiceAccountToken: false
      # Variables such as ODRADEK_PORT, named after Services, would be read as settings.
      enableServiceLinks: false
      # A drain that takes all its time, then the stop of a node: half a minute for leaders, and the syncs of its logs.
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        # Else each start changes the owner of each file of the volume anew.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: odradek
                    app.kubernetes.io/instance: odradek
      containers:
        - name: odradek
          image: odradek:0.1.0
          imagePullPolicy: IfNotPresent
          command: [sh, /etc/odradek/config/start.sh]
          ports:
            - { name: kafka, containerPort: 9092 }
            - { name: cluster, containerPort: 9093 }
            - { name: http, containerPort: 9644 }
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          lifecycle:
            preStop:
              exec:
                command:
                  - odradek
                  - node
                  - drain
                  - --http=127.0.0.1:9644
                  - --timeout=60000
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/odradek }
            - { name: config, mountPath: /etc/odradek/config, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: config
          configMap: { name: odradek }
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests: { storage: 10Gi }
