//go:build !linux

package handoff

import "syscall"

// OutputOffset returns UnknownOffset, because only Linux has a port keeper.
func OutputOffset(syscall.Conn) int64 { return UnknownOffset }
