#!/bin/sh
# A computer in a pod. The pod's first process runs `serve`, which boots the computer, and boots it again when it went down by
# itself. The computer has namespaces, cgroups and a network card of its own. So it can be switched off, frozen and switched on
# again, while the pod keeps the disk and its place in the lab's network.
set -eu
self=/computer/computer.sh # this file
home=/disk/computer        # what this script remembers
wire=14789                 # UDP port; the hosts' network plugins drop tunnels at 4789 and 8472
gateway_mac=02:6b:64:00:00:01

mac() { printf '02:6b:%02x:%02x:%02x:%02x' $(echo "$1" | tr . ' '); }

# The lab's network is one VXLAN segment between its pods. Each pod is the way out for its own computer.
network() {
    ip link delete wire 2>/dev/null || true # a network namespace outlives a container
    ip link delete lab 2>/dev/null || true
    ip link add lab type bridge
    ip link add wire type vxlan id "$WIRE_ID" dstport "$wire" dev eth0
    ip link set wire master lab up
    ip link set lab address "$1" up
    echo 1 >/proc/sys/net/ipv4/ip_forward
    echo 0 2>/dev/null >/proc/sys/net/bridge/bridge-nf-call-iptables || true
}

# Tell the kernel where the lab's other pods are: now, and whenever one comes or goes.
follow_pods() {
    account=/run/secrets/kubernetes.io/serviceaccount
    case $KUBERNETES_SERVICE_HOST in *:*) api="[$KUBERNETES_SERVICE_HOST]" ;; *) api=$KUBERNETES_SERVICE_HOST ;; esac
    while :; do
        # The token stays out of the list of processes.
        printf 'header = "Authorization: Bearer %s"\n' "$(cat "$account/token")" |
            curl --silent --no-buffer --config - --cacert "$account/ca.crt" \
                "https://$api:$KUBERNETES_SERVICE_PORT/api/v1/namespaces/$NAMESPACE/pods?watch=1" |
            jq --unbuffered --raw-output 'select(.object.status.podIP?) | "\(.type) \(.object.status.podIP)"' |
            while read -r change address; do
                [ "$address" != "$POD_IP" ] || continue
                if [ "$change" = DELETED ]; then change=delete; else change=append; fi
                bridge fdb "$change" 00:00:00:00:00:00 dev wire dst "$address" 2>/dev/null || true
            done || true
        sleep 1
    done
}

# /etc, /var and /tmp are on the disk, so they outlive the container.
mount_disk() {
    for folder in etc var tmp; do
        if [ ! -e "/disk/$folder" ]; then
            rm -rf /disk/new
            cp -a "/$folder" /disk/new
            mv /disk/new "/disk/$folder"
        fi
    done
    cat /etc/resolv.conf >/disk/etc/resolv.conf
    hostname >/disk/etc/hostname
    printf '127.0.0.1 localhost\n%s %s\n' "$ADDRESS" "$(hostname)" >/disk/etc/hosts
    mount --bind /disk/etc /etc
    mount --bind /disk/var /var
    mount --bind /disk/tmp /tmp
}

# Note the folders of the computer's cgroups. With cgroup v1 there is one for each controller.
find_cgroups() {
    if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
        own=/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)
        [ -d "$own" ] || own=/sys/fs/cgroup
        own=${own%/}
        # A cgroup that passes controllers on has no processes of its own.
        mkdir -p "$own/pod"
        while read -r process; do
            echo "$process" 2>/dev/null >"$own/pod/cgroup.procs" || true
        done <"$own/cgroup.procs"
        for controller in $(cat "$own/cgroup.controllers"); do
            echo "+$controller" 2>/dev/null >"$own/cgroup.subtree_control" || true
        done
        echo "$own/computer"
    else
        awk '$0 ~ / - cgroup / { print $5 "/computer" }' /proc/self/mountinfo
    fi >"$home/cgroups"
}

boot() {
    echo "$(hostname) boots"
    while read -r folder; do
        # What the last boot left. A cgroup that passed controllers on takes no process.
        [ ! -e "$folder" ] || find "$folder" -depth -type d -exec rmdir {} + 2>/dev/null || true
        mkdir -p "$folder"
        for file in cpuset.cpus cpuset.mems; do # these are empty in a new cgroup of version 1
            [ ! -e "$folder/cgroup.clone_children" ] || [ ! -e "$folder/$file" ] || cat "$folder/../$file" >"$folder/$file"
        done
    done <"$home/cgroups"
    ip netns delete computer 2>/dev/null || true
    ip link delete card 2>/dev/null || true # else it goes a moment after its other end
    ip netns add computer
    ip link add card type veth peer name eth0 netns computer
    ip link set card master lab up
    card=$(mac "$ADDRESS")
    ip -n computer link set lo up
    ip -n computer link set eth0 address "$card" mtu "$(cat /sys/class/net/wire/mtu)" up
    ip -n computer address add "$ADDRESS/${SUBNET#*/}" dev eth0
    # Every pod has the gateway's address, so nobody may ask the network for it.
    ip -n computer neighbour add "$GATEWAY" lladdr "$gateway_mac" dev eth0 nud permanent
    ip -n computer route add default via "$GATEWAY"
    ip neighbour replace "$ADDRESS" lladdr "$card" dev lab nud permanent
    ip route replace "$ADDRESS" dev lab
    nsenter --net=/run/netns/computer unshare --mount --pid --uts --ipc --fork --kill-child --mount-proc sh "$self" enter &
    launcher=$!
    echo "$launcher" >"$home/launcher"
    wait "$launcher" || true
}

