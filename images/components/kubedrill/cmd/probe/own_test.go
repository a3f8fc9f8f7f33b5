package main

import (
	"context"
	"fmt"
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
	for _, test := range []struct{ url, more, outcome, detail string }{
		{plain.URL, "", "ok", ""},
		{secure.URL, "", "ok", ""},
		{plain.URL + "/login", "", "failed", "answered 401"},
		{plain.URL + "/login", `,"good":[[200,299],[401,401]]`, "ok", ""},
		{plain.URL + "/moved", "", "failed", "answered 302"},
		{plain.URL + "/named", "", "failed", "answered 404"},
		{plain.URL + "/named", `,"host":"shop.example","headers":{"X-Who":"me"}`, "ok", ""},
		{closed.URL, "", "failed", "refused"},
		{"tcp://" + address, "", "ok", ""},
		{"tcp" + strings.TrimPrefix(closed.URL, "http"), "", "failed", "refused"},
	} {
		good := `,"good":[[200,299]]`
		if strings.Contains(test.more, "good") {
			good = ""
		}
		ask, _, err := askOwn(fmt.Sprintf(`{"url":%q%s%s}`, test.url, good, test.more))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		outcome, detail := ask(ctx)
		cancel()
		if outcome != test.outcome || !strings.Contains(detail, test.detail) {
			t.Errorf("%s %s: %s %q", test.url, test.more, outcome, detail)
		}
	}
	if _, err := parse(`own,mine,1s,{"url":`, time.Second); err == nil {
		t.Error("half a question was accepted")
	}
}
