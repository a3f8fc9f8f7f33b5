#!/bin/sh
# Loads the firewall's rules again whenever their table is gone, since a runbook may flush all rules: keep_rules.sh TABLE...
cd /var/lib/kubedrill-runbook
# From 1.0.7 to 1.1.6, nft cannot monitor deletions alone: `destroy` is a keyword there.
nft monitor tables | while read -r _; do
    nft list table "$@" >/dev/null 2>&1 || nft -f guard.nft
done
# The pipe hides the status of nft, and a monitor that has ended is a failure in any case.
exit 1
