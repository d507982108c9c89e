#!/bin/sh
# Generates the secrets for a secure Compose, Helm or systemd deployment of one cluster.
#
#   deploy/local/secrets.sh DIRECTORY NODE-ID=HOST,HOST...
#
# The hosts are the names that clients use to reach the node. Besides the files of certs.sh, it
# writes:
#   cluster-id          random, unless the file exists
#   admin-password      the super user's password; random, unless the file exists
#   metrics-password    the Prometheus user's password; random, unless the file exists
#   node.env            the cluster ID and the first user, as environment variables for a node
#   client.properties   the super user's credentials and the CA, for --command-config
#
# Running it again keeps the cluster ID, the passwords and the CA, and renews the certificates.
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
    *) fail "'$given' names no host, which clients need to verify the certificate: write ${given%=}=HOST" ;;
  esac
done
mkdir -p "$directory"
[ -n "$(find "$directory/." -prune -perm 700 -o -prune -perm 2700)" ] ||
  fail "other users can read $directory: name a new directory, or chmod 700 it"

# Prints the file $1. If it does not exist, it is created with $2 random bytes in base64url.
kept_or_random() {
  file=$directory/$1
  [ -s "$file" ] || openssl rand -base64 "$2" | tr '+/' 'A_' | tr -d '=\n' >"$file"
  value=$(cat "$file")
  # Compose, systemd and properties files each escape other characters differently.
  case $value in
    '' | *[!A-Za-z0-9_-]*) fail "$file may have letters, digits, '-' and '_' only" ;;
  esac
  # A trailing newline would become part of the password in a Kubernetes Secret.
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
# This file refers to no other file, so it works wherever it is copied or mounted.
cat >client.properties <<END
security.protocol=SASL_SSL
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="$password";
ssl.truststore.type=PEM
ssl.truststore.certificates=$(awk '{ printf "%s\\n", $0 }' ca.pem)
END
# Compose mounts these files with their owner and mode, and the containers run as other users. On
# the host, the mode of the directory protects them.
chmod 644 client.properties metrics-password
for given in "$@"; do chmod 644 "node-${given%%=*}.pem"; done
