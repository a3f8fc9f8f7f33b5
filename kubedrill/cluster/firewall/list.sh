#!/bin/sh
# Prints what a firewall has blocked since its installation, or saves that: list.sh PURPOSE [--save]
# A line is `TIME SOURCE . DESTINATION . PROTOCOL . PORT`, with the time at which it was first seen.
cd "$(dirname "$0")/$1" || exit
touch blocked
record=$(
    nft list table inet "kubedrill_$1" | grep -oE '[0-9a-f.:]+ \. [0-9a-f.:]+ \. (tcp|udp) \. [0-9]+' |
        sed "s/^/$(date +%s.%N) /" | awk 'NF && !seen[$2, $4, $6, $8]++' blocked -
)
if [ "${2:-}" = --save ]; then
    echo "$record" >blocked.new && mv blocked.new blocked
else
    echo "$record"
fi
