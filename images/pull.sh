#!/bin/sh
# Pulls every image that /build/pull names into an archive in /build, then has store.sh fill the store with those. A line
# is an image, and the URL of its registry's API if that is asked elsewhere: nodes find this in the store, and ask there, too.
set -eu
containerd --root /build/pulled --state /run/containerd-pull --address /run/pull.sock --log-level warn 2>/build/pull.log &
daemon=$!
trap 'kill "$daemon" 2>/dev/null' EXIT
# containerd notices no stalled download. The next try continues where a download stopped.
ctr() { timeout 900 ctr --address /run/pull.sock --namespace pull --connect-timeout 60s "$@"; }
# `until` of kubedrill/wait.py does not reach into this container.
timeout 60 sh -c 'while [ ! -S /run/pull.sock ]; do kill -0 "$1" 2>/dev/null || exit 1; sleep 0.1; done' wait "$daemon" ||
    { cat /build/pull.log >&2; exit 1; }
platform=linux/$(dpkg --print-architecture)
hosts=/store/certs.d

# save IMAGE NAME. Not `images pull`, which unpacks too: store.sh does that, on the store's own filesystem.
save() {
    for pause in 2 5 0; do
        if ctr content fetch --hosts-dir "$hosts" --skip-metadata --platform "$platform" "$1" >"$2.out" 2>&1; then
            ctr images export --local --platform "$platform" "$2.tar" "$1" >"$2.out" 2>&1 && return
            printf '%s\ncould not save %s\n' "$(tail -n 5 "$2.out")" "$1" >&2
            return 1
        fi
        sleep "$pause"
    done
    printf '%s\ncould not pull %s\n' "$(tail -n 5 /build/pull.log "$2.out")" "$1" >&2
    return 1
}

while read -r image mirror; do
    [ -n "$mirror" ] || continue
    mkdir -p "$hosts/${image%%/*}"
    # https://github.com/containerd/containerd/blob/main/docs/hosts.md
    printf 'server = "%s"\noverride_path = true\n' "$mirror" >"$hosts/${image%%/*}/hosts.toml"
done </build/pull
# All at the same time: a pull mostly waits for the network.
number=0 pulls= failed=
while read -r image _; do
    number=$((number + 1))
    save "$image" "/build/pull-$number" &
    pulls="$pulls $!"
done </build/pull
for pull in $pulls; do
    wait "$pull" || failed=yes
done
[ -z "$failed" ] || exit 1
trap - EXIT
kill "$daemon"
wait "$daemon" || true
rm -rf /build/pulled
exec /store.sh
