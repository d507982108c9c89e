apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "odradek.name" . }}
  labels: {{- include "odradek.labels" . | nindent 4 }}
data:
  shared.properties: |
    {{- include "odradek.settings" . | nindent 4 }}
  configure.sh: |
    {{- include "odradek.configure" . | nindent 4 }}
  {{- if .Values.rackLabel }}
  rack.mjs: |
    {{- .Files.Get "files/rack.mjs" | nindent 4 }}
  {{- end }}
