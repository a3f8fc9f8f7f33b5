// entrance is the way into a lab whose network the user's computer does not reach: an HTTP proxy to the lab's nodes, and
// to nothing else. It also tells how busy the processors are that the nodes share.
package main

import (
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"slices"
	"sync"
	"time"
)

const (
	address = ":3128"
	// Variable with NAME:PASSWORD, without which the proxy then refuses requests.
	login = "ENTRANCE_LOGIN"
	// Path at which the proxy shows the kernel's file of the same name.
	processors = "/proc/stat"
	// A client with a proxy ignores /etc/hosts and sends the name. With --connect-to, curl opens a tunnel to the address.
	noNames = ". This proxy resolves no names.\n" +
		"To open an Ingress by its name, use a published port, or: curl --proxy URL --connect-to ::ADDRESS: http://NAME"
)

// A node that is off does not answer. Clients have shorter limits of their own.
var dialer = net.Dialer{Timeout: 10 * time.Second}

// For http:// URLs. The URL says where the request goes, and nobody else needs to know the login.
var plain = &httputil.ReverseProxy{
	Transport: &http.Transport{DialContext: dialer.DialContext},
	Rewrite:   func(request *httputil.ProxyRequest) { request.Out.Header.Del("Proxy-Authorization") },
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: entrance SUBNET")
	}
	_, lab, err := net.ParseCIDR(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(http.ListenAndServe(address, guarded(os.Getenv(login), proxy(lab))))
}

// guarded returns a handler that passes on only requests with the right login. Without a login it passes on all.
func guarded(login string, inside http.Handler) http.Handler {
	if login == "" {
		return inside
	}
	wanted := []byte("Basic " + base64.StdEncoding.EncodeToString([]byte(login)))
	return http.HandlerFunc(func(answer http.ResponseWriter, request *http.Request) {
		if subtle.ConstantTimeCompare([]byte(request.Header.Get("Proxy-Authorization")), wanted) != 1 {
			answer.Header().Set("Proxy-Authenticate", "Basic")
			http.Error(answer, "this cluster's kubeconfig has the login", http.StatusProxyAuthRequired)
			return
		}
		inside.ServeHTTP(answer, request)
	})
}

// isNode returns whether an address is in the subnet, and not its gateway. The gateway is Docker's host, whose services
// may trust whatever comes from its own networks.
func isNode(lab *net.IPNet, address net.IP) bool {
	gateway := slices.Clone(lab.IP)
	gateway[len(gateway)-1]++
	return lab.Contains(address) && !address.Equal(gateway) && !address.Equal(lab.IP)
}

// proxy returns a handler for CONNECT requests, and for others with a whole URL, to nodes in one subnet.
func proxy(lab *net.IPNet) http.Handler {
	return http.HandlerFunc(func(answer http.ResponseWriter, request *http.Request) {
		// With a whole URL, it is a node's own file that is asked for.
		if request.Method == http.MethodGet && request.URL.Path == processors && !request.URL.IsAbs() {
			// The kernel gives the file's size as 0, so http.ServeFile would send nothing.
			if text, err := os.ReadFile(processors); err != nil {
				http.Error(answer, err.Error(), http.StatusInternalServerError)
			} else {
				answer.Write(text)
			}
			return
		}
		if request.Method != http.MethodConnect && !request.URL.IsAbs() {
			http.Error(answer, "this is a proxy: curl --proxy URL", http.StatusMethodNotAllowed)
			return
		}
		if target := net.ParseIP(request.URL.Hostname()); !isNode(lab, target) {
			refusal := fmt.Sprintf("%s is no address of this cluster", request.Host)
			if target == nil {
				refusal += noNames
			}
			http.Error(answer, refusal, http.StatusForbidden)
			return
		}
		if request.Method != http.MethodConnect {
			plain.ServeHTTP(answer, request)
			return
		}
		node, err := dialer.DialContext(request.Context(), "tcp", request.Host)
		if err != nil {
			http.Error(answer, err.Error(), http.StatusBadGateway)
			return
		}
		defer node.Close()
		client, buffered, err := answer.(http.Hijacker).Hijack()
		if err != nil {
			return
		}
		defer client.Close()
		if _, err := io.WriteString(client, "HTTP/1.1 200 Connection established\r\n\r\n"); err != nil {
			return
		}
		var both sync.WaitGroup
		both.Go(func() { pass(node, buffered) })
		both.Go(func() { pass(client, node) })
		both.Wait()
	})
}

// pass copies what one side says until it ends, and then tells the other side so.
func pass(to net.Conn, from io.Reader) {
	io.Copy(to, from)
	to.(*net.TCPConn).CloseWrite()
}
