# Generated from the chart by tools/deploy/write-manifests.ts. Do not edit.
# Chart c72841cdba6fdd96ba21f40adb7f3f640866c88cad76082f9dbf0beda9104c2e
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
    # The node ID is the pod ordinal plus 1.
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
# DNS names for all pods, including unready ones: nodes must find each other to become ready.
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
# The bootstrap service. It routes only to ready pods, because a starting pod refuses connections.
# Clients then reach each node, ready or not, by its own name in the service above.
apiVersion: v1
kind: Service
metadata:
  name: odradek
  labels:
    app.kubernetes.io/name: odradek
    app.kubernetes.io/instance: odradek
    app.kubernetes.io/version: "0.1.0"
spec:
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
  # With ordered startup, the first pod would wait for a quorum that can never form.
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
        checksum/config: 9d634d57d87bbb68a662f396d07895385616b4bf7c1727e79b22aab27a9bf308
    spec:
      serviceAccountName: odradek
      automountServiceAccountToken: false
      # Service link variables such as ODRADEK_PORT would be read as settings.
      enableServiceLinks: false
      # Allows for a full drain plus the shutdown: 30 s to hand over leadership, and the log fsyncs.
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        # Otherwise, every start changes the owner of every file on the volume.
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
          env:
            # The V8 flag of the image's entry point, which `command` replaces. V8 accepts the image's
            # code cache only with this flag.
            - { name: NODE_OPTIONS, value: --max-semi-space-size=16 }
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
