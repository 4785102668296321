package rpc

import (
	"context"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// Each lane gets two requests before its workers start. One finds no room, and the other is late.
func TestKeysOfLanes(t *testing.T) {
	for _, tt := range []struct {
		lane        code.Request
		fastFailure bool
		want        code.Response
	}{
		{code.PullMessage, true, code.SystemBusy}, {code.GetBrokerConfig, true, code.SystemBusy},
		{code.GetBrokerConfig, false, code.Success}, {code.QueryMessage, true, code.Success},
	} {
		c := conf.Default[conf.Broker]()
		c.PullThreadPoolQueueCapacity, c.QueryThreadPoolQueueCapacity, c.AdminBrokerThreadPoolQueueCapacity = 1, 1, 1
		lanes := newLanes(c)
		c.BrokerFastFailureEnable, c.WaitTimeMillsInPullQueue, c.WaitTimeMillsInAdminBrokerQueue = tt.fastFailure, 1, 1
		lanes.Configure(c)
		lane := map[code.Request]*remoting.Lane{
			code.PullMessage: lanes.Pull, code.GetBrokerConfig: lanes.Admin, code.QueryMessage: lanes.Query,
		}[tt.lane]
		router := remoting.NewRouter(zap.NewNop(), []remoting.Route{
			{Code: tt.lane, Lane: lane, Serve: func(r *remoting.Request) error { return r.OK(nil, nil) }},
		})
		server, err := remoting.NewServer(remoting.ServerConfig{Addr: "127.0.0.1:0"}, router, zap.NewNop())
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		g, client, replies := lifecycle.New(ctx), remoting.NewClient(nil, nil), make(chan *remoting.Reply, 2)
		t.Cleanup(func() { cancel(); client.Close(); _ = g.Stop() })
		g.Go("server", server.Run)
		for range 2 {
			go func() {
				r, _ := client.Call(ctx, server.Addr().String(), tt.lane, nil, nil)
				replies <- r
			}()
		}
		if r := <-replies; r == nil || !strings.Contains(string(r.Remark), "OVERLOAD") {
			t.Fatalf("%+v: the full lane answered %v", tt, r)
		}
		for lane.HeadWait() <= time.Millisecond && ctx.Err() == nil {
			time.Sleep(time.Millisecond)
		}
		lanes.Run(g)
		if r := <-replies; r == nil || code.Response(r.Code) != tt.want {
			t.Errorf("%+v: the late request got %v", tt, r)
		}
	}
}
