{{- define "odradek.name" -}}
{{- .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- end -}}

{{- define "odradek.selector" -}}
app.kubernetes.io/name: odradek
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "odradek.labels" -}}
{{ include "odradek.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end -}}

{{- define "odradek.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}

{{- define "odradek.serviceAccount" -}}
{{- .Values.serviceAccount.name | default (include "odradek.name" .) -}}
{{- end -}}

{{/* The DNS domain of the pods. */}}
{{- define "odradek.domain" -}}
{{ include "odradek.name" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end -}}

{{- define "odradek.voters" -}}
{{- $root := . -}}
{{- range $k := until (int (min (int .Values.voters) (int .Values.nodes))) -}}
{{- if $k }},{{ end -}}
{{ add1 $k }}@{{ include "odradek.name" $root }}-{{ $k }}.{{ include "odradek.domain" $root }}:{{ $root.Values.ports.cluster }}
{{- end -}}
{{- end -}}

{{/* (.Values.login) and (.Values.rollout) are always in parentheses, because helm upgrade
--reuse-values may leave them unset. */}}

{{/* These two are empty for false. */}}
{{- define "odradek.isSecure" -}}
{{ if not .Values.insecure }}true{{ end }}
{{- end -}}

{{- define "odradek.hasTls" -}}
{{ if or (not .Values.insecure) .Values.tls.enabled }}true{{ end }}
{{- end -}}

{{- define "odradek.tlsSecret" -}}
{{ .Values.tls.secretName | default (printf "%s-secrets" (include "odradek.name" .)) }}
{{- end -}}

{{- define "odradek.loginSecret" -}}
{{ (.Values.login).secretName | default (printf "%s-secrets" (include "odradek.name" .)) }}
{{- end -}}

{{- define "odradek.httpTls" -}}
{{ get (.Values.config | default dict) "http.tls" | default "node" }}
{{- end -}}

{{- define "odradek.protocolMap" -}}
{{- $protocol := include "odradek.protocol" . -}}
{{ $protocol }}:{{ $protocol }},EXTERNAL:{{ $protocol }},CONTROLLER:{{ if include "odradek.hasTls" . }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end -}}

{{/* The security protocol of the client listeners, which is also the name of the internal one. */}}
{{- define "odradek.protocol" -}}
{{ if include "odradek.isSecure" . }}SASL_SSL{{ else }}PLAINTEXT{{ end }}
{{- end -}}

{{/* The bootstrap address for the chart's own clients. With TLS, it must match the certificates. */}}
{{- define "odradek.bootstrap" -}}
{{ include "odradek.name" . }}{{ if include "odradek.isSecure" . }}.{{ .Release.Namespace }}.svc{{ end }}:{{ .Values.ports.kafka }}
{{- end -}}

{{/* The installed StatefulSet as JSON, which is empty at installation and under `helm template`. */}}
{{- define "odradek.installed" -}}
{{ lookup "apps/v1" "StatefulSet" .Release.Namespace (include "odradek.name" .) | default dict | toJson }}
{{- end -}}

{{/* Changes whenever the StatefulSet may change. */}}
{{- define "odradek.checksum" -}}
{{ list .Values .Chart.Version .Chart.AppVersion (include "odradek.configure" .) (include "odradek.settings" .) | toJson | sha256sum }}
{{- end -}}
