{{- if .Values.monitoring.podMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "odradek.name" . }}
  labels: {{- include "odradek.labels" . | nindent 4 }}
spec:
  # The alerts select job="odradek".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "odradek.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      path: /metrics
      {{- if include "odradek.isSecure" . }}
      {{- if eq (include "odradek.httpTls" .) "node" }}
      scheme: https
      tlsConfig:
        ca: { secret: { name: {{ include "odradek.tlsSecret" . }}, key: ca.pem } }
        serverName: {{ include "odradek.name" . }}.{{ .Release.Namespace }}.svc
      {{- end }}
      basicAuth:
        username: { name: {{ include "odradek.name" . }}-metrics-user, key: name }
        password: { name: {{ include "odradek.loginSecret" . }}, key: metrics-password }
      {{- end }}
      relabelings:
        # Alerts and dashboards use this label to distinguish clusters.
        - targetLabel: cluster
          replacement: {{ .Release.Namespace }}/{{ .Release.Name }}
      {{- with .Values.monitoring.manualUrl }}
      metricRelabelings:
        - sourceLabels: [__name__]
          regex: odradek_findings
          targetLabel: url
          replacement: {{ printf "%s/" (trimSuffix "/" .) | quote }}
      {{- else }}
      {{- if and (include "odradek.isSecure" .) (eq (include "odradek.httpTls" .) "node") }}
      metricRelabelings:
        - sourceLabels: [__name__, instance]
          regex: odradek_findings;(.+)
          targetLabel: url
          replacement: https://$1/
      {{- end }}
      {{- end }}
{{- end }}
{{- if .Values.monitoring.prometheusRule }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "odradek.name" . }}
  labels: {{- include "odradek.labels" . | nindent 4 }}
spec: {{- .Files.Get "files/rules.yaml" | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.dashboards }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "odradek.name" . }}-dashboards
  labels:
    {{- include "odradek.labels" . | nindent 4 }}
    grafana_dashboard: "1"
data:
  {{- range $path, $_ := .Files.Glob "files/dashboards/*.json" }}
  {{ base $path }}: |
    {{- $.Files.Get $path | nindent 4 }}
  {{- end }}
{{- end }}
