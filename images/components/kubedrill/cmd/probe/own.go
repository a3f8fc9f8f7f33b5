package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
)

// Modes of a service. Without one, each request has a new connection.
const (
	kept = "kept"
	// A request that takes seconds. It has slowFactor times the usual timeout, and at most slowAtOnce are open.
	slow       = "slow"
	slowFactor = 60
	slowAtOnce = 8
)

// own is a service of the user's. Its answers are good by their status alone; one with a tcp URL need only accept a
// connection, and one with a grpc URL must pass a health check (grpc.go).
type own struct {
	URL     string            `json:"url"`
	Good    [][2]int          `json:"good"`
	Headers map[string]string `json:"headers"`
	Host    string            `json:"host"`
	Mode    string            `json:"mode"`
}

func askOwn(text string) (ask asker, mode string, err error) {
	var asked own
	if err := json.Unmarshal([]byte(text), &asked); err != nil {
		return nil, "", fmt.Errorf("%q: %w", text, err)
	}
	target, err := url.Parse(asked.URL)
	if err != nil {
		return nil, "", err
	}
	if target.Scheme == "tcp" {
		return func(ctx context.Context) (string, string) { return dial(ctx, target.Host) }, "", nil
	}
	open, send := asked.transport, asked.get
	if target.Scheme == "grpc" || target.Scheme == "grpcs" {
		open = asked.grpcTransport
		send = func(ctx context.Context, over *http.Transport) (string, string) {
			return asked.check(ctx, over, target)
		}
	}
	if asked.Mode == kept {
		return keeping(open, send), kept, nil
	}
	return func(ctx context.Context) (string, string) {
		transport := open()
		defer transport.CloseIdleConnections()
		return send(ctx, transport)
	}, asked.Mode, nil
}

func dial(ctx context.Context, address string) (string, string) {
	dialer := &net.Dialer{Resolver: newResolver()}
	connection, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return "failed", err.Error()
	}
	connection.Close()
	return "ok", ""
}

func (o own) transport() *http.Transport {
	return &http.Transport{
		DisableKeepAlives: o.Mode != kept,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return (&net.Dialer{Resolver: newResolver()}).DialContext(ctx, network, address)
		},
		// As the kubelet's probes do, it does not check certificates: those of Services seldom name them.
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true, ServerName: o.Host},
	}
}

func (o own) get(ctx context.Context, transport *http.Transport) (string, string) {
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	client := &http.Client{Transport: transport, CheckRedirect: stay}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, o.URL, nil)
	if err != nil {
		return "failed", err.Error()
	}
	for name, value := range o.Headers {
		request.Header.Set(name, value)
	}
	request.Host = o.Host
	response, err := client.Do(request)
	if err != nil {
		return unanswered(err)
	}
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		return "unknown", err.Error()
	}
	for _, span := range o.Good {
		if span[0] <= response.StatusCode && response.StatusCode <= span[1] {
			return "ok", ""
		}
	}
	return "failed", fmt.Sprintf("answered %d", response.StatusCode)
}

// unanswered tells a request that was never sent from one whose answer is missing.
func unanswered(err error) (string, string) {
	var dialing *net.OpError
	var resolving *net.DNSError
	if errors.As(err, &resolving) || (errors.As(err, &dialing) && dialing.Op == "dial") {
		return "failed", err.Error()
	}
	return "unknown", err.Error()
}
