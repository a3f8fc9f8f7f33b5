package main

import (
	"context"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestOnlyAServerThatExitsAtOnceCutsOffTheHeldRequest(t *testing.T) {
	for abrupt, wanted := range map[bool][]string{true: {cutOff}, false: nil} {
		var requests atomic.Int32
		server := httptest.NewUnstartedServer(nil)
		server.Config.Handler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			time.Sleep(100 * time.Millisecond)
			if requests.Add(1) < 3 {
				return
			}
			if abrupt {
				server.Config.Close()
			} else {
				go server.Config.Shutdown(context.Background())
				time.Sleep(100 * time.Millisecond)
			}
		})
		server.Start()
		var reported []string
		service := &own{URL: "http://web.shop/", Good: [][2]int{{200, 200}}}
		service.hold(server.Listener.Addr().String(), 5*time.Second, func(_ time.Time, got answer) {
			reported = append(reported, got.failure)
		})
		if !slices.Equal(reported, wanted) || requests.Load() < 3 {
			t.Errorf("abrupt %v: %v after %d requests", abrupt, reported, requests.Load())
		}
	}
}

func TestOnlyAnOpenWatchStopsTheAlarm(t *testing.T) {
	for status, wanted := range map[int]bool{http.StatusOK: false, http.StatusForbidden: true} {
		ctx, cancel := context.WithCancel(context.Background())
		var requests atomic.Int32
		server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if requests.Add(1) > 1 {
				cancel()
			}
			w.WriteHeader(status)
		}))
		to := api{server.Listener.Addr().String(), x509.NewCertPool(), os.DevNull}
		to.roots.AddCert(server.Certificate())
		alarm := time.NewTimer(time.Hour)
		(&own{Endpoints: &endpoints{Path: "/slices?a"}}).holdOnStopping(ctx, to, time.Second, alarm, nil)
		if isSet := alarm.Stop(); isSet != wanted {
			t.Errorf("after status %d, the alarm is set: %v", status, isSet)
		}
		server.Close()
	}
}

func TestEachStoppingPodIsFoundOnce(t *testing.T) {
	event := `{"object": {"ports": [{"name": "metrics", "port": 9}, {"name": "http", "port": 8080}], "endpoints": [
		{"addresses": ["a"], "targetRef": {"uid": "a"}, "conditions": {"serving": true}},
		{"addresses": ["b"], "targetRef": {"uid": "b"}, "conditions": {"serving": true, "terminating": true}},
		{"addresses": ["c"], "targetRef": {"uid": "c"}, "conditions": {"terminating": true}}]}}`
	var found []string
	(&endpoints{Port: "http"}).readStopping(strings.NewReader(event+event), map[string]bool{}, func(address string) {
		found = append(found, address)
	})
	if !slices.Equal(found, []string{"b:8080"}) {
		t.Error(found)
	}
}
