#!/bin/bash
# For --prepare: gives each node the user etcd, and the runbook a kubeconfig at a path of its own.
set -e
for node in $KUBEDRILL_NODES; do
    ssh "$node" 'id etcd 2>/dev/null || useradd --system etcd'
done
install -D -m 600 ~/.kube/config /etc/site/admin.conf
