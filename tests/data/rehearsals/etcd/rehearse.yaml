filename: .
# When a leader leaves, the others need a moment for an election.
within: [all 5s]
# A member that was cut off may lose its leader again while its connections recover.
verify: |
  etcdctl="etcdctl --command-timeout=30s"
  case $KUBEDRILL_WHEN in
    before) kubectl exec etcd-0 -- $etcdctl put "$KUBEDRILL_EVENT" kept ;;
    after) kubectl exec etcd-2 -- $etcdctl get "$KUBEDRILL_EVENT" | grep -x kept ;;
  esac