# The computer's first process, before it is systemd.
enter() {
    while read -r folder; do echo 0 >"$folder/cgroup.procs"; done <"$home/cgroups"
    exec unshare --cgroup sh "$self" become
}

become() {
    if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
        mount -t sysfs sysfs /sys
        mount -t cgroup2 cgroup2 /sys/fs/cgroup
    else
        mkdir -p /mnt/cgroup
        mount -t tmpfs cgroup /mnt/cgroup
        cp -P $(find /sys/fs/cgroup -maxdepth 1 -type l) /mnt/cgroup/ 2>/dev/null || true
        while read -r folder; do
            there=/mnt/cgroup${folder#/sys/fs/cgroup}
            there=${there%/computer}
            mkdir -p "$there"
            mount --bind "$folder" "$there"
        done <"$home/cgroups"
        mount -t sysfs sysfs /sys
        mount --move /mnt/cgroup /sys/fs/cgroup
    fi
    mount -t tmpfs tmpfs /run
    servers=$(awk '/^nameserver/ && $2 !~ /^127\./ { printf "%s ", $2 }' /etc/resolv.conf)
    exec env -i PATH="$PATH" HOME=/root container=docker KUBEDRILL_ROLE="$KUBEDRILL_ROLE" \
        KUBEDRILL_STORE="$KUBEDRILL_STORE" KUBEDRILL_NAMESERVERS="$servers" /usr/local/sbin/kubedrill-entrypoint
}

# Print the number of the computer's first process; fail if the computer is off.
first() {
    [ -e "$home/launcher" ] && read -r launcher <"$home/launcher" && pgrep -P "$launcher"
}

freezer() {
    if [ -e /sys/fs/cgroup/cgroup.controllers ]; then sed 's,$,/cgroup.freeze,' "$home/cgroups"
    else sed -n 's,.*/freezer/.*,&/freezer.state,p' "$home/cgroups"; fi
}

is_frozen() { case $(cat "$(freezer)") in 1 | FROZEN | FREEZING) ;; *) return 1 ;; esac; }

freeze() {
    if [ -e /sys/fs/cgroup/cgroup.controllers ]; then echo 1; else echo FROZEN; fi >"$(freezer)"
}

thaw() {
    if [ -e /sys/fs/cgroup/cgroup.controllers ]; then echo 0; else echo THAWED; fi >"$(freezer)"
}

state() { if ! first >/dev/null; then echo stopped; elif is_frozen; then echo paused; else echo running; fi; }

# Wait until the computer is on or off. Fail after some tenths of a second.
wait_until() {
    left=$2
    until [ "$(state)" = "$1" ]; do
        left=$((left - 1))
        [ "$left" -gt 0 ] || return 1
        sleep 0.1
    done
}

switch_off() {
    touch "$home/off"
    process=$(first) || return 0
    [ "$1" = KILL ] || { /bin/kill "-$1" "$process" && thaw && wait_until stopped 400; } || true
    process=$(first) || return 0
    kill -KILL "$process"
    thaw
    wait_until stopped 200
}

# Refuse, with a status and a line by which kubedrill knows it, unless the computer is in a state.
need() {
    now=$(state)
    [ "$now" = "$1" ] || { echo "computer: $now" >&2; exit 213; }
}

case $1 in
serve)
    mkdir -p "$home"
    rm -f "$home/launcher"
    trap 'process=$(first) && kill -KILL "$process" && thaw; exit 0' TERM 37 # the image asks for the second one, which systemd wants
    mount_disk
    network "$gateway_mac"
    ip address add "$GATEWAY/32" dev lab
    iptables -t nat -F POSTROUTING
    iptables -t nat -A POSTROUTING -s "$SUBNET" -o eth0 -j MASQUERADE
    follow_pods &
    find_cgroups
    while :; do
        if [ -e "$home/off" ]; then sleep 0.2; else boot; fi
    done
    ;;
entrance)
    network "$(mac "$ADDRESS")"
    ip address add "$ADDRESS/${SUBNET#*/}" dev lab
    follow_pods &
    exec entrance "$SUBNET"
    ;;
enter) enter ;;
become) become ;;
state) state ;;
run)
    shift
    need running
    exec nsenter --target "$(first)" --mount --uts --ipc --net --pid --cgroup --wd=/ -- env HOME=/root "$@"
    ;;
start)
    [ "$(state)" != paused ] || need running
    rm -f "$home/off"
    wait_until running 300
    ;;
stop) switch_off 37 ;; # SIGRTMIN+3: systemd shuts down
kill) switch_off KILL ;;
pause) need running && freeze && wait_until paused 100 ;;
resume) need paused && thaw && wait_until running 100 ;;
esac
