#!/bin/sh
# Marks the packets of the processes that pull images, which rules.py may let pass: pulling.sh enrol|mark|unmark
#
# A match by cgroup would differ between cgroup v1 and v2, so these processes get a supplementary group. runc sets
# the groups of each container, so no pod inherits it. A primary group would end all pods: a running shim refuses a
# containerd with another one. Only iptables can match a supplementary group.
set -eu
group=64321
rule="OUTPUT --table mangle --match owner --gid-owner $group --suppl-groups --jump MARK --set-mark 0x3041"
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
esac
