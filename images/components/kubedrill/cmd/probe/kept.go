package main

import (
	"context"
	"net/http"
	"sync"
)

// So many clients keep a connection each. A Service picks a pod for each connection, so one client would see one pod.
const keepers = 6

// keeping returns requests that go over kept connections, each client in turn.
//
// Nothing is retried but what Go's transport retries, as browsers and gRPC's clients do: a request whose kept connection
// was closed before any response, or that an HTTP/2 server refused with GOAWAY. A client that gets no response drops its
// connection.
func keeping(open func() *http.Transport, send func(context.Context, *http.Transport) (string, string)) asker {
	var turn sync.Mutex
	var clients [keepers]*http.Transport
	next := 0
	return func(ctx context.Context) (string, string) {
		turn.Lock()
		number := next
		next = (next + 1) % keepers
		if clients[number] == nil {
			clients[number] = open()
		}
		transport := clients[number]
		turn.Unlock()

		outcome, detail := send(ctx, transport)
		if outcome == "unknown" {
			turn.Lock()
			clients[number] = nil
			turn.Unlock()
			transport.CloseIdleConnections()
		}
		return outcome, detail
	}
}
