//go:build linux

package main

import (
	"bytes"
	"errors"
	"io"
	"net"
	"path/filepath"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func newNode(t *testing.T) *node {
	t.Helper()
	file, err := createLog(filepath.Join(t.TempDir(), "log"))
	check.NoError(t, err)
	file.allocated = allocationBytes // The test needs no reserved space.
	t.Cleanup(func() { _ = file.file.Close() })
	return &node{log: file}
}

func request(dst []byte, opaque int32) []byte {
	cmd := remoting.Command{Code: int32(code.SendMessageV2), Opaque: opaque, Enc: header.JSON}
	return remoting.AppendCommand(dst, &cmd, &header.SendMessageRequestV2{Topic: "T"}, []byte(`"opaque":5`))
}

func TestAReplyFollowsTheWriteOnEveryNode(t *testing.T) {
	nodes := []*node{newNode(t), newNode(t), newNode(t)}
	leader := nodes[0]
	var g errgroup.Group
	for _, follower := range nodes[1:] {
		near, far := net.Pipe()
		leader.followers = append(leader.followers, near)
		g.Go(func() error { return follower.follow(far) })
	}
	client, server := net.Pipe()
	g.Go(func() error { return leader.lead(server) })

	first := request(nil, 1_000_000_007)
	both := request(bytes.Clone(first), 8)
	sent := 0
	for _, step := range []struct {
		upTo, stored int
		opaque       int32
	}{{len(first) + 2, len(first), 1_000_000_007}, {len(both), len(both), 8}} {
		_, err := client.Write(both[sent:step.upTo])
		check.NoError(t, err)
		sent = step.upTo
		frame := make([]byte, len(success))
		_, err = io.ReadFull(client, frame)
		check.NoError(t, err)
		var reply remoting.Command
		check.NoError(t, reply.Parse(frame[lengthBytes:]))
		if !reply.IsResponse() || reply.Code != 0 || reply.Opaque != step.opaque {
			t.Fatalf("the reply to %d is %+v", step.opaque, reply)
		}
		for i, n := range nodes {
			stored, err := io.ReadAll(io.NewSectionReader(n.log.file, 0, chunkBytes))
			check.NoError(t, err)
			if !bytes.Equal(stored, both[:step.stored]) {
				t.Fatalf("node %d has %q", i, stored)
			}
		}
	}
	for _, conn := range append(leader.followers, client) {
		check.NoError(t, conn.Close())
	}
	check.NoError(t, g.Wait())
}

func TestALostFollowerFailsTheChunk(t *testing.T) {
	leader := newNode(t)
	near, far := net.Pipe()
	leader.followers = []net.Conn{near}
	go func() {
		_, _ = far.Read(make([]byte, 8))
		_ = far.Close()
	}()
	if err := leader.store(make([]byte, 8)); !errors.Is(err, io.EOF) {
		t.Fatalf("an unconfirmed chunk gave %v", err)
	}
}

func TestMalformedRequestsAreRefused(t *testing.T) {
	for _, data := range []string{
		"\x00\x00\x00\x00", "\x00\x00\x00\x04\x01\x00\x00\x00", "\x00\x00\x00\x06\x00\x00\x00\x02{}",
	} {
		if _, _, err := appendReplies(nil, []byte(data)); !errors.Is(err, errNoOpaque) {
			t.Errorf("%q gave %v", data, err)
		}
	}
}
