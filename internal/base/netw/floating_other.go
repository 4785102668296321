//go:build !linux

package netw

import "net"

// AllowFloating has an effect only on Linux.
func AllowFloating(*net.TCPListener) {}
