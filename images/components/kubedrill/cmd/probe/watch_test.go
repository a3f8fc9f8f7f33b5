package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"
)

// fakeServer is an API server whose watches report a change every 10 ms.
type fakeServer struct {
	address string
	// While it is set, the server gets no new connections, and its open ones pass nothing.
	dead atomic.Bool
	// While it is set, the server ends each watch after one event of an old state.
	stale atomic.Bool
}

func startServer(t *testing.T, name string, roots *x509.CertPool) *fakeServer {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour),
		DNSNames: []string{name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	signed, _ := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	certificate, _ := x509.ParseCertificate(signed)
	roots.AddCert(certificate)

	fake := new(fakeServer)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer secret" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		const event = `{"type":"MODIFIED","object":{"metadata":{"resourceVersion":"%d"}}}`
		for r.URL.Query().Has("watch") && r.Context().Err() == nil && !fake.stale.Load() {
			fmt.Fprintf(w, event, time.Now().UnixMicro())
			w.(http.Flusher).Flush()
			time.Sleep(10 * time.Millisecond)
		}
		fmt.Fprintf(w, event, 1)
	}))
	server.EnableHTTP2 = true
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{signed}, PrivateKey: key}}}
	server.StartTLS()
	t.Cleanup(server.Close)
	fake.address = server.Listener.Addr().String()
	return fake
}

// pass copies bytes while a server lives. A dead server neither responds nor closes anything.
func (f *fakeServer) pass(to, from net.Conn) {
	for buffer := make([]byte, 4096); ; {
		count, err := from.Read(buffer)
		if err != nil {
			to.Close()
			return
		}
		if f.dead.Load() {
			io.Copy(io.Discard, from)
			to.Close()
			return
		}
		to.Write(buffer[:count])
	}
}

// startService returns the way to two API servers, "a" and "b". Each connection goes to one of them at random.
func startService(t *testing.T) (api, [2]*fakeServer) {
	roots := x509.NewCertPool()
	servers := [2]*fakeServer{startServer(t, "a", roots), startServer(t, "b", roots)}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			var draw [1]byte
			rand.Read(draw[:])
			chosen := servers[draw[0]%2]
			if chosen.dead.Load() {
				chosen = servers[1-draw[0]%2]
			}
			if server, err := net.Dial("tcp", chosen.address); err == nil {
				go chosen.pass(client, server)
				go chosen.pass(server, client)
			}
		}
	}()
	token := filepath.Join(t.TempDir(), "token")
	os.WriteFile(token, []byte("secret\n"), 0o600)
	return api{listener.Addr().String(), roots, token}, servers
}

func sampleOnce(ask asker) string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	outcome, detail := ask(ctx)
	return outcome + ": " + detail
}

func awaitSample(t *testing.T, ask asker, wanted string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; {
		got := sampleOnce(ask)
		if got == wanted {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("got %q, wanted %q", got, wanted)
		}
	}
}

func TestOnlyAWatchWithPingsLeavesASilentServer(t *testing.T) {
	to, servers := startService(t)
	wanted := watches{Path: "/configmaps?a=b", Servers: []string{"a", "b"}}
	plain := askWatches(t.Context(), to, wanted, 5*time.Second)
	wanted.PingAfter, wanted.PingTimeout = 1, 1
	pinging := askWatches(t.Context(), to, wanted, 5*time.Second)
	awaitSample(t, plain, "ok: a b")
	awaitSample(t, pinging, "ok: a b")

	servers[0].dead.Store(true)
	awaitSample(t, pinging, "ok: b b")
	servers[0].dead.Store(false)
	awaitSample(t, pinging, "ok: a b")
	awaitSample(t, plain, "unknown: the watch on a is open, but silent")
}

func TestAnOldStateIsNoChange(t *testing.T) {
	to, servers := startService(t)
	ask := askWatches(t.Context(), to, watches{Path: "/configmaps?a=b", Servers: []string{"a"}}, 5*time.Second)
	awaitSample(t, ask, "ok: a")
	servers[0].stale.Store(true)
	servers[1].stale.Store(true)
	sampleOnce(ask)
	for range 2 {
		time.Sleep(500 * time.Millisecond)
		if got := sampleOnce(ask); got[:2] == "ok" {
			t.Fatalf("got %q", got)
		}
	}
}

func TestAReadNeedsTheToken(t *testing.T) {
	to, _ := startService(t)
	awaitSample(t, to.read("/configmaps/one"), "ok: ")
	os.WriteFile(to.tokenFile, []byte("expired"), 0o600)
	awaitSample(t, to.read("/configmaps/one"), "failed: answered 401")
}

func TestADeafWatchDoesNotMoveToItsOwnServer(t *testing.T) {
	to, servers := startService(t)
	servers[0].dead.Store(true)
	ask := askWatches(t.Context(), to, watches{Path: "/configmaps?a=b", Servers: []string{"a"}}, time.Second)
	awaitSample(t, ask, "ok: another API server")
	servers[1].dead.Store(true)
	const deaf = "unknown: the watch on another API server is open, but silent"
	awaitSample(t, ask, deaf)
	time.Sleep(2 * returnPause)
	servers[0].dead.Store(false)
	for range 3 {
		if got := sampleOnce(ask); got != deaf {
			t.Fatalf("got %q", got)
		}
	}
}
