#!/bin/sh
# Marks the packets of the processes that pull images, which rules.py may let pass: pulling.sh enrol|mark|unmark|migrate
#
# A match by cgroup would differ between cgroup v1 and v2, so these processes get a supplementary group. runc sets
# the groups of each container, so no pod inherits it. A primary group would end all pods: a running shim refuses a
# containerd with another one. Only iptables can match a supplementary group.
#
# The sign is a traffic class, which no other rule reads and no queue of a node has. Each bit of netfilter's own mark
# means something to portmap, kube-proxy or a network plugin.
set -eu
group=64321
match="OUTPUT --table mangle --match owner --gid-owner $group --suppl-groups"
class=6b64:0
rule="$match --jump CLASSIFY --set-class $class"
drop_in=service.d/kubedrill-firewall.conf

case $1 in
enrol)
    getent group $group >/dev/null || groupadd --gid $group kubedrill-pulling
    for unit in containerd kubedrill-registry@; do
        printf '[Service]\nSupplementaryGroups=%s\n' $group | install -D -m 644 /dev/stdin "/etc/systemd/system/$unit.$drop_in"
    done
    if ps -o supgid= -C containerd,registry | grep -qvw $group; then
        systemctl daemon-reload
        systemctl try-restart containerd 'kubedrill-registry@*'
    fi
    ;;
mark)
    iptables -w --check $rule 2>/dev/null || iptables -w --append $rule
    ip6tables -w --check $rule 2>/dev/null || ip6tables -w --append $rule || true # the kernel may lack IPv6
    ;;
unmark)
    rm -f /etc/systemd/system/*.$drop_in
    iptables -w --delete $rule 2>/dev/null || true
    ip6tables -w --delete $rule 2>/dev/null || true
    ;;
migrate)
    # The stored rules of a node may date from a kubedrill that knew pulls by netfilter's mark.
    for rules in $(grep -ls 'meta mark 0x3041' "$(dirname "$0")"/*/rules.nft); do
        sh "$0" mark
        sed -i "s/meta mark 0x3041/meta priority $class/" "$rules"
        nft -f "$rules"
    done
    iptables -w --delete $match --jump MARK --set-mark 0x3041 2>/dev/null || true
    ip6tables -w --delete $match --jump MARK --set-mark 0x3041 2>/dev/null || true
    ;;
esac
