# DNS names for all pods, including unready ones: nodes must find each other to become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "odradek.name" . }}-nodes
  labels: {{- include "odradek.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "odradek.selector" . | nindent 4 }}
  ports:
    - { name: kafka, port: {{ .Values.ports.kafka }} }
    - { name: cluster, port: {{ .Values.ports.cluster }} }
    - { name: http, port: {{ .Values.ports.http }} }
---
# The bootstrap service. It routes only to ready pods, because a starting pod refuses connections.
# Clients then reach each node, ready or not, by its own name in the service above.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "odradek.name" . }}
  labels: {{- include "odradek.labels" . | nindent 4 }}
spec:
  selector: {{- include "odradek.selector" . | nindent 4 }}
  ports:
    - { name: kafka, port: {{ .Values.ports.kafka }} }
    - { name: http, port: {{ .Values.ports.http }} }
{{- if .Values.external.enabled }}
{{- range $k := until (int .Values.nodes) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "odradek.name" $ }}-external-{{ $k }}
  labels: {{- include "odradek.labels" $ | nindent 4 }}
  {{- with $.Values.external.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $.Values.external.type }}
  publishNotReadyAddresses: true
  externalTrafficPolicy: Local
  selector:
    {{- include "odradek.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ include "odradek.name" $ }}-{{ $k }}
  ports:
    - name: external
      port: {{ $.Values.external.port }}
      {{- if and (eq $.Values.external.type "NodePort") (gt (len $.Values.external.nodePorts) $k) }}
      nodePort: {{ index $.Values.external.nodePorts $k }}
      {{- end }}
{{- end }}
{{- end }}
