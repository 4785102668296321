package adminclient

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// sickGroup has the complaint of each replica of the broker group g. The first is the master, and refuses sends.
type sickGroup []string

func (g sickGroup) Call(
	_ context.Context, addr string, rc code.Request, _ header.Appender, _ []byte,
) (*remoting.Reply, error) {
	addrs, complaints := map[int64]string{}, map[string]string{}
	for id, complaint := range g {
		addrs[int64(id)], complaints[fmt.Sprint(id)] = fmt.Sprint(id), complaint
	}
	command := &remoting.Command{Flag: 1}
	var data []byte
	switch rc {
	case code.GetBrokerClusterInfo:
		data = fastjson.Marshal(body.ClusterInfo{
			ClusterAddrTable: map[string][]string{"C": {"g"}},
			BrokerAddrTable:  map[string]body.BrokerData{"g": {BrokerAddrs: addrs}},
		})
	case code.GetBrokerRuntimeInfo:
		data = fastjson.Marshal(body.KVTable{Table: map[string]string{"sick": complaints[addr]}})
	default:
		command.Code, command.Remark = int32(code.ServiceNotAvailable), []byte(g[0])
	}
	r := &remoting.Reply{}
	return r, r.Parse(remoting.AppendCommand(nil, command, nil, data)[4:])
}

func TestASendWaitsOnlyForAFailoverThatCanCome(t *testing.T) {
	const full = "store: disk full"
	synctest.Test(t, func(t *testing.T) {
		for waits, groups := range map[bool][]sickGroup{
			false: {{full}, {full, full, full}},
			true:  {{"starting"}, {full, full, ""}},
		} {
			for _, g := range groups {
				c, began := New(Config{NameServers: []string{"ns"}, Transport: g}), time.Now()
				err := c.Deliver(t.Context(), new(Broker{Name: "g", Addr: "0"}.Queue("T", 0)), Outgoing{})
				check.Equal(t, "the code", Code(err), code.ServiceNotAvailable)
				check.Equal(t, fmt.Sprintf("it waits for %q", g), time.Since(began) > 0, waits)
			}
		}
	})
}
