{{- define "odradek.metricsUser" -}}
b={{ include "odradek.bootstrap" . }}
# The nodes may still be starting.
until odradek user add metrics --password-stdin -b "$b" </etc/odradek/login/metrics-password &&
  odradek acl allow describe --user metrics --cluster --topic '*' --group '*' -b "$b"
do sleep 2; done
{{- end -}}
{{- if (.Values.login).enabled }}
{{- if not .Values.maintenance }}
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
    {{- include "odradek.toolPod" (dict "root" . "name" "metrics-user" "command" (list "sh" "-c" (include "odradek.metricsUser" .))) | nindent 4 }}
{{- end }}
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
