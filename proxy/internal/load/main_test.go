package main

import (
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	assert "github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
)

// stub plays a proxy. It holds polls for the topic idle, and answers others with two messages.
type stub struct {
	sent, acked, polls atomic.Int64
	groups             sync.Map
}

func (p *stub) serve(_ any, s grpc.ServerStream) error {
	ok := &mqv2.Status{Code: mqv2.Code_OK}
	method, _ := grpc.MethodFromServerStream(s)
	var raw emptypb.Empty // It keeps all fields as unknown ones.
	if err := s.RecvMsg(&raw); err != nil {
		return err
	}
	switch filepath.Base(method) {
	case "SendMessage":
		p.sent.Add(1)
	case "AckMessage":
		p.acked.Add(1)
	case "ReceiveMessage":
		var req mqv2.ReceiveMessageRequest
		if err := proto.Unmarshal(raw.ProtoReflect().GetUnknown(), &req); err != nil {
			return err
		}
		if req.MessageQueue.Topic.Name == "idle" {
			p.groups.Store(req.Group.Name, nil)
			p.polls.Add(1)
			select {}
		}
		m := &mqv2.Message{SystemProperties: &mqv2.SystemProperties{}}
		for range 2 {
			_ = s.SendMsg(&mqv2.ReceiveMessageResponse{Content: &mqv2.ReceiveMessageResponse_Message{Message: m}})
		}
	}
	return s.SendMsg(&mqv2.HeartbeatResponse{Status: ok})
}

// The command leaves its clients running and exits if they fail, so the stub is never stopped.
func TestTheCommandDoesTheWorkThatItReports(t *testing.T) {
	var p stub
	port := assert.Must(net.Listen("tcp", "127.0.0.1:0"))
	go func() { _ = grpc.NewServer(grpc.UnknownServiceHandler(p.serve)).Serve(port) }()
	defer func(args []string, in, out *os.File) { os.Args, os.Stdin, os.Stdout = args, in, out }(
		os.Args, os.Stdin, os.Stdout)
	load := func(row string, count int) float64 {
		out := filepath.Join(t.TempDir(), "out")
		os.Stdin, os.Stdout = assert.Must(os.Open(os.DevNull)), assert.Must(os.Create(out))
		os.Args = []string{"load", row, port.Addr().String(), row, strconv.Itoa(count)}
		main()
		return assert.Must(strconv.ParseFloat(strings.TrimSpace(string(assert.Must(os.ReadFile(out)))), 64))
	}
	for row, done := range map[string]*atomic.Int64{"send": &p.sent, "receive": &p.acked} {
		start := time.Now()
		rate := load(row, 300)
		assert.Equal(t, row+": all messages", done.Load() >= 300, true)
		assert.Equal(t, row+": the rate is plausible", rate+1 >= 300/time.Since(start).Seconds(), true)
	}
	assert.Equal(t, "idle consumers", load("idle", groupSize+1), groupSize+1)
	assert.Eventually(t, "all consumers poll", func() bool { return p.polls.Load() == groupSize+1 })
	groups := 0
	for range p.groups.Range {
		groups++
	}
	assert.Equal(t, "groups", groups, 2)
}
