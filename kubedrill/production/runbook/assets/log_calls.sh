#!/bin/sh
# Puts a logging wrapper in front of the programs with which a runbook upgrades or restores.
# The log stays in the node, since arguments may be secret.
set -eu
home=/var/lib/kubedrill-runbook
mkdir -p $home/wrapped
install -m 622 /dev/null $home/calls
for name in kubeadm etcdctl etcdutl apt apt-get; do
    [ -e /usr/bin/$name ] || continue
    grep -qsI "$home/calls" /usr/bin/$name && continue
    mv /usr/bin/$name $home/wrapped/$name
    printf '#!/bin/sh\necho "%s $*" 2>/dev/null >>%s\nexec %s "$@"\n' \
        $name $home/calls $home/wrapped/$name >/usr/bin/$name
    chmod 755 /usr/bin/$name
done
