#!/bin/sh
# Replaces `hostname` in the nodes that a runbook manages.
#
# Runbooks take the first address of `hostname -I` for the node's own. That holds on a server, whose
# network card has a lower index than the devices of the network plugin. A container's eth0 gets its
# index from the host, and so comes last. This script moves the addresses of eth0 to the front.
case "$*" in
-I | --all-ip-addresses) ;;
*) exec /usr/bin/hostname "$@" ;;
esac

own_addresses=$(ip -4 -oneline address show eth0 | awk '{ sub("/.*", "", $4); print $4 }')
all_addresses=$(/usr/bin/hostname -I)
# Print each address once, followed by a space, as `hostname` does.
printf '%s\n' $own_addresses $all_addresses | awk '!seen[$0]++ { printf "%s ", $0 }'
echo
