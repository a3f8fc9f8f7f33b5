#!/bin/sh
# Turns a container of Ubuntu's or Debian's image into the rootfs of a node, and writes its files to /build/rootfs.tar:
#   base.sh CODENAME ORIGIN PACKAGE...   ORIGIN is the image's name and digest, which nodes keep in /etc/kubedrill-base-image
# Only files are handed on. A committed container would keep its environment, which may hold the password of a proxy.
set -eu
codename=$1 origin=$2
shift 2
grep -qx "VERSION_CODENAME=$codename" /etc/os-release || { echo "$origin is not the release $codename" >&2; exit 1; }

for one in doc man locale; do
    rm -rf "/usr/share/${one:?}"/*
    echo "path-exclude=/usr/share/$one/*"
done >/etc/dpkg/dpkg.cfg.d/zz-kubedrill
export DEBIAN_FRONTEND=noninteractive
apt="apt-get --quiet -o Acquire::Retries=3 -o Acquire::Languages=none -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-unsafe-io"
$apt --error-on=any update
$apt --yes --no-install-recommends install "$@"
apt-get clean

# The images are made for containers without an init system: these files keep packages from starting their services.
rm -f /usr/sbin/policy-rc.d
if [ -n "$(dpkg-divert --list /sbin/initctl)" ]; then
    rm -f /sbin/initctl
    dpkg-divert --quiet --local --no-rename --remove /sbin/initctl
fi
# Ubuntu's image has a user in the group sudo, with the ID that most pods and hosts use. Its timer fetches news.
if id ubuntu >/dev/null 2>&1; then userdel ubuntu && rm -rf /home/ubuntu; fi
rm -f /etc/systemd/system/timers.target.wants/motd-news.timer
echo "$origin" >/etc/kubedrill-base-image
rm -rf /var/lib/apt/lists/* /var/log/apt/* /var/cache/debconf/*-old /var/lib/dpkg/*-old

# Docker adds the files of the first line to each container. apt.conf has the settings of this build's host.
# /proc and /sys are left out whole, and Docker creates both mount points. Stock kernels give /sys a new time when its
# attributes are first listed after a boot, and tar then fails with "file changed as we read it".
cd /
tar --create --file /build/rootfs.tar --numeric-owner --xattrs --xattrs-include=security.capability --anchored \
    --exclude=./.dockerenv --exclude=./etc/hostname --exclude=./etc/hosts --exclude=./etc/resolv.conf \
    --exclude=./etc/apt/apt.conf --exclude=./build --exclude=./proc --exclude=./sys \
    --exclude='./dev/*' --exclude='./run/*' --exclude='./tmp/*' .
