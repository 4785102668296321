package saved

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/storage/keywalk"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

// master has a compacted topic, and a log in which no key is found. The tests of castor site resend use real brokers.
type master struct {
	mapping              *body.TopicQueueMappingDetail
	unindexed            bool
	start, firstMs       int64
	confirmErr, indexErr error
	appendErr            error
	appends              int
}

func (*master) Deleted(int64) bool { return false }
func (*master) Flush()             {}

func (m *master) WalkKeys(keywalk.Query, func(keywalk.Step) bool) error { return m.indexErr }
func (m *master) QueueMapping(string) *body.TopicQueueMappingDetail     { return m.mapping }

func (m *master) Record(phy int64, _ []byte, v *message.View) ([]byte, error) {
	d := message.Draft{Topic: "T"}
	if err := d.Prepare(); err != nil {
		return nil, err
	}
	return nil, v.Parse(d.Encode(nil, 0, phy, m.firstMs))
}

func (*master) Topic(string) *body.TopicConfig {
	return &body.TopicConfig{ReadQueueNums: 1, Attributes: map[string]string{rocketmq.CleanupAttribute: "COMPACTION"}}
}

func (m *master) Send(_ brokerapi.Call, _ *brokerapi.SendRequest, c brokerapi.Completion[brokerapi.SendResult]) error {
	m.appends++
	c.Done(nil, m.appendErr)
	return nil
}

func TestNothingIsStoredOnADoubt(t *testing.T) {
	failure := errors.New("injected")
	onQueue := func(broker string) *body.TopicQueueMappingDetail {
		d := &body.TopicQueueMappingDetail{}
		d.HostedQueues = map[int32][]body.LogicQueueMappingItem{0: {{BrokerName: "a"}, {BrokerName: broker}}}
		return d
	}
	for i, c := range []struct {
		master  master
		want    string
		appends int
	}{
		{master{}, "<nil>", 1},
		{master{start: 1, firstMs: 1000}, "<nil>", 1},
		{master{start: 1, firstMs: 1001}, "no longer shows", 0},
		{master{unindexed: true}, "key index is off", 0},
		{master{indexErr: failure}, "SERVICE_NOT_AVAILABLE", 0},
		{master{confirmErr: failure}, "SERVICE_NOT_AVAILABLE", 0},
		{master{appendErr: failure}, "SERVICE_NOT_AVAILABLE", 1},
		{master{mapping: onQueue("a")}, "<nil>", 1},
		{master{mapping: onQueue("b")}, "has left a", 0},
	} {
		m := &c.master
		s := &Service{
			BrokerName: "a", Clock: clock.Real{}, Store: m, Meta: m, Producer: m,
			Confirm:  func() error { return m.confirmErr },
			Indexed:  func() bool { return !m.unindexed },
			LogStart: func() int64 { return m.start },
		}
		saved := &adminext.SavedMessage{Topic: "T", Place: rocketmq.Place{StoredMs: 1000}}
		saved.Properties = []byte("UNIQ_KEY\x01id\x02KEYS\x01k")
		_, err := s.Put(brokerapi.Call{}, saved, []byte("value"))
		if !strings.Contains(fmt.Sprint(err), c.want) || m.appends != c.appends {
			t.Errorf("case %d: %d appends and %v, want %d and %s", i, m.appends, err, c.appends, c.want)
		}
	}
}
