#!/usr/bin/env bash
# build.sh DIRECTORY VERSION IMAGE: compiles Cilium's agent and operator into one image, for a machine that reaches no
# registry. The chart is then in DIRECTORY/source/install/kubernetes/cilium. Needs root, Go and mmdebstrap on Debian 12.
set -euo pipefail
version=$2 image=$3
mkdir -p "$1/binaries"
cd "$1"
export GOFLAGS=-mod=mod CGO_ENABLED=0

if [ ! -d source ]; then
    module=$(go mod download -json "github.com/cilium/cilium@v$version" | sed -n 's/.*"Dir": "\(.*\)".*/\1/p')
    cp -r "$module" source
    chmod -R u+w source
fi
# Without optimizations, compiling takes half the time.
go build -C source -gcflags='all=-N -l' -ldflags '-s -w' -tags osusergo,ipam_provider_operator -o ../binaries/ \
    ./daemon ./operator ./cilium-dbg ./plugins/cilium-cni ./tools/mount ./tools/sysctlfix

# Each agent compiles its eBPF programs with clang.
packages=clang-19,iproute2,iptables,ipset,kmod,mount,ca-certificates,bpftool
[ -d root ] || mmdebstrap --variant=essential --include=$packages bookworm root /etc/apt/sources.list.d/*.sources
ln -sf clang-19 root/usr/bin/clang

install binaries/daemon root/usr/bin/cilium-agent
install binaries/operator root/usr/bin/cilium-operator-generic
install binaries/cilium-dbg root/usr/bin/
ln -sf cilium-dbg root/usr/bin/cilium
install binaries/mount root/usr/bin/cilium-mount
install binaries/sysctlfix root/usr/bin/cilium-sysctlfix
install -D binaries/cilium-cni root/opt/cni/bin/cilium-cni
install source/images/cilium/init-container.sh source/plugins/cilium-cni/{install-plugin,cni-uninstall}.sh root/
mkdir -p root/var/lib/cilium
cp -rT source/bpf root/var/lib/cilium/bpf
tar -C root -c . | docker import -c 'ENV PATH=/usr/sbin:/usr/bin:/sbin:/bin' - "$image"
