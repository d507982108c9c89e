#!/usr/bin/env bash
# Usage: tools/platforms/macos.sh COMMAND...
# Runs a Node program in an imitation of macOS, in mount and network namespaces of its own. There is
# no /proc, the only address is 127.0.0.1, the temporary directory has a long path behind a symbolic
# link, and each fsync takes 20 ms.
set -euo pipefail
tools=$(cd "$(dirname "$0")" && pwd)
if [ -z "${IMITATION:-}" ]; then
  . "$tools/need.sh"
  need root unshare ip cc ps
  IMITATION=$(mktemp -d)
  trap 'rm -rf "$IMITATION"' EXIT
  IMITATION=$IMITATION unshare --mount --net "$0" "$@"
  exit
fi

folders=folders/zz/zyxvpxvq6csfxvn_n0000000000000/T
mkdir -p "$IMITATION"/{bin,proc} "$IMITATION/private/var/$folders"
ln -s private/var "$IMITATION/var"

cc -shared -fPIC -x c -o "$IMITATION/slow-fsync.so" - <<'END'
#include <sys/syscall.h>
#include <unistd.h>
int fsync(int fd) { usleep(20000); return syscall(SYS_fsync, fd); }
int fdatasync(int fd) { return fsync(fd); }
END

# The ps of Linux reads /proc, so it gets a mount namespace that has one.
cat >"$IMITATION/bin/ps" <<END
#!/bin/sh
exec unshare --mount sh -c 'mount -t proc none /proc && exec $(command -v ps) "\$@"' ps "\$@"
END
chmod +x "$IMITATION"/bin/*

ip link set lo up
ip address del 127.0.0.1/8 dev lo
ip address add 127.0.0.1/32 dev lo
# Node needs two files of /proc, for its own path and for its memory usage.
mount -t proc none "$IMITATION/proc"
mount -t tmpfs none /proc
mkdir /proc/self
ln -s "$IMITATION"/proc/self/{exe,stat} /proc/self

export PATH=$IMITATION/bin:$PATH TMPDIR=$IMITATION/var/$folders/ LD_PRELOAD=$IMITATION/slow-fsync.so
export NODE_OPTIONS="--require \"$tools/macos-preload.cjs\""
unset IMITATION
exec "$@"
