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

{{/* (.Values.login) is always in parentheses, because helm upgrade --reuse-values may leave it unset. */}}

{{/* The security protocol of the client listeners, which is also the name of the internal one. */}}
{{- define "odradek.protocol" -}}
{{ if (.Values.login).enabled }}SASL_SSL{{ else }}PLAINTEXT{{ end }}
{{- end -}}

{{/* The bootstrap address for the chart's own clients. With TLS, it must match the certificates. */}}
{{- define "odradek.bootstrap" -}}
{{ include "odradek.name" . }}{{ if (.Values.login).enabled }}.{{ .Release.Namespace }}.svc{{ end }}:{{ .Values.ports.kafka }}
{{- end -}}

{{/* The keys are listed so that Kubernetes reports any that is missing. */}}
{{- define "odradek.loginVolume" -}}
- name: login
  secret:
    secretName: {{ required "login.secretName: the Secret with the passwords" .Values.login.secretName }}
    items:
      - { key: admin-password, path: admin-password }
      - { key: metrics-password, path: metrics-password }
      - { key: client.properties, path: client.properties }
{{- end -}}

{{/* The value of a setting, given its name and value. Helm reads every number in a values file as a
float, which it would print as 6.048e+08, and which is not exact from 2^53 on. */}}
{{- define "odradek.setting" -}}
{{- $value := index . 1 -}}
{{- if not (kindIs "float64" $value) -}}
{{ $value }}
{{- else if or (ge $value 9007199254740992.0) (le $value -9007199254740992.0) -}}
{{ fail (printf "config: put the value of %s in quotes, because Helm rounds numbers of this size" (index . 0)) }}
{{- else -}}
{{ toJson $value }}
{{- end -}}
{{- end -}}
