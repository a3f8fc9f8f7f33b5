// Command server is the program of catalog, inventory and reports. After SIGTERM it says that it is not ready, goes on
// serving for LINGER, and then finishes its open requests.
package main

import (
	"context"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	linger, err := time.ParseDuration(os.Getenv("LINGER"))
	if err != nil {
		log.Fatal(err)
	}
	stopping, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	http.HandleFunc("/items", func(http.ResponseWriter, *http.Request) {})
	http.HandleFunc("/export", func(http.ResponseWriter, *http.Request) { time.Sleep(12 * time.Second) })
	http.HandleFunc("/healthz", func(w http.ResponseWriter, _ *http.Request) {
		if stopping.Err() != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	server := &http.Server{Addr: ":8080"}
	go server.ListenAndServe()
	<-stopping.Done()
	time.Sleep(linger)
	server.Shutdown(context.Background())
}
