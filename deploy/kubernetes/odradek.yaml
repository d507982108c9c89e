# Generated from the chart by tools/deploy/write-manifests.ts. Do not edit.
# Chart 34782b582ea82adc3ea8c218b2c35ff5189e705f21377bace03860113b11633b
---
# Source: odradek/templates/policies.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: odradek
  labels:
    app.kubernetes.io/name: odradek
    app.kubernetes.io/instance: odradek
    app.kubernetes.io/version: "0.7.0"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: odradek
      app.kubernetes.io/instance: odradek
---
# Source: odradek/templates/operator.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/instance: odradek
    app.kubernetes.io/name: odradek
    app.kubernetes.io/version: 0.7.0
  name: odradek-operator
---
# Source: odradek/templates/policies.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: odradek
  labels:
    app.kubernetes.io/name: odradek
    app.kubernetes.io/instance: odradek
    app.kubernetes.io/version: "0.7.0"
---
# Source: odradek/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: odradek
  labels:
    app.kubernetes.io/name: odradek
    app.kubernetes.io/instance: odradek
    app.kubernetes.io/version: "0.7.0"
data:
  shared.properties: |
    listeners=PLAINTEXT://:9092,CONTROLLER://:9093
    controller.listener.names=CONTROLLER
    controller.quorum.voters=1@odradek-0.odradek-nodes.odradek.svc:9093,2@odradek-1.odradek-nodes.odradek.svc:9093,3@odradek-2.odradek-nodes.odradek.svc:9093
    listener.security.protocol.map=PLAINTEXT:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
    log.dirs=/var/lib/odradek/data
    http.address=:9644
  configure.sh: |
    set -eu
    number="${HOSTNAME##*-}"
    id=$((number + 1))
    cat /etc/odradek-chart/shared.properties
    echo "node.id=$id"
    if [ "$id" -le 3 ]; then echo process.roles=broker,controller; else echo process.roles=broker; fi
    advertised="PLAINTEXT://$HOSTNAME.odradek-nodes.odradek.svc:9092"
    echo "advertised.listeners=$advertised"
    # The console accepts every form of the names of the pod and its Services.
    domain=$(sed -n 's/^search.* svc\.\([^ ]*\).*/\1/p' /etc/resolv.conf)
    hosts=$HOSTNAME
    for name in odradek odradek-nodes "$HOSTNAME.odradek-nodes"; do
      for suffix in '' .odradek .odradek.svc ".odradek.svc.${domain:-cluster.local}"; do
        hosts="$hosts,$name$suffix"
      done
    done
    echo "http.hosts=$hosts"
---
# Source: odradek/templates/operator.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/instance: odradek
    app.kubernetes.io/name: odradek
    app.kubernetes.io/version: 0.7.0
  name: odradek-operator
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [odradek]
    verbs: [get, patch]
  - { apiGroups: [""], resources: [pods], verbs: [list, delete] }
  - { apiGroups: [""], resources: [pods/eviction], verbs: [create] }
  - { apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list, patch] }
---
# Source: odradek/templates/operator.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/instance: odradek
    app.kubernetes.io/name: odradek
    app.kubernetes.io/version: 0.7.0
  name: odradek-operator
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: odradek-operator }
subjects:
  - { kind: ServiceAccount, name: odradek-operator }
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
    app.kubernetes.io/version: "0.7.0"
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
    app.kubernetes.io/version: "0.7.0"
spec:
  selector:
    app.kubernetes.io/name: odradek
    app.kubernetes.io/instance: odradek
  ports:
    - { name: kafka, port: 9092 }
    - { name: http, port: 9644 }
---
# Source: odradek/templates/operator.yaml
# Replaces the nodes' pods when the cluster can do without them, and completes resizes. It is ready
# once a change is complete. The cluster keeps working without it.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: odradek-operator
  labels:
    app.kubernetes.io/name: odradek
    app.kubernetes.io/instance: odradek
    app.kubernetes.io/version: "0.7.0"
