{{- $protocol := include "odradek.protocol" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "odradek.name" . }}
  labels: {{- include "odradek.labels" . | nindent 4 }}
data:
  server.properties: |
    controller.listener.names=CONTROLLER
    controller.quorum.voters={{ include "odradek.voters" . }}
    listener.security.protocol.map={{ $protocol }}:{{ $protocol }},EXTERNAL:{{ $protocol }},CONTROLLER:{{ ternary "SSL" "PLAINTEXT" .Values.tls.enabled }}
    log.dirs=/var/lib/odradek/data
    default.replication.factor={{ min 3 (int .Values.nodes) }}
    http.address=:{{ .Values.ports.http }}
    http.insecure=true
    {{- if .Values.tls.enabled }}
    cluster.id={{ required "tls.clusterId: the id that the certificates name" .Values.tls.clusterId }}
    ssl.keystore.type=PEM
    ssl.truststore.type=PEM
    ssl.truststore.location=/etc/odradek/tls/ca.pem
    {{- end }}
    {{- if (.Values.login).enabled }}
    {{- if not .Values.tls.enabled }}
    {{- fail "login.enabled needs tls.enabled, because the client listeners use the node certificates" }}
    {{- end }}
    {{- if hasKey (.Values.config | default dict) "sasl.first.users" }}
    {{- fail "config: remove sasl.first.users, which would be in a ConfigMap: the first user comes from login.secretName" }}
    {{- end }}
    sasl.enabled.mechanisms=SCRAM-SHA-512
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
    super.users=User:admin
    http.login=true
    {{- end }}
    {{- range $name, $value := .Values.config }}
    {{ $name }}={{ include "odradek.setting" (list $name $value) }}
    {{- end }}
  start.sh: |
    # The node ID is the pod ordinal plus 1.
    set -eu
    number="${HOSTNAME##*-}"
    id=$((number + 1))
    own="$HOSTNAME.{{ include "odradek.domain" . }}"
    roles=broker
    if [ "$id" -le {{ min (int .Values.voters) (int .Values.nodes) }} ]; then roles=broker,controller; fi
    listeners="{{ $protocol }}://:{{ .Values.ports.kafka }},CONTROLLER://:{{ .Values.ports.cluster }}"
    advertised="{{ $protocol }}://$own:{{ .Values.ports.kafka }}"
    {{- if .Values.external.enabled }}
    {{- if lt (len .Values.external.hosts) (int .Values.nodes) }}
    {{- fail (printf "external.hosts has %d entries for %d nodes" (len .Values.external.hosts) (int .Values.nodes)) }}
    {{- end }}
    listeners="$listeners,EXTERNAL://:{{ .Values.external.port }}"
    case "$number" in
    {{- range $k, $host := .Values.external.hosts }}
      {{ $k }}) advertised="$advertised,EXTERNAL://{{ $host }}" ;;
    {{- end }}
      *) echo "external.hosts has no entry for pod $number" >&2; exit 2 ;;
    esac
    {{- end }}
    set -- --set "node.id=$id" --set "process.roles=$roles"
    set -- "$@" --set "listeners=$listeners" --set "advertised.listeners=$advertised"
    set -- "$@" --set "http.hosts=$own,$HOSTNAME"
    {{- if .Values.rackLabel }}
    set -- "$@" --set "broker.rack=$(cat /etc/odradek/rack/name)"
    {{- end }}
    {{- if .Values.tls.enabled }}
    set -- "$@" --set "ssl.keystore.location=/etc/odradek/tls/node-$id.pem"
    {{- end }}
    {{- if (.Values.login).enabled }}
    # Do not pass this with --set: every user of the host can see a process's arguments.
    password=$(cat /etc/odradek/login/admin-password)
    export ODRADEK_SASL_FIRST_USERS="SCRAM-SHA-512=[name=admin,password=$password]"
    {{- end }}
    exec odradek start /etc/odradek/config/server.properties "$@"
  {{- if .Values.rackLabel }}
  rack.mjs: |
    {{- .Files.Get "files/rack.mjs" | nindent 4 }}
  {{- end }}
