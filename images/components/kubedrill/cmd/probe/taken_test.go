package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"
)

func askKept(t *testing.T, url, more string) func() answer {
	ask, _, err := askOwn(fmt.Sprintf(`{"url":%q,"good":[[200,200]],"mode":"kept"%s}`, url, more))
	if err != nil {
		t.Fatal(err)
	}
	return func() answer {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		return ask(ctx)
	}
}

var methods = []string{"", `,"method":"POST","body":"tea"`}

func TestARequestThatTheServerTookIsLost(t *testing.T) {
	for _, start := range []func(http.Handler) *httptest.Server{httptest.NewServer, httptest.NewTLSServer} {
		for _, method := range methods {
			var requests atomic.Int32
			server := start(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if requests.Add(1) == keepers+1 {
					time.Sleep(25 * roundTrip)
					panic(http.ErrAbortHandler)
				}
			}))
			ask := askKept(t, server.URL, method)
			for range keepers {
				ask()
			}
			if got := ask(); got.failure != cutOff || requests.Load() != keepers+1 {
				t.Errorf("%s%s: %v after %d requests", server.URL, method, got, requests.Load())
			}
			server.Close()
		}
	}
}

// A server that waits for a core closes an idle connection late, with a request in it that it never read.
func TestARequestThatTheServerNeverReadIsRepeated(t *testing.T) {
	for _, method := range methods {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		connections := make(chan net.Conn, 2*keepers)
		go func() {
			for connection, err := listener.Accept(); err == nil; connection, err = listener.Accept() {
				connection.Read(make([]byte, 4<<10))
				connections <- connection
				connection.Write([]byte("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"))
			}
		}()
		ask := askKept(t, "http://"+listener.Addr().String(), method)
		for range keepers {
			ask()
		}
		time.AfterFunc(10*roundTrip, func() { (<-connections).Close() })
		if got := ask(); got != good {
			t.Errorf("%s: %v", method, got)
		}
		listener.Close()
	}
}

func TestAHealthCheckLeavesAPodThatIsNotReady(t *testing.T) {
	for more, wanted := range map[string]int{"": keepers, `,"kubelet":true`: 2 * keepers} {
		clients := make(chan string, 2*keepers)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			clients <- r.RemoteAddr
			w.WriteHeader(503)
		}))
		ask, seen := askKept(t, server.URL, more), map[string]bool{}
		for range 2 * keepers {
			ask()
			seen[<-clients] = true
		}
		if len(seen) != wanted {
			t.Errorf("%q: %d connections", more, len(seen))
		}
		server.Close()
	}
}