spec:
  replicas: 1
  strategy: { type: Recreate }
  # A rollout waits for as long as the cluster needs.
  progressDeadlineSeconds: 2147483647
  selector:
    matchLabels:
      app.kubernetes.io/name: odradek-operator
      app.kubernetes.io/instance: odradek
  template:
    metadata:
      # These labels must not match the selector of the nodes.
      labels:
        app.kubernetes.io/name: odradek-operator
        app.kubernetes.io/instance: odradek
    spec:
      restartPolicy: Always
      serviceAccountName: odradek-operator
      automountServiceAccountToken: true
      # Service link variables such as ODRADEK_PORT would be read as settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        # Otherwise, every start changes the owner of every file on the volume.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: operator
          command:
            - odradek
            - kubernetes
            - operate
            - odradek
            - --values=aba72bd9e8860744fc1b05c0aa7a45e903b12fd81b35dda578e7e994d9ef97b7
            - --voters=3
            - --storage-size=10Gi
            - --ready-file=/tmp/ready
          readinessProbe:
            exec:
              command:
              - test
              - -e
              - /tmp/ready
            failureThreshold: 1
            periodSeconds: 2
            timeoutSeconds: 5
          image: odradek:0.7.0
          imagePullPolicy: IfNotPresent
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 10m
              memory: 96Mi
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          env:
            # V8 accepts the image's code cache only with the flag of its entry point.
            - { name: NODE_OPTIONS, value: --max-semi-space-size=16 }
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: tmp
          emptyDir: {}
---
# Source: odradek/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: odradek
  labels:
    app.kubernetes.io/name: odradek
    app.kubernetes.io/instance: odradek
    app.kubernetes.io/version: "0.7.0"
  annotations:
    odradek/values: aba72bd9e8860744fc1b05c0aa7a45e903b12fd81b35dda578e7e994d9ef97b7
    odradek/storage-size: "10Gi"
spec:
  serviceName: odradek-nodes
  replicas: 3
  # With ordered startup, the first pod would wait for a quorum that can never form.
  podManagementPolicy: Parallel
  # A rolling update would stop a pod even while another one is down, so the operator replaces them.
  updateStrategy:
    type: OnDelete
    # Removes the default that Kubernetes has filled in for an existing StatefulSet.
    rollingUpdate: null
  selector:
    matchLabels:
      app.kubernetes.io/name: odradek
      app.kubernetes.io/instance: odradek
  template:
    metadata:
      labels:
        app.kubernetes.io/name: odradek
        app.kubernetes.io/instance: odradek
        app.kubernetes.io/version: "0.7.0"
      annotations:
        kubectl.kubernetes.io/default-container: odradek
        checksum/config: 06a0f764cdc47b4c06e6886dbb3d7197db1c750101a9dfb44ce0cb2bd214fa34
    spec:
      serviceAccountName: odradek
      automountServiceAccountToken: false
      # Allows for a full drain plus the shutdown: 30 s to hand over leadership, and the log fsyncs.
      terminationGracePeriodSeconds: 120
      # Service link variables such as ODRADEK_PORT would be read as settings.
      enableServiceLinks: false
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
      initContainers:
        - name: configure
          command: [sh, -c, "sh /etc/odradek-chart/configure.sh >/etc/odradek/server.properties"]
          image: odradek:0.7.0
          imagePullPolicy: IfNotPresent
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 256Mi
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          env:
            # V8 accepts the image's code cache only with the flag of its entry point.
            - { name: NODE_OPTIONS, value: --max-semi-space-size=16 }
          volumeMounts:
            - mountPath: /etc/odradek
              name: config
            - mountPath: /etc/odradek-chart
              name: chart
              readOnly: true
            - { name: tmp, mountPath: /tmp }
      containers:
        - name: odradek
          image: odradek:0.7.0
          imagePullPolicy: IfNotPresent
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 256Mi
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          env:
            # V8 accepts the image's code cache only with the flag of its entry point.
            - { name: NODE_OPTIONS, value: --max-semi-space-size=16 }
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: ODRADEK_BOOTSTRAP
              value: $(POD).odradek-nodes.odradek.svc:9092
          volumeMounts:
            - mountPath: /etc/odradek
              name: config
            - mountPath: /var/lib/odradek
              name: data
            - { name: tmp, mountPath: /tmp }
          ports:
            - { name: kafka, containerPort: 9092 }
            - { name: cluster, containerPort: 9093 }
            - { name: http, containerPort: 9644 }
          command: [odradek, start, /etc/odradek/server.properties]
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
      volumes:
        - name: tmp
          emptyDir: {}
        - name: chart
          configMap: { name: odradek }
        # The properties file may contain a password, so it is not stored on the host's disk.
        - name: config
          emptyDir: { medium: Memory }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests: { storage: "10Gi" }
