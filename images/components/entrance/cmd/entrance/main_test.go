package main

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os/exec"
	"strings"
	"testing"
)

// A subnet that has 127.0.0.1, and not as its gateway.
const loopback = "126.0.0.0/7"

func TestOnlyTheLabIsReached(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(answer http.ResponseWriter, _ *http.Request) {
		io.WriteString(answer, "hello")
	}))
	defer server.Close()
	unencrypted := httptest.NewServer(server.Config.Handler)
	defer unencrypted.Close()
	for _, test := range []struct{ lab, address, want string }{
		{loopback, unencrypted.URL, "hello"},
		{loopback, unencrypted.URL + processors, "hello"},
		{"172.28.0.0/24", unencrypted.URL, "no address of this cluster"},
		{loopback, server.URL, "hello"},
		{"172.28.0.0/24", server.URL, "Forbidden"},
		{loopback, "https://127.0.0.1:1", "Bad Gateway"},
		{loopback, "https://localhost:1", "Forbidden"},
		// Here the server has the gateway's address.
		{"127.0.0.0/24", server.URL, "Forbidden"},
		{"127.0.0.0/24", unencrypted.URL, "no address of this cluster"},
	} {
		_, lab, _ := net.ParseCIDR(test.lab)
		entrance := httptest.NewServer(proxy(lab))
		way, _ := url.Parse(entrance.URL)
		client := server.Client()
		transport := client.Transport.(*http.Transport).Clone()
		transport.Proxy = http.ProxyURL(way)
		client.Transport = transport
		if said := get(client, test.address); !strings.Contains(said, test.want) {
			t.Errorf("%s in %s: %q, not %q", test.address, test.lab, said, test.want)
		}
		transport.CloseIdleConnections()
		entrance.Close()
	}
}

func TestAnIngressIsOpenedByItsName(t *testing.T) {
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip(err)
	}
	_, lab, _ := net.ParseCIDR(loopback)
	ingress := httptest.NewServer(http.HandlerFunc(func(answer http.ResponseWriter, request *http.Request) {
		io.WriteString(answer, "host "+request.Host)
	}))
	defer ingress.Close()
	entrance := httptest.NewServer(guarded("lab:secret", proxy(lab)))
	defer entrance.Close()
	_, port, _ := net.SplitHostPort(ingress.Listener.Addr().String())
	name := "web.example:" + port
	curl := []string{"--silent", "--noproxy", "", "--proxy", "http://lab:secret@" + entrance.Listener.Addr().String()}
	for option, want := range map[[2]string]string{
		{"--resolve", name + ":127.0.0.1"}: "--connect-to ::ADDRESS:",
		{"--connect-to", "::127.0.0.1:"}:   "host " + name,
	} {
		said, err := exec.Command("curl", append(curl, option[0], option[1], "http://"+name)...).Output()
		if !strings.Contains(string(said), want) {
			t.Errorf("%s: %q (%v), not %q", option[0], said, err, want)
		}
	}
}

func TestALoginIsAskedFor(t *testing.T) {
	_, lab, _ := net.ParseCIDR(loopback)
	server := httptest.NewTLSServer(http.HandlerFunc(func(answer http.ResponseWriter, _ *http.Request) {
		io.WriteString(answer, "hello")
	}))
	defer server.Close()
	entrance := httptest.NewServer(guarded("lab:secret", proxy(lab)))
	defer entrance.Close()
	for _, test := range []struct {
		user *url.Userinfo
		want string
	}{
		{nil, "Proxy Authentication Required"},
		{url.UserPassword("lab", "wrong"), "Proxy Authentication Required"},
		{url.UserPassword("lab", "secret"), "hello"},
	} {
		way, _ := url.Parse(entrance.URL)
		way.User = test.user
		client := server.Client()
		transport := client.Transport.(*http.Transport).Clone()
		transport.Proxy = http.ProxyURL(way)
		client.Transport = transport
		if said := get(client, server.URL); !strings.Contains(said, test.want) {
			t.Errorf("%v: %q, not %q", test.user, said, test.want)
		}
		transport.CloseIdleConnections()
	}
}

func TestProcessorsAreShown(t *testing.T) {
	_, lab, _ := net.ParseCIDR(loopback)
	entrance := httptest.NewServer(proxy(lab))
	defer entrance.Close()
	if said := get(entrance.Client(), entrance.URL+"/proc/stat"); !strings.HasPrefix(said, "cpu ") {
		t.Errorf("/proc/stat: %q", said)
	}
	if said := get(entrance.Client(), entrance.URL+"/proc/version"); !strings.Contains(said, "this is a proxy") {
		t.Errorf("/proc/version: %q", said)
	}
}

func get(client *http.Client, address string) string {
	answer, err := client.Get(address)
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()
	said, _ := io.ReadAll(answer.Body)
	return string(said)
}
