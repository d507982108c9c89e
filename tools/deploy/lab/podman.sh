# Starts podman's Docker API on a host of lab.sh, and installs `docker` as a name for podman.
set -euo pipefail
for image in /opt/images/*.tar; do podman load -q -i "$image"; done
ln -sf /usr/bin/podman /usr/local/bin/docker
ln -sf /run/podman/podman.sock /run/docker.sock
systemctl start podman.socket
