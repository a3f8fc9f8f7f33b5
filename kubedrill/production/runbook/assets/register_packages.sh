#!/bin/sh
# Tells dpkg of the programs that the node has, and holds Kubernetes as the official guide does:
# register_packages.sh VERSION_OF_KUBERNETES OTHER_PACKAGE...
set -eu
version=$1
shift
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
architecture=$(dpkg --print-architecture)
register() {
    mkdir -p -m 755 "$work/$1/DEBIAN"
    printf 'Package: %s\nVersion: %s\nArchitecture: %s\nMaintainer: kubedrill\nDescription: %s\n' \
        "$1" "$2" "$architecture" "$1" >"$work/$1/DEBIAN/control"
    dpkg-deb -Znone --build "$work/$1" "$work/$1.deb" >/dev/null
}
installed=" $(dpkg-query --show --showformat='${db:Status-Status}=${Package} ')"
is_installed() { case $installed in *" installed=$1 "*) ;; *) return 1 ;; esac; }

runtime=$(containerd --version | sed 's/^[^ ]* [^ ]* v*\([0-9.]*\).*/\1/')
for name in containerd containerd.io; do
    is_installed $name || register $name "$runtime-1"
done
# Other packages conflict with old versions of these.
for name; do
    is_installed "$name" || register "$name" 99:0-kubedrill
done
for name in kubeadm kubelet kubectl; do
    # An empty package in place of a real one would delete the binary.
    dpkg-query --listfiles $name 2>/dev/null | grep -q /usr/bin || register $name "$version"
done
rm -f /etc/apt/preferences.d/kubedrill
find "$work" -maxdepth 1 -name '*.deb' -exec dpkg --force-unsafe-io --install {} + >/dev/null
printf '%s hold\n' kubeadm kubelet kubectl | dpkg --set-selections
