package main

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

// A server that closes an idle connection just as a request is sent has not taken that request. Such a close arrives
// within a round trip, before the request is acknowledged, or as a reset since the request was never read.
const roundTrip = 20 * time.Millisecond

var errCutOff = errors.New("the server took the request, and closed the connection without a response")

// watched is a connection that knows whether its server had taken the newest request when it last sent anything.
type watched struct {
	*net.TCPConn
	written atomic.Int64
	taken   atomic.Bool
}

func (c *watched) Write(data []byte) (int, error) {
	count, err := c.TCPConn.Write(data)
	c.written.Store(int64(time.Since(began)))
	return count, err
}

func (c *watched) Read(data []byte) (int, error) {
	count, err := c.TCPConn.Read(data)
	if !errors.Is(err, net.ErrClosed) {
		waited := time.Since(began) - time.Duration(c.written.Load())
		c.taken.Store(waited > roundTrip && !errors.Is(err, syscall.ECONNRESET) && c.isAcknowledged())
	}
	return count, err
}

func (c *watched) isAcknowledged() bool {
	raw, err := c.SyscallConn()
	if err != nil {
		return false
	}
	unacknowledged := int32(1)
	raw.Control(func(socket uintptr) {
		syscall.Syscall(syscall.SYS_IOCTL, socket, syscall.TIOCOUTQ, uintptr(unsafe.Pointer(&unacknowledged)))
	})
	return unacknowledged == 0
}

// repeatingUntaken returns a context in which Go's transport repeats a request only if no server has taken it.
// Otherwise the context ends with errCutOff.
func repeatingUntaken(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	var turn sync.Mutex
	var open *watched
	var sent bool
	locked := func(step func()) {
		turn.Lock()
		defer turn.Unlock()
		step()
	}
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) {
			locked(func() {
				if open != nil && sent && open.taken.Load() {
					cancel(errCutOff)
				}
				open, sent = nil, false
			})
		},
		GotConn: func(got httptrace.GotConnInfo) {
			connection := got.Conn
			if secure, ok := connection.(*tls.Conn); ok {
				connection = secure.NetConn()
			}
			locked(func() { open, _ = connection.(*watched) })
		},
		WroteRequest: func(httptrace.WroteRequestInfo) {
			locked(func() {
				// The connection may have been closed before this request.
				if sent = open != nil; sent {
					open.taken.Store(false)
				}
			})
		},
		// What follows a response is a redirect.
		GotFirstResponseByte: func() { locked(func() { sent = false }) },
	}), func() { cancel(nil) }
}
