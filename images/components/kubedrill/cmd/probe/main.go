// Command probe asks Services and DNS from inside a pod, on a fixed schedule, and prints one JSON line for each answer.
//
//	probe [-timeout 1s] KIND,NAME,INTERVAL,TARGET ...
//
// KIND is http (TARGET is a URL of `hello`), dns (TARGET is a name), own (TARGET is a service in JSON, see own.go), api
// (TARGET is the path of an object) or watches (TARGET is JSON, see watch.go). The variable PROBE_LANES may hold more
// probes, one a line: the programs of older clusters ignore it, while an argument of an unknown kind would end them.
//
// Question n is due at the start + n intervals, whatever the answers take; each has a connection of its own, unless
// its service has another mode. Times are calendar seconds. Outcomes: ok; failed (refused, or a wrong answer); unknown
// (no answer). Every 10 seconds a line tells the CPU that all probes used.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"
)

// More questions than can be open within the timeout: one that outlasts it must not pile up others.
const spare = 2

const version = 2

type sample struct {
	Probe   string  `json:"lane"`
	Start   float64 `json:"start"`
	End     float64 `json:"end"`
	Outcome string  `json:"outcome"`
	Detail  string  `json:"detail"`
	Failure string  `json:"failure,omitempty"`
	// Tells the reader that this program knows the mode. Older ones ignore it.
	Mode string `json:"mode,omitempty"`
	// Tells the reader that this program sends methods and bodies.
	Version int `json:"version"`
}

type cost struct {
	CPU    float64 `json:"cpu"`
	Began  float64 `json:"began"`
	At     float64 `json:"at"`
	Probes int     `json:"lanes"`
}

type asker func(context.Context) (outcome, detail string)

func (ask asker) answer(ctx context.Context) answer {
	outcome, detail := ask(ctx)
	return answer{outcome: outcome, detail: detail}
}

type probe struct {
	name     string
	interval time.Duration
	ask      func(context.Context) answer
	mode     string
}

func (p probe) report(start time.Time, got answer) {
	print(sample{p.name, calendar(start), calendar(time.Now()), got.outcome, got.detail, got.failure, p.mode, version})
}

// began ties the monotonic clock to the calendar once, so that a step of the calendar's clock bends no duration.
var began = time.Now()

func calendar(at time.Time) float64 {
	return float64(began.UnixNano()+at.Sub(began).Nanoseconds()) / 1e9
}

var output sync.Mutex

func print(line any) {
	text, err := json.Marshal(line)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return
	}
	output.Lock()
	defer output.Unlock()
	os.Stdout.Write(append(text, '\n'))
}

func parse(argument string, timeout time.Duration) (probe, error) {
	parts := strings.SplitN(argument, ",", 4)
	if len(parts) != 4 {
		return probe{}, fmt.Errorf("%q is not KIND,NAME,INTERVAL,TARGET", argument)
	}
	interval, err := time.ParseDuration(parts[2])
	if err != nil || interval <= 0 {
		return probe{}, fmt.Errorf("%q: %q is no interval", argument, parts[2])
	}
	switch parts[0] {
	case "http":
		return probe{parts[1], interval, askHTTP(parts[3]).answer, ""}, nil
	case "dns":
		return probe{parts[1], interval, askDNS(parts[3]).answer, ""}, nil
	case "own":
		ask, mode, err := askOwn(parts[3])
		if service := new(own); json.Unmarshal([]byte(parts[3]), service) == nil && service.Endpoints != nil {
			to, err := inCluster()
			if err != nil {
				return probe{}, err
			}
			alarm := time.AfterFunc(firstWatch, service.tellUnwatched)
			go service.holdOnStopping(context.Background(), to, timeout, alarm, probe{name: parts[1], mode: mode}.report)
		}
		return probe{parts[1], interval, ask, mode}, err
	case "api":
		to, err := inCluster()
		return probe{parts[1], interval, to.read(parts[3]).answer, ""}, err
	case "watches":
		var wanted watches
		to, err := inCluster()
		if err = errors.Join(err, json.Unmarshal([]byte(parts[3]), &wanted)); err != nil {
			return probe{}, err
		}
		return probe{parts[1], interval, askWatches(context.Background(), to, wanted, timeout).answer, ""}, nil
	}
	return probe{}, fmt.Errorf("%q: %q is no kind of probe", argument, parts[0])
}

