package main

import (
	"fmt"
	"strings"
)

const (
	chain = "KUBEDRILL-POLICY"
	// queue is the number of the kernel's queue for packets to judge.
	queue = 100
)

// iptables returns the command for the rules of a subnet's IP family.
func iptables(subnet string) string {
	if strings.Contains(subnet, ":") {
		return "ip6tables"
	}
	return "iptables"
}

// rules returns the input of iptables-restore that replaces the chain.
func rules(pods string, active bool) string {
	lines := []string{"*mangle", ":" + chain + " - [0:0]"}
	if active {
		// The kubelet's probes and other traffic of the node itself always pass.
		lines = append(lines, "-A "+chain+" -m owner --uid-owner 0 -j RETURN")
		lines = append(lines, "-A "+chain+" -m conntrack --ctstate ESTABLISHED,RELATED -j RETURN")
		if iptables(pods) == "ip6tables" {
			// These do the work of ARP, which no policy restricts.
			for _, kind := range []string{"neighbour-solicitation", "neighbour-advertisement"} {
				lines = append(lines, "-A "+chain+" -p icmpv6 --icmpv6-type "+kind+" -j RETURN")
			}
		}
		for _, side := range []string{"-s", "-d"} {
			lines = append(lines, fmt.Sprintf(
				"-A %s %s %s -j NFQUEUE --queue-num %d --queue-bypass", chain, side, pods, queue))
		}
	}
	return strings.Join(append(lines, "COMMIT", ""), "\n")
}
