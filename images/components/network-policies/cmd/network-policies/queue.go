package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/florianl/go-nfqueue"
	"sigs.k8s.io/kube-network-policies/pkg/networkpolicy"
)

// judge accepts or drops each packet of the kernel's queue, in the background, until the context ends.
func judge(ctx context.Context, controller *networkpolicy.Controller) error {
	packets, err := nfqueue.Open(&nfqueue.Config{
		NfQueue:      queue,
		Copymode:     nfqueue.NfQnlCopyPacket,
		MaxPacketLen: 128, // the headers
		MaxQueueLen:  1024,
		Flags:        nfqueue.NfQaCfgFlagGSO | nfqueue.NfQaCfgFlagFailOpen,
		WriteTimeout: 100 * time.Millisecond,
	})
	if err != nil {
		return fmt.Errorf("%s: %w", needs, err)
	}
	each := func(packet nfqueue.Attribute) int {
		if packet.PacketID == nil || packet.Payload == nil {
			return 0
		}
		verdict := nfqueue.NfAccept
		if allowed, err := controller.Allows(ctx, *packet.Payload); err != nil {
			log.Printf("a packet passes because it cannot be parsed: %v", err)
		} else if !allowed {
			verdict = nfqueue.NfDrop
		}
		if err := packets.SetVerdict(*packet.PacketID, verdict); err != nil {
			log.Printf("the kernel took no verdict: %v", err)
		}
		return 0
	}
	failed := func(err error) int {
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			log.Printf("the kernel's queue could not be read: %v", err)
		}
		return 0
	}
	if err := packets.RegisterWithErrorFunc(ctx, each, failed); err != nil {
		return fmt.Errorf("%s: %w", needs, err)
	}
	return nil
}

// followRuntime stays connected to containerd, also after its restart. containerd tells the address of a new pod
// before the pod's first packet; the API tells it up to seconds later.
func followRuntime(ctx context.Context, controller *networkpolicy.Controller) {
	for last := ""; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		if reason := fmt.Sprint(controller.FollowRuntime(ctx)); reason != last && ctx.Err() == nil {
			log.Printf("no connection to containerd, so policies hold late for new pods: %s", reason)
			last = reason
		}
	}
}
