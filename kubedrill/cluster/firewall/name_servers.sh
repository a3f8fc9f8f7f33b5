#!/bin/sh
# Writes the rules that admit TCP to the node's own name servers, which rules.py may include: name_servers.sh
#
# The servers may change with each boot. Docker names the ones behind its resolver in a comment, such as
# '# ExtServers: [host(10.0.0.1) 10.0.0.2]'.
set -eu
cd "$(dirname "$0")"
for server in $(cat /etc/resolv.conf /etc/kubedrill/resolv.conf 2>/dev/null |
    sed -nE 's/^(nameserver|# ExtServers:)\s//p' | grep -oE '[0-9a-fA-F]*[.:][0-9a-fA-F.:]+' | sort -u); do
    case $server in
    *:*) rule="ip6 daddr $server tcp dport 53 accept" ;;
    *[a-fA-F]*) continue ;; # nft would look it up as a name
    *) rule="ip daddr $server tcp dport 53 accept" ;;
    esac
    # With one invalid rule, the node would not boot.
    if nft --check "table inet kubedrill_check { chain check { $rule; }; }"; then
        echo "$rule"
    fi
done >name-servers.new
mv name-servers.new name-servers.nft
