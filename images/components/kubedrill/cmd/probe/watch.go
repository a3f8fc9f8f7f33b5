package main

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// Between two attempts to open a watch.
	retryPause = 200 * time.Millisecond
	// Between two attempts of a watch to return to its own API server.
	returnPause = 500 * time.Millisecond
)

// watches is the target of a probe that keeps one watch on each API server. The watched objects must change more often
// than once in a timeout.
type watches struct {
	// With a query, such as a label selector.
	Path string `json:"path"`
	// Names of the control-plane nodes. Each API server has the name of its node in its certificate.
	Servers []string `json:"servers"`
	// Seconds of silence before an HTTP/2 ping, and seconds for its response. With 0, nothing checks the connections.
	PingAfter   float64 `json:"pingAfter"`
	PingTimeout float64 `json:"pingTimeout"`
}

// askWatches starts the watches. A sample is good if each of them reports a change before the sample's timeout.
func askWatches(ctx context.Context, to api, wanted watches, timeout time.Duration) asker {
	var all []*watcher
	for _, server := range wanted.Servers {
		w := &watcher{api: to, watches: wanted, home: server, timeout: timeout, news: make(chan struct{})}
		all = append(all, w)
		go w.run(ctx)
	}
	return func(ctx context.Context) (string, string) {
		asked := time.Now()
		var deaf, servers []string
		for _, w := range all {
			if server, heard := w.awaitChange(ctx, asked); heard {
				servers = append(servers, server)
			} else {
				deaf = append(deaf, w.describe())
			}
		}
		if len(deaf) > 0 {
			return "unknown", strings.Join(deaf, "; ")
		}
		return "ok", strings.Join(servers, " ")
	}
}

// watcher keeps one watch open. If the watch ends, it takes any API server that the Service offers, as controllers do.
// Once it hears changes again, it moves back to its own API server, so that the next fault of that server hits it, too.
type watcher struct {
	api
	watches
	home    string
	timeout time.Duration

	lock sync.Mutex
	// Closed and replaced at each change.
	news  chan struct{}
	heard time.Time
	// The resource version at which the next watch begins, and the highest one that was reported.
	version, newest uint64
	// The API server of the open watch; else why none is open.
	server, problem string
}

// stream is an open watch.
type stream struct {
	server string
	body   io.Reader
	close  func()
}

func (w *watcher) run(ctx context.Context) {
	for ctx.Err() == nil {
		open, err := w.open(ctx)
		for open != nil {
			open, err = w.follow(ctx, open)
		}
		w.note("", err.Error())
		time.Sleep(retryPause)
	}
}

// follow reads a watch until it ends with an error, or until a watch on the own API server can take its place.
func (w *watcher) follow(ctx context.Context, current *stream) (*stream, error) {
	defer current.close()
	w.note(current.server, "")
	ended := make(chan error, 1)
	go func() { ended <- w.readEvents(current.body) }()
	for {
		began := time.Now()
		select {
		case err := <-ended:
			return nil, err
		case <-time.After(returnPause):
		}
		// To move a deaf watch would heal it.
		if current.server == w.home || w.lastHeard().Before(began) {
			continue
		}
		if next, err := w.open(ctx); err == nil {
			if next.server == w.home {
				return next, nil
			}
			next.close()
		}
	}
}

// open starts a watch on a connection of its own.
func (w *watcher) open(ctx context.Context) (*stream, error) {
	ctx, end := context.WithCancel(ctx)
	defer time.AfterFunc(w.timeout, end).Stop()
	transport := w.transport(ctx)
	transport.HTTP2 = &http.HTTP2Config{SendPingTimeout: seconds(w.PingAfter), PingTimeout: seconds(w.PingTimeout)}
	response, err := w.send(ctx, transport)
	if err != nil {
		end()
		return nil, err
	}
	return &stream{w.serverOf(response.TLS.PeerCertificates[0]), response.Body, end}, nil
}

func (w *watcher) send(ctx context.Context, transport *http.Transport) (*http.Response, error) {
	path := w.Path + "&watch=1"
	w.lock.Lock()
	if w.version > 0 {
		path += fmt.Sprintf("&resourceVersion=%d", w.version)
	}
	w.lock.Unlock()
	request, err := w.request(ctx, path)
	if err != nil {
		return nil, err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("answered %d", response.StatusCode)
	}
	return response, nil
}

func (w *watcher) serverOf(certificate *x509.Certificate) string {
	for _, server := range w.Servers {
		if certificate.VerifyHostname(server) == nil {
			return server
		}
	}
	return "another API server"
}

func (w *watcher) readEvents(body io.Reader) error {
	events := json.NewDecoder(body)
	for {
		var event struct {
			Type   string
			Object struct {
				Message  string
				Metadata struct{ ResourceVersion string }
			}
		}
		if err := events.Decode(&event); err != nil {
			return err
		}
		version, _ := strconv.ParseUint(event.Object.Metadata.ResourceVersion, 10, 64)
		w.lock.Lock()
		if event.Type == "ERROR" {
			// The server no longer has the changes since this version. Without one, it sends the present state.
			w.version = 0
			w.lock.Unlock()
			return fmt.Errorf("the server ended it: %s", event.Object.Message)
		}
		w.version = max(w.version, version)
		// An API server without its etcd still sends its old state.
		if version > w.newest {
			w.newest, w.heard = version, time.Now()
			close(w.news)
			w.news = make(chan struct{})
		}
		w.lock.Unlock()
	}
}

// awaitChange waits until the watch has reported a change after a moment, and returns its API server.
func (w *watcher) awaitChange(ctx context.Context, after time.Time) (server string, heard bool) {
	for {
		w.lock.Lock()
		server, heard, news := w.server, w.heard.After(after), w.news
		w.lock.Unlock()
		if heard || ctx.Err() != nil {
			return server, heard
		}
		select {
		case <-news:
		case <-ctx.Done():
		}
	}
}

func (w *watcher) lastHeard() time.Time {
	w.lock.Lock()
	defer w.lock.Unlock()
	return w.heard
}

func (w *watcher) note(server, problem string) {
	w.lock.Lock()
	defer w.lock.Unlock()
	w.server, w.problem = server, problem
}

func (w *watcher) describe() string {
	w.lock.Lock()
	defer w.lock.Unlock()
	if w.server == "" {
		return "a watch is closed: " + w.problem
	}
	return "the watch on " + w.server + " is open, but silent"
}

func seconds(count float64) time.Duration {
	return time.Duration(count * float64(time.Second))
}
