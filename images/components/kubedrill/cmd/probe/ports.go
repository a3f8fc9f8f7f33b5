package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
)

// Linux's ephemeral ports.
const firstPort, portCount = 32768, 28232

// For each destination, the offset of the source port that was used last.
var lastPorts = struct {
	sync.Mutex
	offsets map[string]int
}{offsets: map[string]int{}}

func nextPort(destination string) int {
	lastPorts.Lock()
	defer lastPorts.Unlock()
	offset, known := lastPorts.offsets[destination]
	if !known {
		offset = rand.IntN(portCount)
	}
	lastPorts.offsets[destination] = (offset + 1) % portCount
	return firstPort + offset
}

// dialFromFreshPort connects from the next source port in turn.
//
// Conntrack remembers an unanswered connection to a Service for two minutes, and sends a new one from the same port to
// the same dead pod. The kernel's own choice of ports repeats one that soon in about one run of five.
func dialFromFreshPort(ctx context.Context, dialer net.Dialer, network, address string) (net.Conn, error) {
	dialer.Control = sharePort
	for {
		dialer.LocalAddr = &net.TCPAddr{Port: nextPort(address)}
		connection, err := dialer.DialContext(ctx, network, address)
		if !errors.Is(err, syscall.EADDRINUSE) || ctx.Err() != nil {
			return connection, err
		}
	}
}

// sharePort lets connections to different destinations use the same source port.
func sharePort(_, _ string, socket syscall.RawConn) error {
	var failure error
	err := socket.Control(func(descriptor uintptr) {
		failure = syscall.SetsockoptInt(int(descriptor), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	})
	return errors.Join(err, failure)
}

// dialByName is dialFromFreshPort for an address that may need DNS.
func dialByName(ctx context.Context, network, address string) (net.Conn, error) {
	return dialFromFreshPort(ctx, net.Dialer{Resolver: newResolver()}, network, address)
}
