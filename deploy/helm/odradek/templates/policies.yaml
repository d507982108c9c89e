{{- if .Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "odradek.serviceAccount" . }}
  labels: {{- include "odradek.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- if .Values.podDisruptionBudget }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "odradek.name" . }}
  labels: {{- include "odradek.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "odradek.selector" . | nindent 6 }}
{{- end }}
{{- if .Values.networkPolicy }}
---
# Only nodes may reach the inter-node port. Clients and scrapers may connect from anywhere.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "odradek.name" . }}
  labels: {{- include "odradek.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "odradek.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - { port: kafka }
        - { port: http }
        {{- if .Values.external.enabled }}
        - { port: external }
        {{- end }}
    - ports:
        - { port: cluster }
      from:
        - podSelector:
            matchLabels: {{- include "odradek.selector" . | nindent 14 }}
{{- end }}
{{- if .Values.rackLabel }}
---
# Lets the init container read the label of its host.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .Release.Namespace }}-{{ include "odradek.name" . }}-rack
  labels: {{- include "odradek.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ .Release.Namespace }}-{{ include "odradek.name" . }}-rack
  labels: {{- include "odradek.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ .Release.Namespace }}-{{ include "odradek.name" . }}-rack
subjects:
  - kind: ServiceAccount
    name: {{ include "odradek.serviceAccount" . }}
    namespace: {{ .Release.Namespace }}
{{- end }}
