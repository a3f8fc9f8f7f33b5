#!/bin/sh
# Deletes the firewall's rules, and succeeds only if its service brings them back: try_rules.sh UNIT RULES TABLE
# The service's monitor may begin to listen only after the first attempt, so that one is short.
for polls in 3 20 20 20 20 20; do
    nft "delete table $3"
    for _ in $(seq $polls); do
        sleep 0.1
        if nft "list table $3" >/dev/null 2>&1; then
            exec systemctl --quiet is-active "$1"
        fi
    done
    nft -f "$2"
done
exit 1
