#!/bin/sh
# Deletes the firewall's rules, and succeeds only if keep_rules.sh brings them back: try_rules.sh TABLE...
# Its monitor may begin to listen only after the first attempt, so that one is short.
for polls in 3 20 20 20 20 20; do
    nft delete table "$@"
    for _ in $(seq $polls); do
        sleep 0.1
        if nft list table "$@" >/dev/null 2>&1; then
            exec systemctl --quiet is-active kubedrill-guard
        fi
    done
    nft -f /var/lib/kubedrill-runbook/guard.nft
done
exit 1
