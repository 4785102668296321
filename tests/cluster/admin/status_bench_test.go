package admin

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	remote "github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

type aheadClock struct {
	clock.Real
	aheadMs atomic.Int64
}

func (c *aheadClock) NowMs() int64 { return c.Real.NowMs() + c.aheadMs.Load() }

// BenchmarkStatus has 10,000 topics of four queues, each with a group that lags in one of them.
func BenchmarkStatus(b *testing.B) {
	const count, queues = 10_000, 4
	c, clk := testcluster.Start(b, testcluster.Options{}), &aheadClock{}
	broker := c.NewBroker(nil)
	broker.Clock = clk
	c.Restart(broker)
	names := make([]string, count)
	for i := range names {
		names[i] = fmt.Sprint("N", i)
	}
	for part := range slices.Chunk(names, 500) {
		var topics body.CreateTopicListRequestBody
		var groups body.SubscriptionGroupList
		for _, name := range part {
			topics.TopicConfigList = append(topics.TopicConfigList,
				body.TopicConfig{TopicName: name, ReadQueueNums: queues, WriteQueueNums: queues, Perm: 6})
			var group body.SubscriptionGroupConfig
			group.SetDefaults()
			group.GroupName = name
			groups.GroupConfigList = append(groups.GroupConfigList, group)
		}
		c.OK(broker.Addr, code.UpdateAndCreateTopicList, &header.CreateTopicListRequest{}, fastjson.Marshal(&topics))
		c.OK(broker.Addr, code.UpdateAndCreateSubscriptionGroupList, nil, fastjson.Marshal(&groups))
	}
	remote.Parallel(names, func(_ int, name string) {
		c.OK(broker.Addr, code.SendMessage, testcluster.Send(name, 0), []byte("x"))
		for id := range int32(queues) {
			c.OK(broker.Addr, code.UpdateConsumerOffset, testcluster.Commit(name, name, id, 0), nil)
		}
	})
	client := adminclient.New(adminclient.Config{NameServers: []string{c.Names}, Transport: c.Transport})
	for _, lag := range []time.Duration{0, time.Hour} {
		clk.aheadMs.Store(lag.Milliseconds())
		b.Run(fmt.Sprint("lag=", lag), func(b *testing.B) {
			for b.Loop() {
				s := check.Must(status.Read(b.Context(), client, status.Options{}))
				check.Equal(b, "alerts that are left out", s.MoreAlerts["CastorConsumerLagging"] == count-20, lag > 0)
			}
		})
	}
}
