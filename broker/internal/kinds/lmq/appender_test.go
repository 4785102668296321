package lmq_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/state"
)

type broker struct {
	*brokertest.Broker
	appender *lmq.Appender
}

func startBroker(t *testing.T) broker {
	t.Parallel()
	table := lmq.NewTable(filepath.Join(t.TempDir(), lmq.FileName))
	b := brokertest.New(t, nil, table)
	table.Attach(b.Store, b.Clock, nil)
	appender := lmq.NewAppender(table, b.Store)
	b.Journal.Redirect(appender)
	b.Start()
	return broker{b, appender}
}

func (b broker) send(topic, queues string, body []byte) error {
	d := &message.Draft{
		Topic: topic, BornHost: brokertest.Host, StoreHost: brokertest.Host, Body: body,
		Properties: brokertest.Properties(message.PropMultiDispatch, queues),
	}
	if err := d.Prepare(); err != nil {
		return err
	}
	defer b.Journal.Flush()
	return b.Term.Append([]commitlog.Entry{check.Must(b.Journal.Entry(d))}, nil)
}

func (b broker) offsets(name string) string {
	var all []string
	for _, v := range b.Messages(name, 0) {
		all = append(all, string(v.Properties().Lookup(rocketmq.PropMultiOffsets)))
	}
	return strings.Join(all, " ")
}

func TestNewTermGoesOnBehindRecordsThatAreNotApplied(t *testing.T) {
	b := startBroker(t)
	check.NoError(t, b.send("T", "%LMQ%a", nil))
	b.Hold()
	check.NoError(t, b.send("T", "%LMQ%a,%LMQ%b", nil))
	ended := b.Term
	b.Term = b.Journal.NewTerm(2)
	ended.End()
	check.NoError(t, b.send("T", "%LMQ%b,%LMQ%a", nil))
	check.NoError(t, b.send("%LMQ%a", "%LMQ%a", nil))
	b.Release()
	check.Equal(t, "offsets", b.offsets("%LMQ%a"), "0 1,0 1,2 3")
}

func TestRefusedAppendUsesNoOffset(t *testing.T) {
	b := startBroker(t)
	check.Equal(t, "refused", b.send("T", "%LMQ%a", make([]byte, brokertest.SegmentSize)) != nil, true)
	check.NoError(t, b.send("T", "%LMQ%a", nil))
	check.Equal(t, "offsets", b.offsets("%LMQ%a"), "0")
}

func TestMessageBehindAnUnconfirmedDeletionIsKept(t *testing.T) {
	b := startBroker(t)
	check.NoError(t, b.send("T", "%LMQ%a", nil))
	b.Hold()
	check.NoError(t, b.Term.Propose(nil, state.TopicDelete("%LMQ%a")))
	check.NoError(t, b.send("T", "%LMQ%a", nil))
	b.Release()
	check.NoError(t, b.send("T", "%LMQ%a", nil))
	check.Equal(t, "offsets", b.offsets("%LMQ%a"), "1 2")
	b.Commit(state.TopicDelete("%LMQ%a"))
	check.NoError(t, b.send("T", "%LMQ%a", nil))
	check.Equal(t, "after a confirmed one", b.offsets("%LMQ%a"), "0")
}

func TestConcurrentSendsGetDenseOffsets(t *testing.T) {
	b := startBroker(t)
	var senders sync.WaitGroup
	var want []string
	for sender := range 4 {
		senders.Go(func() {
			for range 200 {
				check.NoError(t, b.send(fmt.Sprint("T", sender), "%LMQ%a", nil))
			}
		})
	}
	senders.Wait()
	for i := range 800 {
		want = append(want, fmt.Sprint(i))
	}
	check.Equal(t, "offsets", b.offsets("%LMQ%a"), strings.Join(want, " "))
}

func TestMessageWithoutRoomForItsOffsetsIsStoredInItsTopic(t *testing.T) {
	b := startBroker(t)
	check.NoError(t, b.send("T", strings.Repeat("%LMQ%a,", 4600), nil))
	check.Equal(t, "messages", len(b.Messages("T", 0)), 1)
	check.Equal(t, "offsets", b.offsets("%LMQ%a"), "")
}

func TestLiteTopicWithANewMessageHasChangedBeforeThatIsApplied(t *testing.T) {
	b := startBroker(t)
	check.NoError(t, b.send("P", "%LMQ%$P$idle,%LMQ%$P$applied,%LMQ%$P$held", nil))
	check.NoError(t, b.send("P", "%LMQ%$P$applied", nil))
	b.Hold()
	defer b.Release()
	check.NoError(t, b.send("P", "%LMQ%$P$held", nil))
	items := []lmq.Item{{Name: "applied", End: 1}, {Name: "held", End: 1}, {Name: "idle", End: 1}}
	check.NoError(t, b.appender.WhileUnchanged("P", items, func(unchanged []lmq.Item) error {
		check.Equal(t, "unchanged", fmt.Sprint(len(unchanged), unchanged[0].Name), "1idle")
		return nil
	}))
}
