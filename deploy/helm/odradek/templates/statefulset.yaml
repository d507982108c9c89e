apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "odradek.name" . }}
  labels: {{- include "odradek.labels" . | nindent 4 }}
spec:
  serviceName: {{ include "odradek.name" . }}-nodes
  replicas: {{ .Values.nodes }}
  # With ordered startup, the first pod would wait for a quorum that can never form.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "odradek.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "odradek.labels" . | nindent 8 }}
      annotations:
        checksum/config: {{ include (print $.Template.BasePath "/configmap.yaml") . | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "odradek.serviceAccount" . }}
      automountServiceAccountToken: false
      # Service link variables such as ODRADEK_PORT would be read as settings.
      enableServiceLinks: false
      # Allows for a full drain plus the shutdown: 30 s to hand over leadership, and the log fsyncs.
      terminationGracePeriodSeconds: {{ max (int .Values.terminationGracePeriodSeconds) (add (int .Values.drainTimeoutSeconds) 60) }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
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
          {{- if eq .Values.antiAffinity "hard" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "odradek.selector" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "odradek.selector" . | nindent 20 }}
          {{- end }}
      {{- with .Values.rackLabel }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: {{ . }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "odradek.selector" $ | nindent 14 }}
      {{- end }}
      {{- if .Values.rackLabel }}
      initContainers:
        - name: rack
          image: {{ include "odradek.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [node, /etc/odradek/config/rack.mjs, /etc/odradek/rack/name]
          env:
            - name: HOST
              valueFrom:
                fieldRef: { fieldPath: spec.nodeName }
            - { name: LABEL, value: {{ .Values.rackLabel | quote }} }
            - { name: TOKEN_FILE, value: /etc/odradek/api/token }
            - { name: KUBERNETES_API, value: "https://kubernetes.default.svc" }
            - { name: NODE_EXTRA_CA_CERTS, value: /etc/odradek/api/ca.crt }
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: config, mountPath: /etc/odradek/config, readOnly: true }
            - { name: rack, mountPath: /etc/odradek/rack }
            - { name: api, mountPath: /etc/odradek/api, readOnly: true }
      {{- end }}
      containers:
        - name: odradek
          image: {{ include "odradek.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [sh, /etc/odradek/config/start.sh]
          env:
            # The V8 flag of the image's entry point, which `command` replaces. V8 accepts the image's
            # code cache only with this flag.
            - { name: NODE_OPTIONS, value: --max-semi-space-size=16 }
          {{- if (.Values.login).enabled }}
            # Authenticates commands that are run with kubectl exec.
            - { name: ODRADEK_COMMAND_CONFIG, value: /etc/odradek/login/client.properties }
          {{- end }}
          ports:
            - { name: kafka, containerPort: {{ .Values.ports.kafka }} }
            - { name: cluster, containerPort: {{ .Values.ports.cluster }} }
            - { name: http, containerPort: {{ .Values.ports.http }} }
            {{- if .Values.external.enabled }}
            - { name: external, containerPort: {{ .Values.external.port }} }
            {{- end }}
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
                  - --http=127.0.0.1:{{ .Values.ports.http }}
                  - --timeout={{ mul .Values.drainTimeoutSeconds 1000 }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/odradek }
            - { name: config, mountPath: /etc/odradek/config, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            {{- if .Values.rackLabel }}
            - { name: rack, mountPath: /etc/odradek/rack, readOnly: true }
            {{- end }}
            {{- if .Values.tls.enabled }}
            - { name: tls, mountPath: /etc/odradek/tls, readOnly: true }
            {{- end }}
            {{- if (.Values.login).enabled }}
            - { name: login, mountPath: /etc/odradek/login, readOnly: true }
            {{- end }}
      volumes:
        - name: config
          configMap: { name: {{ include "odradek.name" . }} }
        - name: tmp
          emptyDir: {}
        {{- if .Values.rackLabel }}
        - name: rack
          emptyDir: {}
        # Only the init container mounts this volume.
        - name: api
          projected:
            sources:
              - serviceAccountToken: { path: token, expirationSeconds: 3600 }
              - configMap:
                  name: kube-root-ca.crt
                  items: [{ key: ca.crt, path: ca.crt }]
        {{- end }}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret:
            secretName: {{ required "tls.secretName: the Secret with the certificates" .Values.tls.secretName }}
        {{- end }}
        {{- if (.Values.login).enabled }}
        {{- include "odradek.loginVolume" . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: {{- toYaml .Values.storage.accessModes | nindent 10 }}
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.storage.size }} }
