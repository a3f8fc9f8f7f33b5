package main

import (
	"errors"
	"net"
	"net/http"
	"strconv"
	"syscall"
)

// How a request to a service of the user's fails, besides by an HTTP status. kubedrill/judge/failures.py has the same.
const (
	refused     = "refused"
	unreachable = "unreachable"
	late        = "timeout"
	cutOff      = "cut-off"
	notServing  = "not-serving"
	wrong       = "wrong"
)

// answer is what came of one request. Only one to a service of the user's has a failure.
type answer struct {
	outcome, detail, failure string
}

var good = answer{outcome: "ok"}

func badStatus(status int) answer {
	return answer{"failed", "answered " + strconv.Itoa(status), strconv.Itoa(status)}
}

// failed returns the answer to a request that ended with an error.
func failed(err error) answer {
	outcome, detail := unanswered(err)
	var resolving *net.DNSError
	switch {
	case timedOut(err):
		return answer{outcome, detail, late}
	case errors.Is(err, syscall.ECONNREFUSED), errors.As(err, &resolving) && resolving.IsNotFound:
		// A headless Service without a ready pod has no address.
		return answer{outcome, detail, refused}
	case errors.Is(err, syscall.ECONNRESET):
		return answer{outcome, detail, cutOff}
	case outcome == "failed":
		return answer{outcome, detail, unreachable}
	case errors.Is(err, http.ErrSchemeMismatch):
		return answer{outcome, detail, wrong}
	}
	return answer{outcome, detail, cutOff}
}

// unanswered tells a request that was never sent from one whose answer is missing.
func unanswered(err error) (string, string) {
	var dialing *net.OpError
	var resolving *net.DNSError
	if errors.As(err, &resolving) || (errors.As(err, &dialing) && dialing.Op == "dial") {
		return "failed", err.Error()
	}
	return "unknown", err.Error()
}
