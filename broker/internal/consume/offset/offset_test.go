package offset

import (
	"errors"
	"net/netip"
	"testing"
	"time"
	"unsafe"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

var testKey = Key{Group: "g", Topic: "t", QueueID: 5}

// newService returns a master's service. Its clock stands still, so only Drain writes one-way
// commits, and only confirm confirms them.
func newService(t *testing.T) (s *Service, confirm func()) {
	clk := clock.NewManual(time.Unix(1, 0))
	config := store.Config{Root: t.TempDir(), SegmentSize: 65536, QueueFile: 2000, SyncFlush: true}
	config.CommitLogDir = t.TempDir()
	st, err := store.Open(config, vfs.OS{}, clk, zap.NewNop())
	check.NoError(t, err)
	topic := &body.TopicConfig{TopicName: "t", ReadQueueNums: 8}
	j := journal.New(st, clk, func() netip.AddrPort { return netip.AddrPort{} })
	s = New(Deps{
		Store: st, Tables: st.State, Queues: st.Queues, CommitLog: st.Log,
		Journal: j, Clock: clk, Log: zap.NewNop(),
		Meta: meta.New(meta.Deps{
			Store: st, Tables: st.State, Queues: st.Queues,
			Config: func() *conf.Broker { return new(conf.Broker) },
		}),
	})
	s.Account = &account.Service{Tables: st.State, Journal: j, Meta: s.Meta, Clock: clk}
	j.Register("offsets", s)
	j.NewTerm(1).Start()
	t.Cleanup(func() {
		j.Close()
		check.NoError(t, st.Close())
	})
	confirm = func() {
		check.NoError(t, st.Log.Flush())
		st.Advance()
	}
	group := &body.SubscriptionGroupConfig{GroupName: "g"}
	check.NoError(t, j.Active().Propose(nil, state.TopicPut(topic), state.GroupPut(group)))
	confirm()
	return s, confirm
}

func TestCommitBackToTheAppliedOffset(t *testing.T) {
	s, confirm := newService(t)
	for _, unconfirmed := range [][]int64{{5}, {7, 5}} {
		for _, offset := range unconfirmed {
			s.CommitAsync(testKey, offset)
			s.Journal.Active().Drain()
		}
		confirm()
		if got, _ := s.Committed(testKey); got != 5 {
			t.Errorf("after commits %v the offset is %d", unconfirmed, got)
		}
	}
}

func TestUnchangedCommitAppendsNothing(t *testing.T) {
	s, confirm := newService(t)
	commit := func(offset int64) {
		s.CommitAsync(testKey, offset)
		s.Journal.Active().Drain()
	}
	commit(5)
	confirm()
	end := s.CommitLog.Appended()
	commit(5)
	check.Equal(t, "end of the log", s.CommitLog.Appended(), end)

	s.Journal.Close()
	err := s.CommitOffset(brokerapi.Call{}, testKey, 5, nil)
	check.Equal(t, "a former master refuses it", errors.Is(err, brokerapi.ErrNotMaster), true)
}

func TestCommitsEndWithTheirTerm(t *testing.T) {
	s, confirm := newService(t)
	s.CommitAsync(testKey, 7)
	s.Journal.NewTerm(2).Start()
	s.Journal.Active().Drain()
	confirm()
	if got, ok := s.Committed(testKey); ok {
		t.Errorf("offset %d was written in a later term", got)
	}

	s.CommitAsync(testKey, 8)
	s.Journal.Close()
	confirm()
	if got, _ := s.Committed(testKey); got != 8 {
		t.Errorf("the offset is %d after a shutdown, want 8", got)
	}
	if err := s.CommitOffset(brokerapi.Call{}, testKey, 9, nil); !errors.Is(err, brokerapi.ErrNotMaster) {
		t.Errorf("a commit without a term returns %v", err)
	}
}

func TestTableKeepsNothingBorrowed(t *testing.T) {
	offsets, frame := table{}, make([]byte, 2)
	for offset := range int64(3) {
		copy(frame, "gt")
		offsets.put(Key{Group: unsafe.String(&frame[0], 1), Topic: unsafe.String(&frame[1], 1), QueueID: 5}, offset)
		copy(frame, "xx")
	}
	if got := offsets[testKey]; len(offsets) != 1 || got == nil || *got != 2 {
		t.Errorf("the table is %v", offsets)
	}
}

type queryOutcome struct {
	offset int64
	err    error
}

func (o *queryOutcome) Done(offset *int64, err error) {
	if o.err = err; err == nil {
		o.offset = *offset
	}
}

func TestQueryBehindAFailedCommit(t *testing.T) {
	s, confirm := newService(t)
	s.CommitAsync(testKey, 5)
	s.Journal.Active().Drain()
	confirm()
	s.CommitAsync(testKey, 7)
	s.Journal.Active().Drain()
	var got, strict queryOutcome
	check.NoError(t, s.QueryOffset(brokerapi.Call{}, brokerapi.OffsetQuery{GroupQueue: testKey, AllowStale: true},
		&got))
	check.NoError(t, s.QueryOffset(brokerapi.Call{}, brokerapi.OffsetQuery{GroupQueue: testKey}, &strict))
	s.Store.(*store.Store).Demote(brokerapi.ErrNotMaster)
	if got != (queryOutcome{offset: 5}) {
		t.Errorf("offset %d, %v", got.offset, got.err)
	}
	if strict.err == nil {
		t.Errorf("a deposed master answered with offset %d", strict.offset)
	}
}

func TestCommitBackBehindACommitThatTimedOut(t *testing.T) {
	s, confirm := newService(t)
	commit := func(offset int64) {
		s.CommitAsync(testKey, offset)
		s.Journal.Active().Drain()
	}
	commit(5)
	confirm()
	commit(7)
	s.complete(s.inFlight[0], errors.New("no replica has answered in time")) // Its record stays in the log.
	commit(5)
	confirm()
	got, _ := s.Committed(testKey)
	check.Equal(t, "offset", got, 5)

	end := s.CommitLog.Appended()
	commit(5)
	check.Equal(t, "end of the log after a repeated commit", s.CommitLog.Appended(), end)
}

func TestAResetStandsAtTheLimitOfReadings(t *testing.T) {
	s, confirm := newService(t)
	s.readings.memory = roomFor(80)
	pull := func(k Key) { s.RecordPull(k, Pulled{Next: 7, Owner: limits.Owner{User: "team"}}) }
	for id := range int32(100) {
		pull(Key{Group: "other", Topic: "other", QueueID: id})
	}
	check.NoError(t, s.Journal.Active().Propose(nil, resetNote{ID: "1"}.put(testKey.Group, testKey.Topic)))
	confirm()
	check.Equal(t, "a commit from before the reset is judged", s.mayBeOld(testKey, 7), true)
	pull(testKey)
	check.Equal(t, "one after the next pull is judged", s.mayBeOld(testKey, 7), false)
}

func TestOnlyAResetOfItsOwnGroupKeepsAFollowedOnePending(t *testing.T) {
	for mover, staysPending := range map[string]bool{testKey.Group: true, "other": false} {
		s, confirm := newService(t)
		reset := state.ResetPut(testKey.Group, testKey.Topic, testKey.QueueID, 0)
		check.NoError(t, s.Journal.Active().Propose(nil, reset))
		confirm()
		s.countMove(mover, 1)
		s.EndReset(testKey)
		check.Equal(t, "pending while "+mover+" is reset", s.ResetPending(testKey), staysPending)
		s.countMove(mover, -1)
		s.EndReset(testKey)
		check.Equal(t, "pending afterwards", s.ResetPending(testKey), false)
	}
}

// unsettledStore has deleted the first seven messages of each queue, and shows that once it has searched.
type unsettledStore struct {
	Store
	low int64
}

func (s *unsettledStore) MinOffset(*queue.Queue) (int64, error) { return s.low, nil }
func (s *unsettledStore) SettleMin(*queue.Queue)                { s.low = 7 }

func TestSettledMinWaitsForTheSearchOfItsQueue(t *testing.T) {
	s, _ := newService(t)
	s.Store = &unsettledStore{Store: s.Store}
	check.Equal(t, "the first offset", check.Must(s.SettledMin("t", 0)), 7)
}
