package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// serve starts a server for HTTP/1 and gRPC that counts its connections, and hangs while told to.
func serve(t *testing.T) (server *httptest.Server, connections *atomic.Int32, hangs *atomic.Bool) {
	connections, hangs = new(atomic.Int32), new(atomic.Bool)
	server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if hangs.Load() {
			time.Sleep(200 * time.Millisecond)
		}
		w.Header().Set("Grpc-Status", "0")
		w.Write(serving)
	}))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	server.Start()
	t.Cleanup(server.Close)
	return
}

func asking(t *testing.T, server *httptest.Server, scheme, mode string) func(int, time.Duration) (failures []string) {
	address := scheme + strings.TrimPrefix(server.URL, "http")
	ask, _, err := askOwn(fmt.Sprintf(`{"url":%q,"good":[[200,200]],"mode":%q}`, address, mode))
	if err != nil {
		t.Fatal(err)
	}
	return func(times int, timeout time.Duration) (failures []string) {
		for range times {
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			if got := ask(ctx); got.outcome != "ok" {
				failures = append(failures, got.failure)
			}
			cancel()
		}
		return failures
	}
}

func TestOnlyTheModeKeptKeepsConnections(t *testing.T) {
	for _, scheme := range []string{"http", "grpc"} {
		for mode, wanted := range map[string]int32{"": 3 * keepers, kept: keepers} {
			server, connections, _ := serve(t)
			failed := len(asking(t, server, scheme, mode)(3*keepers, 5*time.Second))
			if failed > 0 || connections.Load() != wanted {
				t.Errorf("%s %q: %d failed, %d connections", scheme, mode, failed, connections.Load())
			}
		}
	}
}

func TestAClosedIdleConnectionIsNoFailure(t *testing.T) {
	server, _, _ := serve(t)
	ask := asking(t, server, "http", kept)
	ask(keepers, 5*time.Second)
	server.CloseClientConnections()
	if failed := len(ask(keepers, 5*time.Second)); failed > 0 {
		t.Errorf("%d requests failed", failed)
	}
}

func TestAClientWithoutAResponseDropsItsConnection(t *testing.T) {
	for _, scheme := range []string{"http", "grpc"} {
		server, connections, hangs := serve(t)
		ask := asking(t, server, scheme, kept)
		ask(keepers, 5*time.Second)
		hangs.Store(true)
		failed := len(ask(1, 20*time.Millisecond))
		hangs.Store(false)
		if failed += len(ask(keepers, 5*time.Second)); failed != 1 || connections.Load() != keepers+1 {
			t.Errorf("%s: %d failed, %d connections", scheme, failed, connections.Load())
		}
	}
}
