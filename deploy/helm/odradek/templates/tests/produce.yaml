{{- define "odradek.test" -}}
b={{ include "odradek.bootstrap" . }}
odradek produce helm-test hello -b "$b"
odradek consume helm-test --from-beginning --exit -b "$b" | grep -q hello
{{- end -}}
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
    {{- include "odradek.toolPod" (dict "root" . "name" "test" "command" (list "sh" "-ec" (include "odradek.test" .))) | nindent 4 }}
