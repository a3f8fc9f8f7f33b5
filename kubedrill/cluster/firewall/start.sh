#!/bin/sh
# Loads a firewall's new rules, and keeps them from now on: start.sh PURPOSE [--pulls]
set -eu
cd "$(dirname "$0")/$1"
sh ../pulling.sh migrate
servers=$(cat ../name-servers.nft 2>/dev/null || true)
sh ../name_servers.sh
if ! cmp -s rules.new rules.nft || [ "$servers" != "$(cat ../name-servers.nft)" ]; then
    nft -f rules.new
    cp rules.new rules.nft
    : >blocked
fi
if [ "${2:-}" = --pulls ]; then
    sh ../pulling.sh mark
    sh ../pulling.sh enrol
fi
systemctl --quiet enable --now "kubedrill-firewall@$1"
