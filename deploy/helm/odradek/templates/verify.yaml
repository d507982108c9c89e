{{- if .Values.monitoring.verify }}
{{- $command := list "odradek" "cluster" "verify" "--watch" "--metrics=:9645" "-b" (include "odradek.bootstrap" .) }}
{{- $ports := list (dict "name" "metrics" "containerPort" 9645) }}
{{- $selector := dict "app.kubernetes.io/name" "odradek-verify" "app.kubernetes.io/instance" .Release.Name }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "odradek.name" . }}-verify
  labels: {{- include "odradek.labels" . | nindent 4 }}
spec:
  replicas: 1
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    {{- include "odradek.toolPod" (dict "root" . "name" "verify" "restartPolicy" "Always" "image" (.Values.rollout).image "command" $command "ports" $ports) | nindent 4 }}
{{- if .Values.monitoring.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "odradek.name" . }}-verify
  labels: {{- include "odradek.labels" . | nindent 4 }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      relabelings:
        - targetLabel: cluster
          replacement: {{ .Release.Namespace }}/{{ .Release.Name }}
{{- end }}
{{- end }}
