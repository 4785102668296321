package waiting_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

// keeper is a master whose topic T has the messages a to d. It keeps those of a range.
type keeper struct {
	*brokertest.Broker
	t       *testing.T
	kept    waiting.Range
	deleted []waiting.Deleted
	owed    map[int32]int64
}

func (k *keeper) Deleted() []waiting.Deleted       { return k.deleted }
func (k *keeper) FirstOwed(string) map[int32]int64 { return k.owed }

func startKeeper(t *testing.T) *keeper {
	k := &keeper{Broker: brokertest.New(t, nil), t: t}
	k.Store.Copies = k.Waiting
	k.Waiting.Unread = k
	k.Waiting.Attach(func() []waiting.Queue {
		if q := k.Store.Queues.Get("T", 0); q != nil && k.kept.To > 0 {
			return []waiting.Queue{{Queue: q, Ranges: []waiting.Range{k.kept}, Unread: true}}
		}
		return nil
	})
	k.Start()
	for _, text := range strings.Fields("a b c d") {
		k.Put("T", 0, text)
	}
	return k
}

func (k *keeper) vacate() {
	k.t.Helper()
	end := k.Store.Log.Appended()
	check.Equal(k.t, "it pins", k.Waiting.Pinned() < end, true)
	check.NoError(k.t, k.Waiting.Vacate(k.t.Context(), k.Term, end))
	k.Journal.Flush()
	check.Equal(k.t, "it still pins", k.Waiting.Pinned() < end, false)
}

func (k *keeper) copies() (texts string) {
	for offset := range int64(5) {
		var v message.View
		if _, err := k.Waiting.ReadCopy("T", 0, offset, nil, &v); err == nil {
			texts += string(v.Body())
		}
	}
	return texts
}

func TestTheKeptMessagesOfADeletedTopicAreCopiedAgainAndAgain(t *testing.T) {
	for _, wereCopied := range []bool{false, true} {
		k := startKeeper(t)
		if wereCopied {
			k.kept = waiting.Range{To: 4}
			k.vacate()
			k.kept = waiting.Range{}
		}
		ranges := state.LogRanges{{To: k.Store.Dispatched()}}
		k.deleted = []waiting.Deleted{{Topic: "T", From: map[int32]int64{0: 1}, Ranges: ranges}}
		k.Commit(state.TopicDelete("T"))
		for range 5 {
			k.Put("T", 0, "of a namesake")
		}
		k.vacate()
		k.vacate()
		k.Commit(state.RestoredPut("T", state.LogRanges{{From: ranges[0].To, To: math.MaxInt64}}))
		check.Equal(t, "the copies of the namesake", k.copies(), "")
		k.Commit(state.TopicDelete("T"), state.RestoredPut("T", ranges))
		k.deleted[0].Restoring = true
		k.vacate()
		check.Equal(t, "the copies", k.copies(), "bcd")
		k.deleted[0].Exists = true
		k.vacate()
		check.Equal(t, "once only the queue counts", k.copies(), "")
	}
}

func TestNoMarkFollowsADeletionDuringTheCopying(t *testing.T) {
	k := startKeeper(t)
	k.kept = waiting.Range{To: 4}
	k.Waiting.Exclusively = func(f func() error) error {
		k.Commit(state.TopicDelete("T"))
		return f()
	}
	check.Equal(t, "it fails", k.Waiting.Vacate(t.Context(), k.Term, k.Store.Log.Appended()) != nil, true)
	k.Journal.Flush()
	check.Equal(t, "records", len(k.Messages(waiting.Topic, 0)), 0)
}

func TestCopiesBeforeAGapCountWhileTheyAreOwed(t *testing.T) {
	k := startKeeper(t)
	k.kept = waiting.Range{From: 1, To: 3}
	k.vacate()
	const none = math.MaxInt64
	for _, c := range []struct{ owed, kept, offset, want int64 }{
		{0, 3, 0, 1}, {2, 3, 0, 1}, {3, 3, 0, none}, {3, 2, 0, 1}, {0, 3, 2, 2}, {0, 3, 3, none},
	} {
		k.kept = waiting.Range{From: c.kept, To: 4}
		k.owed = map[int32]int64{0: c.owed}
		k.Waiting.Pinned()
		check.Equal(t, fmt.Sprintf("%+v", c), k.Waiting.Next("T", 0, c.offset), c.want)
	}
}

func TestCopiesCountForTheSizeOfAQueueUntilTheyAreDeleted(t *testing.T) {
	k := startKeeper(t)
	k.kept = waiting.Range{To: 4}
	q := k.Store.Queues.Get("T", 0)
	k.Cool()
	k.vacate()
	check.Equal(t, "beside the first records", k.Waiting.CopiedBytes(q, 0), 0)
	k.Expire()
	all := k.Waiting.CopiedBytes(q, 0)
	check.Equal(t, "the copies count", all > 0, true)
	check.Equal(t, "the last two", k.Waiting.CopiedBytes(q, 2), all/2)
	k.kept = waiting.Range{}
	k.Expire()
	check.Equal(t, "after their deletion", k.Waiting.CopiedBytes(q, 0), 0)
}

func (*keeper) Owed() []waiting.Queue { return nil }
