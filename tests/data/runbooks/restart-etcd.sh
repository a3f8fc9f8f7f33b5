#!/bin/bash
# Restarts each member of etcd: restart-etcd.sh together|in-turn
set -eu
planes=$(kubectl get nodes --selector node-role.kubernetes.io/control-plane --output name | cut -d / -f 2)
restart() {
    ssh "admin@$1" sudo sh <<'NODE'
crictl stop --timeout 2 $(crictl ps --quiet --name '^etcd$')
NODE
}
check() {
    ssh "admin@$1" sudo sh <<'NODE'
cd /etc/kubernetes/pki/etcd
until etcdctl --cacert ca.crt --cert peer.crt --key peer.key endpoint health --cluster >/dev/null 2>&1 &&
    curl --fail --silent --insecure --max-time 5 https://127.0.0.1:6443/readyz; do sleep 1; done
NODE
}
for plane in $planes; do
    restart "$plane" &
    [ "$1" = together ] || { wait; check "$plane"; }
done
wait
