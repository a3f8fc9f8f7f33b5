chart: chart
controllers:
  restarts: 0
reactions:
  - name: a changed ConfigMap is mirrored
    change: kubectl patch configmap sample --patch "{\"data\":{\"word\":\"$KUBEDRILL_WORD\"}}"
    effect: kubectl get configmap sample -o jsonpath={.metadata.annotations.mirrored} | grep -q $KUBEDRILL_WORD
