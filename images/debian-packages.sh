#!/bin/sh
# Fetches packages from Debian's archive with apt's settings, compares each with its SHA-256, and unpacks all:
#   debian-packages.sh DIRECTORY ARCHIVE PATH SHA256 [PATH SHA256]...
# ARCHIVE is a URI as in apt's sources; '' takes the first one of this system.
set -eu
target=$1 archive=${2:-$(sed -n 's/^URIs: *\([^ ]*\).*/\1/p' /etc/apt/sources.list.d/*.sources | head -n 1)}
shift 2
mkdir -p "$target"
while [ $# -gt 0 ]; do
    # Only root can change to apt's own user, who cannot write here.
    /usr/lib/apt/apt-helper -o APT::Sandbox::User=root download-file "${archive%/}/$1" "$target/$2.deb" "SHA256:$2"
    dpkg-deb --extract "$target/$2.deb" "$target"
    rm "$target/$2.deb"
    shift 2
done
