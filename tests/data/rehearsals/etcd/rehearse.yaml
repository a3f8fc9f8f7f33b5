filename: .
# When a leader leaves, the others need a moment for an election.
within: [all 5s]
verify: |
  case $KUBEDRILL_WHEN in
    before) kubectl exec etcd-0 -- etcdctl put "$KUBEDRILL_EVENT" kept ;;
    after) kubectl exec etcd-2 -- etcdctl get "$KUBEDRILL_EVENT" | grep -x kept ;;
  esac
