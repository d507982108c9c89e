# Starts podman's Docker API on a host of lab.sh, and installs `docker` as a name for podman.
set -euo pipefail
for image in /opt/images/*.tar; do podman load -q -i "$image"; done
ln -sf /usr/bin/podman /usr/local/bin/docker
ln -sf /run/podman/podman.sock /run/docker.sock
systemctl start podman.socket

# A bridge takes the lowest MAC address of its ports, unless one was set, which Debian 12's netavark
# omits. A container that stops can then cut the others off from DNS and the host for 40 s.
cat >/run/pin-bridges.sh <<'END'
ip monitor link | while read -r _; do
  for path in /sys/class/net/podman*; do
    if grep -qx 3 "$path/addr_assign_type"; then continue; fi
    ip link set "${path##*/}" address "$(cat "$path/address")"
  done
done
END
systemd-run -q --unit=lab-pin-bridges sh /run/pin-bridges.sh
