#!/bin/sh
# Makes a guarded node look like a server whose patches are due: prepare.sh USER...
set -eu
cd /var/lib/kubedrill-runbook
if [ -e programs.tar ]; then
    tar --extract --file programs.tar --directory / --keep-directory-symlink
    rm programs.tar
    ldconfig
fi
getent passwd sshd >/dev/null || useradd --system --no-create-home sshd
for user in root "$@"; do
    getent passwd "$user" >/dev/null || useradd --create-home --no-user-group --shell /bin/bash "$user"
    home=$(getent passwd "$user" | cut -d : -f 6)
    case $home in /root | /home/*) ;; *) continue ;; esac
    usermod --password '*' "$user"
    install -d -o "$user" "$home/.kube"
    [ -e "$home/.kube/config" ] || install -m 600 -o "$user" kubeconfig "$home/.kube/config"
done
sh log_calls.sh
# Kubespray, and playbooks that follow it, call these by their paths.
for program in kubectl kubeadm etcdctl etcdutl; do
    [ -e /usr/local/bin/$program ] || ln -sf /usr/bin/$program /usr/local/bin/
done
echo '*** System restart required ***' >/run/reboot-required
: >witness.log
rm -f lookout.log
# The runbook is not to blame for these.
systemctl list-units --plain --no-legend --full '*.timer' 'run-*.service' >units-before
# `shutdown` needs logind.
systemctl --quiet unmask systemd-logind
systemctl --quiet enable ssh kubedrill-witness kubedrill-lookout
systemctl restart ssh kubedrill-witness kubedrill-lookout systemd-logind
