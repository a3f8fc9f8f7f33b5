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

// rules returns the input of iptables-restore that replaces the chain.
func rules(pods string, active bool) string {
	lines := []string{"*mangle", ":" + chain + " - [0:0]"}
	if active {
		// The kubelet's probes and other traffic of the node itself always pass.
		lines = append(lines, "-A "+chain+" -m owner --uid-owner 0 -j RETURN")
		lines = append(lines, "-A "+chain+" -m conntrack --ctstate ESTABLISHED,RELATED -j RETURN")
		for _, side := range []string{"-s", "-d"} {
			lines = append(lines, fmt.Sprintf(
				"-A %s %s %s -j NFQUEUE --queue-num %d --queue-bypass", chain, side, pods, queue))
		}
	}
	return strings.Join(append(lines, "COMMIT", ""), "\n")
}
