{{- if (.Values.login).enabled }}
# Creates the user for Prometheus. HTTP is not encrypted, so it must not use the super user.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "odradek.name" . }}-metrics-user
  labels: {{- include "odradek.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  activeDeadlineSeconds: 900
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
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
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: metrics-user
          image: {{ include "odradek.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          command:
            - sh
            - -c
            - |
              b={{ include "odradek.bootstrap" . }}
              # The nodes may still be starting.
              until odradek user add metrics --password-stdin -b "$b" </etc/odradek/login/metrics-password &&
                odradek acl allow describe --user metrics --cluster --topic '*' --group '*' -b "$b"
              do sleep 2; done
          env:
            - { name: ODRADEK_COMMAND_CONFIG, value: /etc/odradek/login/client.properties }
          volumeMounts:
            - { name: login, mountPath: /etc/odradek/login, readOnly: true }
      volumes:
        {{- include "odradek.loginVolume" . | nindent 8 }}
{{- if .Values.monitoring.podMonitor }}
---
# A PodMonitor reads the user name from a Secret too.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "odradek.name" . }}-metrics-user
  labels: {{- include "odradek.labels" . | nindent 4 }}
data:
  name: {{ b64enc "metrics" }}
{{- end }}
{{- end }}
