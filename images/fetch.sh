#!/bin/sh
# Fetches programs of nodes from their official sites into TARGET, and compares each with its published SHA-256:
#   fetch.sh TARGET MIRROR PART VERSION
# TARGET/bin gets the binaries of PART: containerd, runc, cri-tools, cni-plugins or kubernetes. The last one includes
# etcdutl, and writes TARGET/images, a list for pull.sh.
# Versions are written as v1.37.2. MIRROR is a URL below which each site is a folder; '' asks the sites themselves.
set -eu
target=$1 mirror=$2 part=$3 version=$4
work=$(mktemp -d)
architecture=$(dpkg --print-architecture)
mkdir -p "$target/bin"
# Without encryption only if the mirror's own address says so.
case $mirror in http://*) protocols=http,https ;; *) protocols=https ;; esac

# get NAME SITE/PATH
get() {
    url=${mirror:-https:/}/$2
    # --retry alone does not repeat a transfer whose connection was refused, reset or cut.
    curl --proto "=$protocols" --fail --silent --show-error --location --connect-timeout 10 --speed-time 30 \
        --retry 3 --retry-all-errors --retry-delay 2 --output "$work/$1" "$url" ||
        { echo "could not fetch $url" >&2; exit 1; }
}

# verified SITE/FOLDER NAME CHECKSUMS. A file of checksums holds one alone (Kubernetes, cri-tools), or lines with names.
# That of runc is signed, and the lines of its signature are single words, too.
verified() {
    get "$2" "$1/$2"
    get checksums "$1/$3"
    awk -v name="$2" '(NR == 1 && NF == 1) || $2 == name { print $1 "  " name }' "$work/checksums" >"$work/checksum"
    (cd "$work" && sha256sum --check --strict checksum) || { echo "could not verify $1/$2" >&2; exit 1; }
}

# unpack ARCHIVE FOLDER [FILE...]
unpack() {
    archive=$work/$1 folder=$2
    shift 2
    tar --extract --gzip --no-same-owner --file "$archive" --directory "$folder" "$@"
}

containerd() {
    name=containerd-${1#v}-linux-$architecture.tar.gz
    verified "github.com/containerd/containerd/releases/download/$1" "$name" "$name.sha256sum"
    unpack "$name" "$target" bin/containerd bin/containerd-shim-runc-v2 bin/ctr
}

runc() {
    verified "github.com/opencontainers/runc/releases/download/$1" "runc.$architecture" runc.sha256sum
    install -m 755 "$work/runc.$architecture" "$target/bin/runc"
}

cri_tools() {
    name=crictl-$1-linux-$architecture.tar.gz
    verified "github.com/kubernetes-sigs/cri-tools/releases/download/$1" "$name" "$name.sha256"
    unpack "$name" "$target/bin" crictl
}

cni_plugins() {
    name=cni-plugins-linux-$architecture-$1.tgz
    verified "github.com/containernetworking/plugins/releases/download/$1" "$name" "$name.sha256"
    mkdir "$work/cni"
    unpack "$name" "$work/cni"
    # Beside the plugins lie their licence and a README.
    find "$work/cni" -type f -perm -u=x -exec cp {} "$target/bin/" \;
}

kubernetes() {
    for program in kubeadm kubelet kubectl; do
        verified "dl.k8s.io/release/$1/bin/linux/$architecture" "$program" "$program.sha256"
        install -m 755 "$work/$program" "$target/bin/"
    done
    "$target/bin/kubeadm" config images list --kubernetes-version "$1" >"$target/images"
    # etcdutl restores snapshots. Official images of etcd before 3.6.5 lack it: this is the one of the same version.
    etcd=$(sed -n 's#.*/etcd:\(.*\)-[0-9]*$#v\1#p' "$target/images")
    name=etcd-$etcd-linux-$architecture
    verified "github.com/etcd-io/etcd/releases/download/$etcd" "$name.tar.gz" SHA256SUMS
    unpack "$name.tar.gz" "$work" "$name/etcdutl"
    install -m 755 "$work/$name/etcdutl" "$target/bin/"
}

"$(echo "$part" | tr - _)" "$version"
rm -rf "$work"
