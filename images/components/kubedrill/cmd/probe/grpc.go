package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
)

// A message of gRPC's health protocol: not compressed, two bytes long, and its field 1 is SERVING.
var serving = []byte{0, 0, 0, 0, 2, 8, 1}

func (o *own) grpcTransport() *http.Transport {
	transport := o.transport()
	transport.Protocols = new(http.Protocols)
	transport.Protocols.SetHTTP2(true)
	transport.Protocols.SetUnencryptedHTTP2(true)
	return transport
}

// check calls grpc.health.v1.Health/Check. The URL's path names the service; without one, it asks for the whole server.
// https://github.com/grpc/grpc/blob/master/doc/health-checking.md
func (o *own) check(ctx context.Context, transport *http.Transport, target *url.URL) answer {
	service := strings.TrimPrefix(target.Path, "/")
	message := append(binary.AppendUvarint([]byte{10}, uint64(len(service))), service...)
	body := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...)
	address := strings.Replace(target.Scheme, "grpc", "http", 1) + "://" + target.Host + "/grpc.health.v1.Health/Check"
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		return answer{"failed", err.Error(), wrong}
	}
	for name, value := range o.Headers {
		request.Header.Set(name, value)
	}
	request.Header.Set("Content-Type", "application/grpc")
	request.Header.Set("TE", "trailers")
	request.Host = o.Host
	response, err := transport.RoundTrip(request)
	if err != nil {
		return failed(err)
	}
	defer response.Body.Close()
	said, err := io.ReadAll(io.LimitReader(response.Body, 4<<10))
	if err != nil {
		return failed(err)
	}
	// A response without a message has its status in the header.
	switch status := response.Header.Get("Grpc-Status") + response.Trailer.Get("Grpc-Status"); {
	case status == "":
		return answer{"failed", fmt.Sprintf("no gRPC response, but HTTP status %d", response.StatusCode), wrong}
	case status != "0":
		return answer{"failed", fmt.Sprintf("gRPC status %.3s", status), fmt.Sprintf("grpc-%.3s", status)}
	case !bytes.HasPrefix(said, serving):
		return answer{"failed", "not SERVING", notServing}
	}
	return good
}
