package main

import (
	"context"
	"fmt"
	"os/exec"
	"strings"

	"k8s.io/client-go/tools/cache"
)

// needs begins the message of each failure that a kernel can cause.
const needs = "network policies are not enforced on this node; they need a kernel with the modules nfnetlink_queue, " +
	"xt_NFQUEUE, xt_owner and xt_conntrack (see: invoke doctor)"

// queueByIptables sends packets to the queue while there are policies, until the context ends. It calls ready
// once the rules are in place.
func queueByIptables(ctx context.Context, policies cache.SharedIndexInformer, pods []string, ready func()) error {
	changed := make(chan struct{}, 1)
	notify := func(any) {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	if _, err := policies.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: notify, DeleteFunc: notify}); err != nil {
		return err
	}
	if err := write(pods, len(policies.GetStore().ListKeys()) > 0); err != nil {
		return err
	}
	for _, subnet := range pods {
		if err := jump(subnet, "--check"); err != nil {
			if err := jump(subnet, "--append"); err != nil {
				return err
			}
		}
	}
	ready()
	for {
		select {
		case <-ctx.Done():
			return write(pods, false)
		case <-changed:
			if err := write(pods, len(policies.GetStore().ListKeys()) > 0); err != nil {
				return err
			}
		}
	}
}

func write(pods []string, active bool) error {
	for _, subnet := range pods {
		restore := exec.Command(iptables(subnet)+"-restore", "--noflush", "--wait")
		restore.Stdin = strings.NewReader(rules(subnet, active))
		if err := output(restore); err != nil {
			return err
		}
	}
	return nil
}

func jump(subnet, action string) error {
	return output(exec.Command(iptables(subnet), "--wait", "--table", "mangle", action, "POSTROUTING", "--jump", chain))
}

func output(command *exec.Cmd) error {
	if said, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %s: %w: %s", needs, command, err, said)
	}
	return nil
}
