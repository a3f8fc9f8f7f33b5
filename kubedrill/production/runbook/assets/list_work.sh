#!/bin/sh
# Prints the commands that a runbook has run on this node, as far as they may upgrade or restore.
# Traces count as such commands, since a container or a download can bring other programs.
cd /var/lib/kubedrill-runbook
cat calls
find /usr/bin /usr/local/bin -maxdepth 1 -name kubelet -type f -cnewer units-before |
    sed 's/.*/apt install kubelet/'
# Only a restore writes a snapshot of etcd's first term, which has no leader.
find / /var /tmp -xdev -name '0000000000000001-*.snap' -cnewer units-before \
    -printf 'etcdutl snapshot restore at %C@ into %h\n' 2>/dev/null
