package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"time"
)

// endpoints tells where the pods of a Service are listed.
type endpoints struct {
	// The API's path of its EndpointSlices, with a query.
	Path string `json:"path"`
	// The name of its port.
	Port string `json:"port"`
}

// How long the first watch of EndpointSlices may take to open.
const firstWatch = 10 * time.Second

// tellUnwatched makes the run inconclusive, as each line does that is no sample.
func (o *own) tellUnwatched() {
	fmt.Fprintln(os.Stderr, "no request is held on stopping pods: cannot watch", o.Endpoints.Path)
}

// holdOnStopping keeps one request open on each pod that is stopping, and reports those that a pod cuts off.
//
// A Service sends such a pod no new connection, so it has a request at SIGTERM only by chance. Nothing else is reported:
// a stopping pod may refuse requests, and its successes would hide an outage of the others. The alarm is stopped
// when a watch is open.
func (o *own) holdOnStopping(
	ctx context.Context, to api, timeout time.Duration, alarm *time.Timer, report func(time.Time, answer),
) {
	transport := to.transport(ctx)
	seen := map[string]bool{}
	for ; ctx.Err() == nil; time.Sleep(retryPause) {
		request, err := to.request(ctx, o.Endpoints.Path+"&watch=1")
		if err != nil {
			continue
		}
		if response, err := transport.RoundTrip(request); err == nil {
			if response.StatusCode == http.StatusOK {
				alarm.Stop()
			}
			o.Endpoints.readStopping(response.Body, seen, func(address string) { go o.hold(address, timeout, report) })
			response.Body.Close()
		}
	}
}

// readStopping reads a watch to its end, and tells the address of each pod that begins to stop while it serves.
func (e *endpoints) readStopping(body io.Reader, seen map[string]bool, found func(address string)) {
	events := json.NewDecoder(body)
	for {
		var event struct {
			Object struct {
				Ports []struct {
					Name string
					Port int
				}
				Endpoints []struct {
					Addresses  []string
					Conditions struct{ Serving, Terminating bool }
					TargetRef  struct{ UID string }
				}
			}
		}
		if events.Decode(&event) != nil {
			return
		}
		for _, port := range event.Object.Ports {
			for _, pod := range event.Object.Endpoints {
				if port.Name == e.Port && pod.Conditions.Serving && pod.Conditions.Terminating && !seen[pod.TargetRef.UID] {
					seen[pod.TargetRef.UID] = true
					found(net.JoinHostPort(pod.Addresses[0], strconv.Itoa(port.Port)))
				}
			}
		}
	}
}

// hold sends one request after the other to a pod, until one fails, or is too quick to be held.
func (o *own) hold(address string, timeout time.Duration, report func(time.Time, answer)) {
	for {
		start := time.Now()
		got, taken := o.sendTo(address, timeout)
		if got.failure == cutOff && taken {
			report(start, got)
		}
		if got.outcome != "ok" || time.Since(start) < roundTrip {
			return
		}
	}
}

// sendTo sends a request over a new connection, since a busy one would keep some servers from ending.
func (o *own) sendTo(address string, timeout time.Duration) (got answer, taken bool) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	transport := o.transport()
	transport.DisableKeepAlives = true
	connection, err := transport.DialContext(ctx, "tcp", address)
	if err != nil {
		return failed(err), false
	}
	defer connection.Close()
	unused := make(chan net.Conn, 1)
	unused <- connection
	transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
		select {
		case first := <-unused:
			return first, nil
		default: // a redirect
			return nil, &net.OpError{Op: "dial", Err: net.ErrClosed}
		}
	}
	got = o.send(ctx, transport)
	return got, connection.(*watched).taken.Load()
}
