{{- $name := printf "%s-operator" (include "odradek.name" .) -}}
{{- $command := list "odradek" "kubernetes" "operate" (include "odradek.name" .)
  (printf "--values=%s" (include "odradek.checksum" .))
  (printf "--voters=%d" (min (int .Values.voters) (int .Values.nodes)))
  (printf "--storage-size=%s" .Values.storage.size)
  "--ready-file=/tmp/ready" -}}
{{- if (.Values.rollout).allowDowntime }}{{ $command = append $command "--allow-downtime" }}{{ end -}}
{{- $probe := dict "exec" (dict "command" (list "test" "-e" "/tmp/ready")) "periodSeconds" 2 "failureThreshold" 1 "timeoutSeconds" 5 -}}
{{ include "odradek.account" (dict "root" . "name" $name) }}
---
# Replaces the nodes' pods when the cluster can do without them, and completes resizes. It is ready
# once a change is complete. The cluster keeps working without it.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "odradek.labels" . | nindent 4 }}
spec:
  replicas: 1
  strategy: { type: Recreate }
  # A rollout waits for as long as the cluster needs.
  progressDeadlineSeconds: 2147483647
  selector:
    matchLabels:
      app.kubernetes.io/name: odradek-operator
      app.kubernetes.io/instance: {{ .Release.Name }}
  template:
    {{- include "odradek.toolPod" (dict "root" . "name" "operator" "account" $name "restartPolicy" "Always" "image" (.Values.rollout).image "command" $command "probe" $probe) | nindent 4 }}
