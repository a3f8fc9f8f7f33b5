# A night of three drills. Try it: kubedrill matrix --config examples/drills.yaml --run
# Paths are relative to this file. docs/reference/configuration.md explains the keys.

# To run all drills on a twin of production, save one: kubedrill up --like production --save twin
# config: twin

axes:
  kubernetes: ["1.33", "1.34"]

drills:
  failover:
    drill: ha-failover
    endpoint: keepalived             # or the directory with the files of your load balancer
    only: {kubernetes: ["1.34"]}
  patch-night:
    drill: maintenance
    runbook: runbook/patch-nodes.yml
    apply: ledger.yaml               # manifests, a kustomization, or a rehearse.yaml
    within: [service 2s, default/ledger 2s]
  empty-a-worker:                    # a drill of your own, in scenarios/
