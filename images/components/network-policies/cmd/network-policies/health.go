package main

import (
	"log"
	"net"
)

// answer takes connections at an address, which tells the kubelet that policies are enforced. An outage of the API
// changes nothing: the policies that are known stay in force.
func answer(address string) {
	listener, err := net.Listen("tcp", address)
	for err == nil {
		var connection net.Conn
		if connection, err = listener.Accept(); err == nil {
			err = connection.Close()
		}
	}
	log.Printf("the kubelet gets no answer about the health of this program: %v", err)
}
