package netw

import "sync/atomic"

var netpollLeft atomic.Bool

// LeaveNetpoll makes the servers of this process read new connections with goroutines. It is for
// a process that belongs to an application. Netpoll has one configuration for the whole process,
// and the application's own connections would wait for Castor's handlers on the pollers.
func LeaveNetpoll() { netpollLeft.Store(true) }

// UsesNetpoll reports whether servers may configure and use netpoll.
func UsesNetpoll() bool { return !netpollLeft.Load() }
