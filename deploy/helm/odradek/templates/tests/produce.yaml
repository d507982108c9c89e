apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "odradek.name" . }}-test
  labels: {{- include "odradek.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 3
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: test
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          image: {{ include "odradek.image" . }}
          command:
            - sh
            - -c
            - |
              set -eu
              b={{ include "odradek.bootstrap" . }}
              odradek produce helm-test hello -b "$b"
              odradek consume helm-test --from-beginning --exit -b "$b" | grep -q hello
      {{- if (.Values.login).enabled }}
          env:
            - { name: ODRADEK_COMMAND_CONFIG, value: /etc/odradek/login/client.properties }
          volumeMounts:
            - { name: login, mountPath: /etc/odradek/login, readOnly: true }
      volumes:
        {{- include "odradek.loginVolume" . | nindent 8 }}
      {{- end }}
