package meta

import (
	"net/netip"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

// newFirstMaster returns the catalog of a master that admits requests, but has no system topics yet.
func newFirstMaster(t *testing.T) *Catalog {
	t.Helper()
	clk := clock.Real{}
	s, err := store.Open(store.Config{Root: t.TempDir(), CommitLogDir: t.TempDir(), SegmentSize: 65536, QueueFile: 2000},
		vfs.OS{}, clk, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	j := journal.New(s, clk, func() netip.AddrPort { return netip.MustParseAddrPort("127.0.0.1:1") })
	t.Cleanup(func() {
		j.Close()
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	j.NewTerm(1).Start()
	cfg := conf.Default[conf.Broker]()
	cfg.BrokerName, cfg.TraceTopicEnable = "b", true
	return New(Deps{
		Store: s, Tables: s.State, Queues: s.Queues,
		Config: func() *conf.Broker { return cfg }, Clock: clk, Journal: j, Stats: stats.New(clk, nil),
		Definitions: &definition.Writer{
			Table: definition.NewTable(), Self: "b", Clock: clk, Forked: s.Forked,
		},
	})
}

func TestSendBeforeTheSystemTopicsExist(t *testing.T) {
	for name, queues := range map[string]int32{"Orders": 4, "RMQ_SYS_TRACE_TOPIC": 1} {
		topic, err := newFirstMaster(t).CreateOnSend(name, rocketmq.AutoCreateTopic, 4, 0)
		if err != nil || topic == nil || topic.WriteQueueNums != queues {
			t.Errorf("%s: got %+v, %v; want a topic of %d queues", name, topic, err, queues)
		}
	}
}

func TestSendDoesNotRestoreADeletedTemplate(t *testing.T) {
	c := newFirstMaster(t)
	if err := c.CreateSystem(); err != nil {
		t.Fatal(err)
	}
	if err := c.deps.Journal.Active().Commit(state.TopicDelete(rocketmq.AutoCreateTopic)); err != nil {
		t.Fatal(err)
	}
	if topic, err := c.CreateOnSend("Orders", rocketmq.AutoCreateTopic, 4, 0); topic != nil || err != nil {
		t.Errorf("got %+v, %v; want no topic", topic, err)
	}
}
