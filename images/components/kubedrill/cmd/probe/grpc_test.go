package main

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestHealthCheck(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked, _ := io.ReadAll(r.Body)
		switch string(asked) {
		case "\x00\x00\x00\x00\x02\x0a\x00":
			w.Write([]byte("\x00\x00\x00\x00\x02\x08\x01"))
		case "\x00\x00\x00\x00\x06\x0a\x04cart":
			w.Write([]byte("\x00\x00\x00\x00\x02\x08\x02"))
		default:
			w.Header().Set("Grpc-Status", "5")
			return
		}
		w.(http.Flusher).Flush()
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
	}))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	defer server.Close()
	for path, wanted := range map[string]string{"": "ok ", "/cart": "failed not SERVING", "/x": "failed gRPC status 5"} {
		ask, _, err := askOwn(`{"url":"grpc` + strings.TrimPrefix(server.URL, "http") + path + `"}`)
		if err != nil {
			t.Fatal(err)
		}
		if got := ask(context.Background()); got.outcome+" "+got.detail != wanted {
			t.Errorf("%q: %s %s", path, got.outcome, got.detail)
		}
	}
}
