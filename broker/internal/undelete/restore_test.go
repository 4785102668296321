package undelete

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/orphan"
	"github.com/castor-mq/castor/broker/internal/retention/grace"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/state"
)

const (
	theTopic = adminext.TopicSubject + "t"
	theGroup = adminext.GroupSubject + "g"
)

type fixture struct {
	*brokertest.Broker
	t       *testing.T
	service *Service
}

// start returns a master whose group g has consumed two of the five messages of the topic t.
func start(t *testing.T) fixture {
	b := brokertest.New(t, nil)
	f := fixture{b, t, New(Deps{
		AwaitDeliveries: func() {}, Pending: func(string) int64 { return 0 },
		Orphans: &orphan.Service{Queues: b.Store.Queues},
		Store:   b.Store, Tables: b.Store.State, Queues: b.Store.Queues, CommitLog: b.Store.Log, Config: b.Config,
		Clock: b.Clock, Log: b.Log, Journal: b.Journal, Meta: b.Meta, Offsets: b.Offsets,
		Retiring:   func() bool { return false },
		SaveLeases: func(state.Change) (none state.Change, _ bool) { return none, false },
	})}
	b.Meta.Subscribe(meta.Listener{Deleting: f.service.Keep})
	b.Start()
	b.PutGroup("g")
	f.createTopic(5)
	b.Commit(state.OffsetPut("g", "t", 0, 2))
	return f
}

// asAtLevel5 turns the entries of the topic into those of that format level, which take no namesake's messages.
func (f fixture) asAtLevel5() {
	for _, e := range entriesOf(f.Store.State.Kept(theTopic)) {
		e.Exact = false
		f.Commit(e.head())
	}
}

func (f fixture) createTopic(messages int) {
	f.PutTopic("t", 1)
	for range messages {
		f.Put("t", 0, "text")
	}
}

func (f fixture) deleteTopic() { check.NoError(f.t, f.Meta.DeleteTopic("t", meta.ThisGroup)) }

func (f fixture) deleteGroup() { check.NoError(f.t, f.Meta.DeleteGroup("g", true, meta.ThisGroup)) }

func (f fixture) empty() {
	check.NoError(f.t, f.service.KeepEmptied(f.Term, "t", []string{"t"}))
	f.Commit(state.EmptiedPut("t", 0, f.Store.Queues.Get("t", 0).Max()))
}

// restore undoes the nth deletion of a subject, counted from 0.
func (f fixture) restore(subject string, n int) error {
	j := &job{subject: subject, id: entriesOf(f.Store.State.Kept(subject))[n].id, done: make(chan struct{})}
	f.service.run(f.t.Context(), f.Term, j)
	return j.err
}

// expect compares the bounds of the queue, and the offset and the pending reset of the group.
func (f fixture) expect(want string) {
	f.t.Helper()
	low, end := f.Offsets.Bounds("t", 0)
	got := fmt.Sprint(low, "-", end)
	if offset, ok := f.Store.State.Offset("g", "t", 0); ok {
		got += fmt.Sprint(" at ", offset)
	}
	if offset, ok := f.Store.State.Reset("g", "t", 0); ok {
		got += fmt.Sprint(" reset to ", offset)
	}
	check.Equal(f.t, "the queue", got, want)
}

func TestRestoredTopicHasItsMessagesAndOffsets(t *testing.T) {
	f := start(t)
	f.deleteTopic()
	f.expect("0-0")
	check.NoError(t, f.restore(theTopic, 0))
	f.expect("0-5 at 2")
	f.Commit(state.OffsetPut("g", "t", 0, 1))
	check.NoError(t, f.restore(theTopic, 0))
	f.expect("0-5 at 1")
}

func TestConsumersAreResetIfTheNameWasReused(t *testing.T) {
	for n, want := range []string{"0-5 at 2 reset to 2", "0-9"} {
		f := start(t)
		f.deleteTopic()
		f.asAtLevel5()
		f.createTopic(9)
		check.Equal(t, "a name in use is refused", f.restore(theTopic, 0) != nil, true)
		f.deleteTopic()
		f.asAtLevel5()
		check.NoError(t, f.restore(theTopic, n))
		f.expect(want)
	}
}

func TestRestoredGroupSkipsNothingInALaterTopic(t *testing.T) {
	f := start(t)
	f.deleteGroup()
	f.deleteTopic()
	f.createTopic(9)
	check.NoError(t, f.restore(theGroup, 0))
	f.expect("0-9")
	f.deleteTopic()
	check.NoError(t, f.restore(theTopic, 1))
	f.expect("0-9")
	f.deleteTopic()
	f.asAtLevel5()
	check.NoError(t, f.restore(theTopic, 0))
	f.expect("0-5 at 2 reset to 2")
}

