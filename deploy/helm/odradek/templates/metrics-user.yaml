{{- if and (include "odradek.isSecure" .) .Values.monitoring.podMonitor }}
# A PodMonitor reads the user name from a Secret too.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "odradek.name" . }}-metrics-user
  labels: {{- include "odradek.labels" . | nindent 4 }}
data:
  name: {{ b64enc "metrics" }}
{{- end }}
