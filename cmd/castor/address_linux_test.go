package main

import (
	"fmt"
	"os"
	"sync/atomic"
)

// networks counts the addresses that newHost has given out.
var networks atomic.Int32

// newHost returns a loopback address that no other running test has. Its network tells it from the other tests of this
// process, and the rest from those of other processes. All networks have three digits, so addresses sort as text too.
func newHost() string {
	const first, count = 100, 150
	return fmt.Sprintf("127.%d.%d.%d", first+networks.Add(1)%count, os.Getpid()/250%250, 1+os.Getpid()%250)
}

// neighbour returns the nth further address of the test, or its own for 0.
func (c *cluster) neighbour(n int) string {
	for len(c.neighbours) < n {
		c.neighbours = append(c.neighbours, newHost())
	}
	if n == 0 {
		return c.host
	}
	return c.neighbours[n-1]
}
