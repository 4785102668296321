package netw

import (
	"net"

	"golang.org/x/sys/unix"
)

// AllowFloating lets the connections that ln accepts from now on send from an address that the host
// has lost. When a floating IP moves to another host, the requests that this one has read then still
// get their replies. It has no effect without CAP_NET_RAW, which only such hosts need.
//
// The option would also let a socket bind an address that the host never had, so it is set on a
// listener that is bound already. It stays with the socket when that moves to another process.
func AllowFloating(ln *net.TCPListener) {
	raw, err := ln.SyscallConn()
	if err != nil {
		return
	}
	// IPV6_TRANSPARENT sets the same flag, and IPv6 sockets accept both names.
	_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_TRANSPARENT, 1) })
}
