#!/bin/sh
# Generates certificates for mutual TLS between the nodes of one cluster.
#
#   deploy/local/certs.sh DIRECTORY CLUSTER-ID NODE-ID[=HOST,HOST...]...
#
# Creates a CA in DIRECTORY (ca.pem, ca.key) unless one exists, and for each NODE-ID:
#   node-ID.pem   its private key and certificate, for ssl.keystore.location
# Every node needs ca.pem, for ssl.truststore.location. Do not copy ca.key to the nodes.
#
# A certificate names its node and its cluster: URI:odradek://CLUSTER-ID/nodes/NODE-ID. Nodes do not
# check host names, so a node may move. Clients do check them, so if clients use TLS, list the hosts
# from advertised.listeners: 1=kafka-1.example.com,10.0.0.1. Set DAYS to change the validity period
# of 825 days. Needs openssl.
set -euf
umask 077

fail() {
  echo "certs.sh: $1" >&2
  exit 1
}

[ $# -ge 3 ] || fail "usage: certs.sh DIRECTORY CLUSTER-ID NODE-ID[=HOST,HOST...]..."
directory=$1
cluster=$2
shift 2
days=${DAYS:-825}

command -v openssl >/dev/null 2>&1 || fail "openssl is not installed"
case $cluster in
  '' | *[!A-Za-z0-9_-]*) fail "'$cluster' is not a valid cluster id: use letters, digits, '-' and '_'" ;;
esac
for given in "$@"; do
  node=${given%%=*}
  case $node in
    '' | *[!0-9]*) fail "'$node' is not a valid node id: use a number" ;;
  esac
  case ${given#"$node"} in
    *[!A-Za-z0-9.,:=*-]*) fail "'$given' has invalid host names: write $node=HOST,HOST" ;;
  esac
done
mkdir -p "$directory"

# By default, the LibreSSL of macOS writes the parameters of the curve, which TLS libraries reject.
new_key() {
  openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 \
    -pkeyopt ec_param_enc:named_curve -out "$1" 2>/dev/null ||
    fail "openssl could not create $1"
}

if [ ! -e "$directory/ca.key" ]; then
  new_key "$directory/ca.key"
  openssl req -x509 -new -key "$directory/ca.key" -sha256 -days 7300 \
    -subj "/O=Odradek/CN=cluster $cluster" \
    -addext 'basicConstraints=critical,CA:TRUE' -addext 'keyUsage=critical,keyCertSign,cRLSign' \
    -out "$directory/ca.pem" || fail "openssl could not create $directory/ca.pem"
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
for given in "$@"; do
  node=${given%%=*}
  names=URI:odradek://$cluster/nodes/$node
  for host in $(echo "${given#"$node"}" | tr '=,' '  '); do
    case $host in
      *:* | *[0-9].*[0-9].*[0-9].*[0-9]) names=$names,IP:$host ;;
      *) names=$names,DNS:$host ;;
    esac
  done
  new_key "$work/key.pem"
  openssl req -new -key "$work/key.pem" -subj "/O=Odradek/CN=node $node" -out "$work/request.pem"
  cat >"$work/extensions" <<EXTENSIONS
basicConstraints=critical,CA:FALSE
keyUsage=critical,digitalSignature
extendedKeyUsage=serverAuth,clientAuth
subjectAltName=$names
EXTENSIONS
  openssl x509 -req -in "$work/request.pem" -CA "$directory/ca.pem" -CAkey "$directory/ca.key" \
    -CAcreateserial -CAserial "$work/serial" -sha256 -days "$days" \
    -extfile "$work/extensions" -out "$work/certificate.pem" 2>/dev/null ||
    fail "openssl could not sign the certificate of node $node"
  cat "$work/key.pem" "$work/certificate.pem" >"$work/node.pem"
  mv "$work/node.pem" "$directory/node-$node.pem"
  echo "$directory/node-$node.pem"
done
chmod 644 "$directory/ca.pem"
