#!/bin/sh
# All that the secured compose file, chart and unit need for one cluster.
#
#   deploy/local/secrets.sh DIRECTORY NODE-ID=HOST,HOST...
#
# The hosts are the names under which clients reach that node. Beside the files of certs.sh it makes:
#   cluster-id          random, unless the file is there
#   admin-password      of the super user, likewise
#   metrics-password    of the user that Prometheus logs in as, likewise
#   node.env            the id and the first user, as environment variables of a node
#   client.properties   the super user's login and the authority, for --command-config
#
# Run again, it keeps the id, the passwords and the authority, and renews the certificates.
set -euf
umask 077

fail() {
  echo "secrets.sh: $1" >&2
  exit 1
}

[ $# -ge 2 ] || fail "usage: secrets.sh DIRECTORY NODE-ID=HOST,HOST..."
directory=$1
shift
command -v openssl >/dev/null 2>&1 || fail "openssl is not installed"
for given in "$@"; do
  case $given in
    *=?*) ;;
    *) fail "'$given' names no host, and clients look for one: write ${given%=}=HOST" ;;
  esac
done
mkdir -p "$directory"
[ -n "$(find "$directory/." -prune -perm 700 -o -prune -perm 2700)" ] ||
  fail "others may look into $directory: name a new directory, or chmod 700 it"

# Prints the file $1, which gets $2 random bytes as base64url unless it is there.
kept_or_random() {
  file=$directory/$1
  [ -s "$file" ] || openssl rand -base64 "$2" | tr '+/' 'A_' | tr -d '=\n' >"$file"
  value=$(cat "$file")
  # Compose, systemd and properties files would each read other characters in their own way.
  case $value in
    '' | *[!A-Za-z0-9_-]*) fail "$file may have letters, digits, '-' and '_' only" ;;
  esac
  # A line break at the end would be part of the password in a Secret of Kubernetes.
  printf %s "$value" | tee "$file"
}

cluster=$(kept_or_random cluster-id 16)
password=$(kept_or_random admin-password 24)
kept_or_random metrics-password 24 >/dev/null
sh "$(dirname "$0")/certs.sh" "$directory" "$cluster" "$@"

cd "$directory"
cat >node.env <<END
ODRADEK_CLUSTER_ID=$cluster
ODRADEK_SASL_FIRST_USERS=SCRAM-SHA-512=[name=admin,password=$password]
END
# It names no other file, so it works wherever it is copied or mounted.
cat >client.properties <<END
security.protocol=SASL_SSL
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="$password";
ssl.truststore.type=PEM
ssl.truststore.certificates=$(awk '{ printf "%s\\n", $0 }' ca.pem)
END
# Compose mounts these with their owner and mode, and containers run as other users. On this machine
# the mode of the directory protects them.
chmod 644 client.properties metrics-password
for given in "$@"; do chmod 644 "node-${given%%=*}.pem"; done
