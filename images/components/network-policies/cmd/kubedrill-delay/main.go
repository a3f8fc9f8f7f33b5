// Command kubedrill-delay holds back each packet of a netfilter queue for a while, as netem does. Many kernels that run
// containers lack netem, but all that enforce network policies here have the queue.
package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/florianl/go-nfqueue"
)

const (
	// held is the most packets that wait. The kernel lets further ones pass at once.
	held = 65536
	// buffer is the bytes for the kernel's notices of packets. If they do not suffice, packets pass at once, too.
	buffer = 16 << 20
)

func main() {
	queue := flag.Uint("queue", 0, "the `number` of the queue")
	delay := flag.Duration("delay", 0, "how long each packet waits, on average")
	jitter := flag.Duration("jitter", 0, "each packet waits up to this much longer or shorter")
	flag.Parse()
	if err := run(uint16(*queue), *delay, *jitter); err != nil {
		log.Fatal(err)
	}
}

func run(queue uint16, delay, jitter time.Duration) error {
	packets, err := nfqueue.Open(&nfqueue.Config{
		NfQueue:     queue,
		Copymode:    nfqueue.NfQnlCopyMeta,
		MaxQueueLen: held,
		Flags:       nfqueue.NfQaCfgFlagGSO | nfqueue.NfQaCfgFlagFailOpen,
	})
	if err != nil {
		return err
	}
	if err := packets.Con.SetReadBuffer(buffer); err != nil {
		return err
	}
	accept := func(id uint32) {
		if err := packets.SetVerdict(id, nfqueue.NfAccept); err != nil {
			log.Printf("the kernel took no verdict: %v", err)
		}
	}
	arrivals, end := make(chan packet, held), make(chan os.Signal, 1)
	each := func(one nfqueue.Attribute) int {
		if one.PacketID != nil {
			arrivals <- packet{*one.PacketID, time.Now().Add(varied(delay, jitter))}
		}
		return 0
	}
	failed := func(err error) int {
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			log.Printf("the kernel's queue could not be read: %v", err)
		}
		return 0
	}
	signal.Notify(end, syscall.SIGINT, syscall.SIGTERM)
	if err := packets.RegisterWithErrorFunc(context.Background(), each, failed); err != nil {
		return err
	}
	if err := tellReady(); err != nil {
		return err
	}
	release(arrivals, end, accept)
	return nil
}

// tellReady lets the start of a systemd unit with Type=notify return.
func tellReady() error {
	path := os.Getenv("NOTIFY_SOCKET")
	if path == "" {
		return nil
	}
	systemd, err := net.Dial("unixgram", path)
	if err != nil {
		return err
	}
	defer systemd.Close()
	_, err = systemd.Write([]byte("READY=1"))
	return err
}
