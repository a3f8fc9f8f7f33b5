#!/bin/sh
# Runs a command so that it can start binaries of another processor: foreign.sh MACHINE COMMAND...
# With systemd, installing qemu-user-static is enough for that. Without, root gets a user namespace with a binfmt_misc
# of its own (Linux 6.7), so that this machine's stays as it is.
set -eu
formats=/proc/sys/fs/binfmt_misc

wait_until() { timeout 60 sh -c "until $1; do sleep 0.1; done"; }

case $1 in
--unmapped)
    shift
    wait_until "grep -q . /proc/$$/uid_map"
    # A process gets root's capabilities only when it starts a binary as root.
    exec "$0" --mapped "$@"
    ;;
--mapped)
    mount -t binfmt_misc binfmt_misc $formats
    cat "/usr/lib/binfmt.d/qemu-$2.conf" >$formats/register
    shift 2
    exec "$@"
    ;;
esac

if [ "$(uname -m)" = "$1" ] || [ -e "$formats/qemu-$1" ]; then
    shift
    exec "$@"
fi
if [ "$(id -u)" != 0 ] || [ ! -e "/usr/lib/binfmt.d/qemu-$1.conf" ]; then
    echo "this machine cannot run binaries for $1: apt-get install qemu-user-static" >&2
    exit 1
fi
# Only a process outside the namespace can map all users.
(
    wait_until "! grep -q . /proc/$$/uid_map"
    echo "0 0 65536" >/proc/$$/gid_map
    echo "0 0 65536" >/proc/$$/uid_map
) &
exec unshare --user --mount "$0" --unmapped "$@"
