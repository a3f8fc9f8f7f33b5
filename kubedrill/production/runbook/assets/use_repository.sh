#!/bin/sh
# Gives apt the source of the official guide, and no other: use_repository.sh URL
set -eu
cd /var/lib/kubedrill-runbook
host=$(echo "$1" | cut -d / -f 3)
update-ca-certificates >/dev/null
rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*
# The firewall would list apt's question for SRV records as something that the runbook tried.
cat >/etc/apt/apt.conf.d/zz-kubedrill-runbook <<SETTINGS
Acquire::https::Proxy::$host "DIRECT";
Acquire::EnableSrvRecords "false";
SETTINGS
keyring=/etc/apt/keyrings/kubernetes-apt-keyring.gpg
mkdir -p /etc/apt/keyrings
base64 --decode keyring >$keyring
echo "deb [signed-by=$keyring] $1 /" >/etc/apt/sources.list.d/kubernetes.list
apt-get --quiet --error-on=any update
