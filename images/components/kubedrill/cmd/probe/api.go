package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
)

const account = "/var/run/secrets/kubernetes.io/serviceaccount"

// api is the way to the API that controllers take: the Service default/kubernetes, with the pod's service account.
type api struct {
	address   string
	roots     *x509.CertPool
	tokenFile string
}

func inCluster() (api, error) {
	authority, err := os.ReadFile(account + "/ca.crt")
	if err != nil {
		return api{}, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	address := net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT"))
	return api{address, roots, account + "/token"}, nil
}

// transport returns a client that speaks HTTP/2, and checks its connections in no way. They end with the context.
func (a api) transport(lifetime context.Context) *http.Transport {
	dial := func(_ context.Context, network, address string) (net.Conn, error) {
		// By default, Go sends TCP keepalives after 15 s.
		connection, err := dialFromFreshPort(lifetime, net.Dialer{KeepAlive: -1}, network, address)
		if err == nil {
			context.AfterFunc(lifetime, func() { connection.Close() })
		}
		return connection, err
	}
	return &http.Transport{DialContext: dial, TLSClientConfig: &tls.Config{RootCAs: a.roots}, ForceAttemptHTTP2: true}
}

func (a api) request(ctx context.Context, path string) (*http.Request, error) {
	// The kubelet renews the token.
	token, err := os.ReadFile(a.tokenFile)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+a.address+path, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	return request, nil
}

// read returns requests for one object, each over a new connection.
func (a api) read(path string) asker {
	return func(ctx context.Context) (string, string) {
		request, err := a.request(ctx, path)
		if err != nil {
			return "failed", err.Error()
		}
		response, err := a.transport(ctx).RoundTrip(request)
		if err != nil {
			return unanswered(err)
		}
		defer response.Body.Close()
		if _, err := io.Copy(io.Discard, response.Body); err != nil {
			return "unknown", err.Error()
		}
		if response.StatusCode != http.StatusOK {
			return "failed", fmt.Sprintf("answered %d", response.StatusCode)
		}
		return "ok", ""
	}
}
