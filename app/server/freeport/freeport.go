// Package freeport chooses ports for servers that must know each other's addresses before they start.
package freeport

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
)

// marks holds a UDP socket on each port that was tried. As in tests/lib/ports.py, it keeps
// other callers away from the TCP port while its server is down, until this process ends.
var marks sync.Map

// Range returns the first of n consecutive unused ports. They lie below the ephemeral range, so
// that no outgoing connection takes the port of a server that is down.
func Range(host string, n int) (first int, err error) {
	for range 1000 {
		first = 10_000 + rand.IntN(22_000)
		err = nil
		for port := first; port < first+n && err == nil; port++ {
			err = reserve(net.JoinHostPort(host, strconv.Itoa(port)))
		}
		if err == nil {
			return first, nil
		}
	}
	return 0, fmt.Errorf("find %d free ports: %w", n, err)
}

// Find returns n ports that are chosen as those of Range, but need not be consecutive.
func Find(host string, n int) (ports []string, err error) {
	for range n {
		port, err := Range(host, 1)
		if err != nil {
			return nil, err
		}
		ports = append(ports, strconv.Itoa(port))
	}
	return ports, nil
}

// Addrs is Find for addresses of the loopback interface.
func Addrs(n int) ([]string, error) {
	addrs, err := Find("127.0.0.1", n)
	for i, port := range addrs {
		addrs[i] = "127.0.0.1:" + port
	}
	return addrs, err
}

func reserve(addr string) error {
	mark, err := net.ListenPacket("udp", addr)
	if err != nil {
		return err
	}
	marks.Store(addr, mark)
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	return listener.Close()
}
