package main

import (
	"strings"
	"testing"
)

func TestNoPacketIsQueuedWithoutPolicies(t *testing.T) {
	if got := rules("10.244.0.0/16", false); strings.Contains(got, "-A") {
		t.Errorf("rules are left: %s", got)
	}
}

func TestPacketsFromAndToPodsAreQueued(t *testing.T) {
	got := rules("10.244.0.0/16", true)
	for _, want := range []string{"-s 10.244.0.0/16 -j NFQUEUE", "-d 10.244.0.0/16 -j NFQUEUE"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in: %s", want, got)
		}
	}
}

func TestIPv6NeighboursAreFoundUnderAnyPolicy(t *testing.T) {
	got := rules("fd00:10:244::/56", true)
	if at := strings.Index(got, "neighbour-solicitation -j RETURN"); at < 0 || at > strings.Index(got, "NFQUEUE") {
		t.Errorf("neighbour discovery is judged: %s", got)
	}
	if got := rules("10.244.0.0/16", true); strings.Contains(got, "icmpv6") {
		t.Errorf("rules of IPv6 for IPv4: %s", got)
	}
}
