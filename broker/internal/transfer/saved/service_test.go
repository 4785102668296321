package saved

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/keywalk"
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
			Confirm:    func() error { return m.confirmErr },
			Indexed:    func() bool { return !m.unindexed },
			LogStart:   func() int64 { return m.start },
			LossOffset: func() (int64, bool) { return 0, false },
		}
		saved := &adminext.SavedMessage{Topic: "T", Place: rocketmq.Place{StoredMs: 1000}}
		saved.Properties = []byte("UNIQ_KEY\x01id\x02KEYS\x01k")
		_, err := s.Put(brokerapi.Call{}, saved, []byte("value"))
		if !strings.Contains(fmt.Sprint(err), c.want) || m.appends != c.appends {
			t.Errorf("case %d: %d appends and %v, want %d and %s", i, m.appends, err, c.appends, c.want)
		}
	}
}

func TestWhatWasSentSinceTheLossIsNewerWhateverTheClocksSay(t *testing.T) {
	s := &Service{LossOffset: func() (int64, bool) { return 100, true }}
	ahead := rocketmq.Place{StoredMs: 2000}
	for phy, want := range map[int64]bool{99: false, 100: true} {
		var v message.View
		_, err := (&master{firstMs: 1000}).Record(phy, nil, &v)
		check.NoError(t, err)
		check.Equal(t, fmt.Sprint("at ", phy), s.isNewer(&v, ahead), want)
	}
}

// racedMaster has a log with one key, to which a producer sends just before the first copy is appended.
type racedMaster struct {
	master
	log []*message.View
}

func (m *racedMaster) add(req *brokerapi.SendRequest) {
	d := message.Draft{
		Topic: "T", SysFlag: req.SysFlag, BornTimestamp: req.BornTimestamp, Properties: req.Properties, Body: req.Body,
	}
	var v message.View
	if err := errors.Join(d.Prepare(), v.Parse(d.Encode(nil, 0, int64(len(m.log)), 2000))); err != nil {
		panic(err)
	}
	m.log = append(m.log, &v)
}

func (m *racedMaster) Send(
	_ brokerapi.Call, req *brokerapi.SendRequest, c brokerapi.Completion[brokerapi.SendResult],
) error {
	if m.log == nil {
		m.add(&brokerapi.SendRequest{Properties: []byte("UNIQ_KEY\x01other\x02KEYS\x01k"), Body: []byte("new")})
	}
	m.add(req)
	c.Done(nil, nil)
	return nil
}

func (m *racedMaster) WalkKeys(q keywalk.Query, visit func(keywalk.Step) bool) error {
	for phy := range slices.Backward(m.log) {
		if q.Topics[0] != "T" || !visit(keywalk.Step{Hit: true, Phy: int64(phy)}) {
			break
		}
	}
	return nil
}

func (m *racedMaster) Record(phy int64, _ []byte, v *message.View) ([]byte, error) {
	*v = *m.log[phy]
	return nil, nil
}

func TestAValueThatOvertakesACopyIsAppendedAgain(t *testing.T) {
	m := new(racedMaster)
	s := &Service{
		Clock: clock.Real{}, Store: m, Meta: m, Producer: m, Confirm: func() error { return nil },
		Indexed: func() bool { return true }, LogStart: func() int64 { return 0 },
	}
	saved := &adminext.SavedMessage{Topic: "T", Place: rocketmq.Place{StoredMs: 1000}}
	saved.Properties = []byte("UNIQ_KEY\x01id\x02KEYS\x01k")
	for range 2 {
		check.Must(s.Put(brokerapi.Call{}, saved, []byte("old")))
		var values []string
		for _, v := range m.log {
			values = append(values, string(v.Body()))
		}
		check.Equal(t, "the log", fmt.Sprint(values), "[new old new]")
	}
}
