package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestSourcePortsAreTakenInTurnAndOneInUseIsSkipped(t *testing.T) {
	var ports []int
	server := httptest.NewServer(http.HandlerFunc(func(response http.ResponseWriter, request *http.Request) {
		client, _ := net.ResolveTCPAddr("tcp", request.RemoteAddr)
		ports = append(ports, client.Port)
		fmt.Fprint(response, `{"pod": "one"}`)
	}))
	defer server.Close()
	taken, err := net.Listen("tcp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	takenPort := taken.Addr().(*net.TCPAddr).Port
	lastPorts.offsets[server.Listener.Addr().String()] = (takenPort - firstPort + portCount) % portCount
	for range 20 {
		if outcome, detail := askHTTP(server.URL)(context.Background()); outcome != "ok" {
			t.Fatal(detail)
		}
	}
	previous := takenPort
	for _, port := range ports {
		// Other programs may hold some ports.
		if step := (port - previous + portCount) % portCount; step < 1 || step > 500 {
			t.Fatalf("after %d come %v", takenPort, ports)
		}
		previous = port
	}
}
