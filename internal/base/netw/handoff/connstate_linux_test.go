package handoff

import (
	"net"
	"slices"
	"testing"
)

func TestConnStateOfAnInterruptedWrite(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }()
	socket, err := net.DialTCP("tcp", nil, listener.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = socket.Close() }()
	memory := make([]byte, ConnStateSize)
	connState := NewConnState(memory, func() {})
	connState.Add(7)
	write := func(size int, wantSafe bool) {
		t.Helper()
		if _, err := socket.Write(make([]byte, size)); err != nil {
			t.Fatal(err)
		}
		pulls, safe := ReadLedger(memory, OutputOffset(socket))
		if safe != wantSafe || safe && !slices.Equal(pulls, []int32{7}) {
			t.Errorf("at offset %d: pulls %v, safe %v", OutputOffset(socket), pulls, safe)
		}
	}
	write(5, false) // This write began before the connection state existed.
	for range 3 {
		connState.BeginWrite(100, func() int64 { return OutputOffset(socket) })
		write(0, true)
		write(60, false)
		write(40, true)
	}
	if _, safe := ReadLedger(memory, UnknownOffset); safe {
		t.Error("an unknown offset counts as a frame boundary")
	}
}
