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
	"strings"
	"sync/atomic"
)

// Modes of a service. Without one, each request has a new connection.
const (
	kept = "kept"
	// A request that takes seconds. It has slowFactor times the usual timeout, and at most slowAtOnce are open.
	slow       = "slow"
	slowFactor = 60
	slowAtOnce = 8
)

const (
	// If none of so many first responses ends in time, the service sends streams.
	firstResponses = 3
	// The kubelet follows so many.
	redirects = 10
)

// own is a service of the user's. Its answers are good by their status alone; one with a tcp URL need only accept a
// connection, and one with a grpc URL must pass a health check (grpc.go).
type own struct {
	URL     string            `json:"url"`
	Good    [][2]int          `json:"good"`
	Headers map[string]string `json:"headers"`
	Host    string            `json:"host"`
	Mode    string            `json:"mode"`
	Method  string            `json:"method"`
	Body    string            `json:"body"`
	// Whether the request is that of a kubelet's probe: it has the kubelet's headers, and follows its redirects.
	Kubelet bool `json:"kubelet"`
	// With these, each stopping pod has an open request (stopping.go).
	Endpoints *endpoints `json:"endpoints"`

	// How many responses have outlasted their timeout, and whether one has ended.
	endless atomic.Int32
	ends    atomic.Bool
}

type sender func(context.Context, *http.Transport) answer

func askOwn(text string) (ask func(context.Context) answer, mode string, err error) {
	asked := new(own)
	if err := json.Unmarshal([]byte(text), asked); err != nil {
		return nil, "", fmt.Errorf("%q: %w", text, err)
	}
	target, err := url.Parse(asked.URL)
	if err != nil {
		return nil, "", err
	}
	if target.Scheme == "tcp" {
		return func(ctx context.Context) answer { return dial(ctx, target.Host) }, "", nil
	}
	open, send := asked.transport, asked.send
	if target.Scheme == "grpc" || target.Scheme == "grpcs" {
		open = asked.grpcTransport
		send = func(ctx context.Context, over *http.Transport) answer {
			return asked.check(ctx, over, target)
		}
	}
	if asked.Mode == kept {
		return keeping(open, send, asked.Kubelet), kept, nil
	}
	return func(ctx context.Context) answer {
		transport := open()
		defer transport.CloseIdleConnections()
		return send(ctx, transport)
	}, asked.Mode, nil
}

func dial(ctx context.Context, address string) answer {
	connection, err := dialByName(ctx, "tcp", address)
	if err != nil {
		return failed(err)
	}
	connection.Close()
	return good
}

func (o *own) transport() *http.Transport {
	return &http.Transport{
		DisableKeepAlives:  o.Mode != kept,
		DisableCompression: o.Kubelet,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			connection, err := dialByName(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return &watched{TCPConn: connection.(*net.TCPConn)}, nil
		},
		// As the kubelet's probes do, it does not check certificates: those of Services seldom name them.
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true, ServerName: o.Host},
	}
}

func (o *own) request(ctx context.Context) (*http.Request, error) {
	request, err := http.NewRequestWithContext(ctx, o.Method, o.URL, strings.NewReader(o.Body))
	if err != nil {
		return nil, err
	}
	if o.Kubelet {
		request.Header.Set("User-Agent", "kube-probe/1")
		request.Header.Set("Accept", "*/*")
	}
	// With this key, Go's transport repeats any method. Without a value, it does not send the header.
	request.Header["Idempotency-Key"] = nil
	for name, value := range o.Headers {
		request.Header.Set(name, value)
	}
	request.Host = o.Host
	return request, nil
}

func (o *own) follow(next *http.Request, before []*http.Request) error {
	if !o.Kubelet || next.URL.Hostname() != before[0].URL.Hostname() || len(before) >= redirects {
		return http.ErrUseLastResponse
	}
	return nil
}

func (o *own) send(ctx context.Context, transport *http.Transport) answer {
	ctx, cancel := repeatingUntaken(ctx)
	defer cancel()
	request, err := o.request(ctx)
	if err != nil {
		return answer{"failed", err.Error(), wrong}
	}
	response, err := (&http.Client{Transport: transport, CheckRedirect: o.follow}).Do(request)
	if err == nil {
		defer response.Body.Close()
	}
	if errors.Is(context.Cause(ctx), errCutOff) {
		return answer{"unknown", errCutOff.Error(), cutOff}
	}
	if err != nil {
		return failed(err)
	}
	for _, span := range o.Good {
		if span[0] <= response.StatusCode && response.StatusCode <= span[1] {
			return o.await(response)
		}
	}
	io.Copy(io.Discard, response.Body)
	return badStatus(response.StatusCode)
}

// await reads a response to its end, unless it is a stream. A stream works if it begins.
func (o *own) await(response *http.Response) answer {
	mayStream := o.Mode != slow && response.ContentLength < 0
	isEvents := strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream")
	if mayStream && (isEvents || o.endless.Load() >= firstResponses && !o.ends.Load()) {
		return good
	}
	_, err := io.Copy(io.Discard, response.Body)
	if err == nil {
		o.ends.Store(true)
		return good
	}
	if mayStream && timedOut(err) && !o.ends.Load() {
		o.endless.Add(1)
		return good
	}
	return failed(err)
}
