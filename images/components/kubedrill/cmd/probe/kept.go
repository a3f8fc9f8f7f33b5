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
// Nothing is repeated but a request that no server has taken (taken.go), or that an HTTP/2 server refused with GOAWAY.
// A client that gets no response drops its connection. So does one that checks health, if its pod is not ready: it
// would learn nothing about the others.
func keeping(open func() *http.Transport, send sender, checksHealth bool) func(context.Context) answer {
	var turn sync.Mutex
	var clients [keepers]*http.Transport
	next := 0
	return func(ctx context.Context) answer {
		turn.Lock()
		number := next
		next = (next + 1) % keepers
		if clients[number] == nil {
			clients[number] = open()
		}
		transport := clients[number]
		turn.Unlock()

		got := send(ctx, transport)
		if got.outcome == "unknown" || checksHealth && (got.failure == "503" || got.failure == notServing) {
			turn.Lock()
			if clients[number] == transport {
				clients[number] = nil
			}
			turn.Unlock()
			transport.CloseIdleConnections()
		}
		return got
	}
}
