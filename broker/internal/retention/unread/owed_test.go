package unread

import (
	"fmt"
	"math"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

func TestRetriesAndDeadLettersAreKeptWithTheirTopic(t *testing.T) {
	b := brokertest.New(t, nil)
	b.Start()
	check.NoError(t, b.RequireLevel(format.Level6))
	b.PutTopic("T", 1, func(c *body.TopicConfig) { c.Attributes = map[string]string{schema.KeepUnread: "true"} })
	b.PutGroup("G")
	b.Commit(state.OffsetPut("G", "T", 0, 0))
	for _, topic := range []string{"%RETRY%G", "%RETRY%G_T", "%RETRY%G+T", "%DLQ%G", "%RETRY%G+U", "%RETRY%H"} {
		b.PutTopic(topic, 1)
		b.Put(topic, 0, "text")
	}
	s := New(Deps{
		Store: b.Store, Tables: b.Store.State, Queues: b.Store.Queues, Meta: b.Meta,
		FirstUncommitted: func(_, _ string) func(int32) int64 { return func(int32) int64 { return 0 } },
		OldestLease:      func(_, _ string, _ int32) int64 { return math.MaxInt64 },
		FirstOpenLetter:  func(string, *queue.Queue) int64 { return 0 },
	})
	var kept []string
	for _, q := range s.Waiting() {
		kept = append(kept, q.Topic)
	}
	check.Equal(t, "kept", fmt.Sprint(kept), "[%RETRY%G %RETRY%G_T %RETRY%G+T %DLQ%G]")
}
