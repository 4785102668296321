package main

import (
	"context"
	"encoding/binary"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/header"
)

// serve plays a broker whose queues have ten messages each. Its pulls advance by step.
func serve(t *testing.T, step int) string {
	ok := func(r *remoting.Request) error { return r.OK(nil, nil) }
	srv := check.Must(remoting.NewServer(remoting.ServerConfig{Addr: "127.0.0.1:0"}, remoting.NewRouter(zap.NewNop(),
		[]remoting.Route{
			{Code: createTopic, Serve: ok},
			{Code: sendMessage, Serve: ok},
			{Code: maxOffset, Serve: func(r *remoting.Request) error {
				return r.OK(&header.GetMaxOffsetResponse{Offset: 10}, nil)
			}},
			{Code: pullMessage, Serve: func(r *remoting.Request) error {
				text, _ := r.Ext("queueOffset")
				record := binary.BigEndian.AppendUint32(nil, 28)
				record = append(record, make([]byte, 16)...)
				return r.OK(nil, binary.BigEndian.AppendUint64(record, uint64(check.Must(strconv.Atoi(text))*step)))
			}},
		}), zap.NewNop()))
	ctx, stop := context.WithCancel(context.Background())
	t.Cleanup(stop)
	go srv.Run(ctx) //nolint:errcheck // It ends with the test.
	return srv.Addr().String()
}

func TestRunsEndWhenTheirWorkIsDone(t *testing.T) {
	sends := load{addr: serve(t, 1), topics: 2, producers: 2, window: 4, count: 100}
	drain := load{addr: sends.addr, topics: 2, drain: true}
	for _, l := range []*load{&sends, &drain} {
		check.Equal(t, "finished", check.Must(l.run(0, time.Minute)).Finished, true)
	}
	check.Equal(t, "all are sent", sends.sent.Load() >= 100, true)
	check.Equal(t, "all are consumed", drain.got.Load() >= 2*queues*10, true)
}

func TestGapFailsTheRun(t *testing.T) {
	l := load{addr: serve(t, 2), topics: 1, drain: true}
	if _, err := l.run(0, time.Minute); err == nil || !strings.Contains(err.Error(), "offset 2 instead of 1") {
		t.Errorf("the run has ended with %v", err)
	}
}