func timedOut(err error) bool {
	var network net.Error
	return errors.Is(err, context.DeadlineExceeded) || (errors.As(err, &network) && network.Timeout())
}

// Go's own resolver: it reads the pod's resolv.conf, keeps nothing, and obeys the deadline. Each question has one of its
// own: a resolver lets questions for the same name wait for the one that is open, so that one lost packet would fail
// all that are asked in the next 5 seconds.
func newResolver() *net.Resolver {
	return &net.Resolver{PreferGo: true}
}

func askHTTP(url string) asker {
	return func(ctx context.Context) (string, string) {
		client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dialByName}}
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return "failed", err.Error()
		}
		response, err := client.Do(request)
		if err != nil {
			return unanswered(err)
		}
		defer response.Body.Close()
		body, err := io.ReadAll(io.LimitReader(response.Body, 64<<10))
		if err != nil {
			return "unknown", err.Error()
		}
		if response.StatusCode != http.StatusOK {
			return "failed", fmt.Sprintf("answered %d", response.StatusCode)
		}
		var hello struct {
			Pod string `json:"pod"`
		}
		if err := json.Unmarshal(body, &hello); err != nil || hello.Pod == "" {
			return "failed", fmt.Sprintf("a wrong answer: %.80q", body)
		}
		return "ok", hello.Pod
	}
}

func askDNS(name string) asker {
	// A Service has the cluster's primary IP family, as that of the API does.
	family := "ip4"
	if strings.Contains(os.Getenv("KUBERNETES_SERVICE_HOST"), ":") {
		family = "ip6"
	}
	return func(ctx context.Context) (string, string) {
		addresses, err := newResolver().LookupNetIP(ctx, family, name)
		switch {
		case err == nil && len(addresses) > 0:
			return "ok", addresses[0].String()
		case err == nil:
			return "failed", "no address"
		case timedOut(err):
			return "unknown", err.Error()
		}
		return "failed", err.Error()
	}
}

func run(ctx context.Context, p probe, timeout time.Duration, open *sync.WaitGroup) {
	room := make(chan struct{}, int(timeout/p.interval)+1+spare)
	if p.mode == slow {
		timeout, room = slowFactor*timeout, make(chan struct{}, slowAtOnce)
	}
	origin := time.Now()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for number := int64(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		select {
		case room <- struct{}{}:
			open.Add(1)
			go func() {
				defer open.Done()
				defer func() { <-room }()
				limit, cancel := context.WithTimeout(context.Background(), timeout)
				defer cancel()
				start := time.Now()
				p.report(start, p.ask(limit))
			}()
		default:
			// Passed over: a gap between two starts, which is reported as a stall.
		}
		number = max(number+1, int64(time.Since(origin)/p.interval))
		timer.Reset(time.Until(origin.Add(time.Duration(number) * p.interval)))
	}
}

func tellCost(probes int) {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return
	}
	used := time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	print(cost{used.Seconds(), calendar(began), calendar(time.Now()), probes})
}

func main() {
	timeout := flag.Duration("timeout", time.Second, "how long each question has")
	flag.Parse()
	var probes []probe
	more := strings.FieldsFunc(os.Getenv("PROBE_LANES"), func(letter rune) bool { return letter == '\n' })
	for _, argument := range append(flag.Args(), more...) {
		parsed, err := parse(argument, *timeout)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(2)
		}
		probes = append(probes, parsed)
	}
	if len(probes) == 0 {
		fmt.Fprintln(os.Stderr, "nothing to ask")
		os.Exit(2)
	}
	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer cancel()
	var loops, open sync.WaitGroup
	for _, p := range probes {
		loops.Add(1)
		go func() {
			defer loops.Done()
			run(ctx, p, *timeout, &open)
		}()
	}
	every := time.NewTicker(10 * time.Second)
	defer every.Stop()
	for running := true; running; {
		select {
		case <-ctx.Done():
			running = false
		case <-every.C:
			tellCost(len(probes))
		}
	}
	loops.Wait()
	open.Wait()
	tellCost(len(probes))
}
