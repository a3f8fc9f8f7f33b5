package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestAskOwn(t *testing.T) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/login":
			w.WriteHeader(401)
		case r.URL.Path == "/kubelet" && !strings.HasPrefix(r.UserAgent(), "kube-probe/"):
			w.WriteHeader(403)
		case r.URL.Path == "/order":
			body, _ := io.ReadAll(r.Body)
			if r.Method != "POST" || string(body) != "tea" || r.Header["Idempotency-Key"] != nil {
				w.WriteHeader(400)
			}
		case r.URL.Path == "/moved":
			http.Redirect(w, r, "/", 302)
		case r.URL.Path == "/named" && (r.Host != "shop.example" || r.Header.Get("X-Who") != "me"):
			w.WriteHeader(404)
		}
	})
	plain, secure := httptest.NewServer(handler), httptest.NewTLSServer(handler)
	defer plain.Close()
	defer secure.Close()
	closed := httptest.NewServer(handler)
	closed.Close()
	address := strings.TrimPrefix(plain.URL, "http://")
	for _, test := range []struct{ url, more, outcome, failure string }{
		{plain.URL, "", "ok", ""},
		{secure.URL, "", "ok", ""},
		{plain.URL + "/login", "", "failed", "401"},
		{plain.URL + "/login", `,"good":[[200,299],[401,401]]`, "ok", ""},
		{plain.URL + "/moved", "", "failed", "302"},
		{plain.URL + "/named", "", "failed", "404"},
		{plain.URL + "/named", `,"host":"shop.example","headers":{"X-Who":"me"}`, "ok", ""},
		{plain.URL + "/moved", `,"kubelet":true`, "ok", ""},
		{plain.URL + "/kubelet", "", "failed", "403"},
		{plain.URL + "/kubelet", `,"kubelet":true`, "ok", ""},
		{plain.URL + "/order", "", "failed", "400"},
		{plain.URL + "/order", `,"method":"POST","body":"tea"`, "ok", ""},
		{closed.URL, "", "failed", "refused"},
		{"tcp://" + address, "", "ok", ""},
		{"tcp" + strings.TrimPrefix(closed.URL, "http"), "", "failed", "refused"},
	} {
		codes := `,"good":[[200,299]]`
		if strings.Contains(test.more, "good") {
			codes = ""
		}
		ask, _, err := askOwn(fmt.Sprintf(`{"url":%q%s%s}`, test.url, codes, test.more))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		got := ask(ctx)
		cancel()
		if got.outcome != test.outcome || !strings.Contains(got.failure, test.failure) {
			t.Errorf("%s %s: %s %q", test.url, test.more, got.outcome, got.failure)
		}
	}
	if _, err := parse(`own,mine,1s,{"url":`, time.Second); err == nil {
		t.Error("half a question was accepted")
	}
}

func TestAResponseThatNeverEndsWorksIfItBegins(t *testing.T) {
	for _, test := range []struct {
		name, header, value string
		endsAtFirst         bool
		failure             string
	}{
		{"events", "Content-Type", "text/event-stream", false, ""},
		{"another stream", "Content-Type", "application/x-ndjson", false, ""},
		{"a page that begins to hang", "Content-Type", "text/html", true, late},
		{"a part of a file", "Content-Length", "9", false, late},
	} {
		ends := make(chan bool, 1)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set(test.header, test.value)
			w.(http.Flusher).Flush()
			select {
			case <-ends:
			case <-r.Context().Done():
			}
		}))
		ask := asking(t, server, "http", "")
		if test.endsAtFirst {
			ends <- true
			ask(1, 5*time.Second)
		}
		got := strings.Join(ask(firstResponses+1, 500*time.Millisecond), "")
		if got != strings.Repeat(test.failure, firstResponses+1) {
			t.Errorf("%s: %q", test.name, got)
		}
		server.Close()
	}
}
