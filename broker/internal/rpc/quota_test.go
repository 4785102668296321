package rpc

import (
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/metadata/quota"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

func TestSendThatARateRefusesIsNotCharged(t *testing.T) {
	var table quota.Table
	check.NoError(t, table.Set(adminext.Quota{Subject: "Topic:t", Limits: map[string]int64{"bytesIn": 1}}))
	meter := table.In("", "t")
	meter.Charge(1, 1000)
	x := &SendHandlers{Adapter: NewAdapter(conf.Default[conf.Broker](), nil), Config: conf.Default[conf.Broker]}
	x.Throttled.Take(limits.Owner{}, 2*int(x.Throttled.Limit)) // No send can wait, so refusals are immediate.
	before, after := meter.Debt(), make(chan quota.Debt, 1)
	route := remoting.Route{Code: code.SendMessage, Serve: func(r *remoting.Request) error {
		_, _, err := x.chargeSend(r, &sendCharge{meter: meter, bytes: 1000}, false)
		after <- meter.Debt()
		return err
	}}
	router := remoting.NewRouter(zap.NewNop(), []remoting.Route{route})
	server := check.Must(remoting.NewServer(remoting.ServerConfig{Addr: "127.0.0.1:0"}, router, zap.NewNop()))
	g, client, addr := lifecycle.New(t.Context()), remoting.NewClient(nil, nil), server.Addr().String()
	t.Cleanup(func() { _ = g.Stop() })
	defer client.Close()
	g.Go("server", server.Run)

	reply := check.Must(client.Call(t.Context(), addr, code.SendMessage, nil, nil))
	check.Equal(t, "answer", code.Response(reply.Code), code.SystemBusy)
	check.Equal(t, "the send is charged", (<-after).Wait > before.Wait, false)
	check.NoError(t, client.Oneway(t.Context(), addr, code.SendMessage, nil, nil))
	check.Equal(t, "the oneway send is charged", (<-after).Wait > before.Wait, false)
}