func TestRestoredGroupKeepsItsNewOffsets(t *testing.T) {
	f := start(t)
	f.deleteGroup()
	f.PutGroup("g")
	f.Commit(state.OffsetPut("g", "t", 0, 1))
	check.Equal(t, "refused", strings.Contains(fmt.Sprint(f.restore(theGroup, 0)), "has new offsets"), true)
	f.expect("0-5 at 1")
	f.deleteGroup()
	check.NoError(t, f.restore(theGroup, 1))
	f.expect("0-5 at 1")
}

func TestUndoneEmptyingHidesNothing(t *testing.T) {
	f := start(t)
	f.empty()
	f.Commit(state.OffsetPut("g", "t", 0, 5))
	f.Put("t", 0, "later")
	f.empty()
	for n := range 2 {
		check.NoError(t, f.restore(theTopic, n))
		f.expect("0-6 at 2 reset to 2")
	}
	f.empty()
	f.deleteTopic()
	f.createTopic(9)
	check.Equal(t, "refused for a later topic", f.restore(theTopic, 2) != nil, true)
}

func TestDeletionIsKeptUntilItsMessagesExpire(t *testing.T) {
	f := start(t)
	f.deleteTopic()
	at := entriesOf(f.Store.State.Kept(theTopic))[0].At
	check.NoError(t, f.service.sweep(f.Term, at))
	check.Equal(t, "kept", f.service.Kept(), 1)
	f.Expire()
	check.Equal(t, "expired", errors.Is(f.restore(theTopic, 0), errExpired), true)
	check.NoError(t, f.service.sweep(f.Term, at+1))
	check.Equal(t, "rows", len(f.Store.State.Kept("")), 0)
}

func TestRestoredTopicTakesOnlyItsOwnNewestOffsetsFromARestoredGroup(t *testing.T) {
	for _, hasNewer := range []bool{false, true} {
		f := start(t)
		f.PutTopic("gone", 1)
		f.PutTopic("stays", 1)
		f.Commit(state.OffsetPut("g", "gone", 0, 1), state.OffsetPut("g", "stays", 0, 7),
			state.OffsetPut("other", "t", 0, 4))
		f.deleteGroup()
		check.NoError(t, f.Meta.DeleteTopic("gone", meta.ThisGroup))
		want := "0-5 at 2"
		if hasNewer {
			check.NoError(t, f.restore(theGroup, 0))
			f.Commit(state.OffsetPut("g", "t", 0, 1))
			want = "0-5 at 1"
		}
		f.deleteTopic()
		check.NoError(t, f.restore(theGroup, 0))
		f.Commit(state.OffsetPut("g", "stays", 0, 3))
		check.NoError(t, f.restore(theTopic, 0))
		f.expect(want)
		offset, _ := f.Store.State.Offset("g", "stays", 0)
		check.Equal(t, "the offset in another topic", offset, 3)
	}
}

func TestNewGroupOfTheSameNameInheritsNoOffset(t *testing.T) {
	f := start(t)
	f.deleteGroup()
	f.PutGroup("g")
	f.deleteTopic()
	check.NoError(t, f.restore(theTopic, 0))
	f.expect("0-5")
}

func TestEmptyingIsUndoneOnlyOnce(t *testing.T) {
	f := start(t)
	f.empty()
	check.NoError(t, f.restore(theTopic, 0))
	check.Equal(t, "messages", entriesOf(f.Store.State.Kept(theTopic))[0].RestoredMessages, 5)
	f.empty()
	check.NoError(t, f.restore(theTopic, 0))
	low, _ := f.Offsets.Bounds("t", 0)
	check.Equal(t, "the start of the queue", low, 5)
}

func TestAnEntryOutlastsItsSegmentOnlyDuringAGrace(t *testing.T) {
	for _, c := range []struct {
		isKept, want bool
		after        time.Duration
	}{{true, true, grace.Time - time.Second}, {true, false, grace.Time}, {false, false, 0}} {
		f := start(t)
		f.service.BeforeRemoval = func(topics map[string]bool) []state.Change {
			return map[bool][]state.Change{true: {state.GracePut("hold", "t", "{}")}}[c.isKept && topics["t"]]
		}
		f.deleteTopic()
		check.Equal(t, "the hold is logged", len(f.Store.State.Graces()) > 0, c.isKept)
		f.Clock.Advance(c.after)
		f.service.Store = expiredStore{f.Store}
		_, obstacle := f.service.plan(entriesOf(f.Store.State.Kept(theTopic))[0])
		check.NoError(t, f.service.sweep(f.Term, math.MaxInt64))
		brokertest.Prints(t, fmt.Sprint(c.want, c.want), obstacle == nil, len(f.Store.State.Kept(theTopic)) > 0)
	}
}

type expiredStore struct{ Store }

func (expiredStore) MinPhyOffset() int64 { return math.MaxInt64 }
