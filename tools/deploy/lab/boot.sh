# Becomes systemd on a host of lab.sh, which runs this script in the host's new namespaces.
set -eu
host=$1 lab=$2 repository=$3
mount -t overlay overlay -o "lowerdir=$lab/root,upperdir=$host/upper,workdir=$host/work" "$host/root"
cd "$host/root"

# Only the network settings belong to the host. All others are the machine's, and stay read-only.
mount -t proc proc proc
mount --bind proc/sys/net proc/sys/net
mount --rbind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs run

mount -t tmpfs -o mode=755 tmpfs dev
for device in null zero full random urandom tty; do cp -a /dev/$device dev/; done
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
touch dev/console dev/kmsg

share() {
  mkdir -p "./$2"
  mount --bind -o "$3" "$1" "./$2"
}
share "$repository" "$repository" ro
share "$lab/tools" /opt/tools ro
share "$lab/images" /opt/images ro
# Container storage uses overlays, which cannot be stored on another overlay.
share "$host/containerd" /var/lib/containerd rw
share "$host/containers" /var/lib/containers rw

name=host${host##*/}
hostname "$name"
echo "$name" >etc/hostname
echo '127.0.0.1 localhost' >etc/hosts
for k in 1 2 3 4 5 6 7 8 9; do echo "10.77.0.$k host$k"; done >>etc/hosts
# Podman would replace a loopback address with public DNS servers.
echo "nameserver 10.77.0.${host##*/}" >etc/resolv.conf
# systemd would empty /tmp, where the repository may be mounted.
ln -sf /dev/null etc/tmpfiles.d/tmp.conf

mkdir -p machine
pivot_root . machine
umount -l /machine
mount --make-rshared /
exec env -i container=other /lib/systemd/systemd
