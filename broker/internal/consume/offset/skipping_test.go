package offset_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

var key = offset.Key{Group: "g", Topic: "t"}

type fixture struct {
	*brokertest.Broker
	t *testing.T
}

// start returns a master with the group g and the topic t, whose first of two queues has five
// messages.
func start(t *testing.T) fixture {
	f := fixture{brokertest.New(t, nil), t}
	f.Meta.Subscribe(meta.Listener{Deleting: f.Offsets.NoteReaders})
	f.Start()
	f.PutGroup("g")
	f.PutTopic("t", 2)
	f.send(0, 5)
	return f
}

// send stores one message in each second.
func (f fixture) send(queueID int32, n int) {
	for range n {
		f.Put("t", queueID, "text")
		f.Clock.Advance(time.Second)
	}
}

func (f fixture) commit(to int64) {
	f.Offsets.CommitAsync(key, to)
	f.Term.Drain()
	check.NoError(f.t, f.Term.Confirm())
}

func (f fixture) recreate() {
	check.NoError(f.t, f.Meta.DeleteTopic("t", meta.ThisGroup))
	f.Offsets.ForgetTopic("t")
	f.PutTopic("t", 2)
	f.send(0, 9)
}

func (f fixture) isSentBack(from int64) bool {
	to, outdated, err := f.Offsets.Redirect(key, nil, from, -1)
	check.NoError(f.t, err)
	check.Equal(f.t, "the start of the queue", to, 0)
	return outdated
}

// expectSkips compares what the account says that the group has passed.
func (f fixture) expectSkips(want string) {
	f.t.Helper()
	var skips []string
	for _, s := range f.Offsets.Account.Skips(key) {
		skips = append(skips, fmt.Sprint(s.Begin, "-", s.End, " ", s.Reason))
	}
	brokertest.Prints(f.t, want, skips)
}

func TestOffsetOfADeletedTopicSkipsNothingInItsSuccessor(t *testing.T) {
	for from, want := range map[int64]bool{0: false, 1: false, 2: true, 5: true, 6: false} {
		f := start(t)
		f.commit(2)
		f.Offsets.RecordPull(key, offset.Pulled{Offset: 2, Next: 4})
		f.recreate()
		check.Equal(t, fmt.Sprint("a pull from ", from, " is sent back"), f.isSentBack(from), want)
		check.Equal(t, "and so is the next, in the old range", f.isSentBack(3), want)
		check.NoError(t, f.Term.Confirm())
		check.Equal(t, "a doubt remains", f.Offsets.MayBeOutdated(key), want)
	}
}

func TestUncommittedOffsetIsRememberedThroughTwoDeletions(t *testing.T) {
	f := start(t)
	f.Offsets.RecordPull(key, offset.Pulled{Next: 3})
	f.recreate()
	f.Commit(state.OffsetPut("g", "t", 0, 8))
	f.recreate()
	check.Equal(t, "sent back", f.isSentBack(3), true)
	f.Demote()
	_, _, err := f.Offsets.Redirect(key, nil, 3, -1)
	check.Equal(t, "on a follower", err, error(brokerapi.ErrNotMaster))
}

func TestDeletionMarksTheQueueForAGroupThatTheMasterDoesNotKnow(t *testing.T) {
	f := start(t)
	f.recreate()
	f.recreate()
	f.Demote()
	f.Start()
	check.Equal(t, "sent back", f.isSentBack(3), true)

	fresh := offset.Key{Group: "fresh", Topic: "t"}
	_, moved, _ := f.Offsets.Redirect(fresh, nil, 0, -1)
	check.Equal(t, "a group that begins in the present queue is moved", moved, false)
	f.Offsets.CommitAsync(fresh, 3)
	f.Term.Drain()
	check.NoError(t, f.Term.Confirm())
	check.Equal(t, "it is in doubt", f.Offsets.MayBeOutdated(fresh), false)
}

func TestPullFromTheStartEndsTheDoubtAtOnce(t *testing.T) {
	f := start(t)
	f.commit(0)
	f.recreate()
	f.Hold()
	brokertest.Prints(t, "false false", f.isSentBack(0), f.isSentBack(3))
}

func TestGroupIsOwedEachQueueFromItsFirstOffsetInTheTopic(t *testing.T) {
	f := start(t)
	expect := func(topic string, queueID int32, want string) {
		t.Helper()
		from, whole, known := f.Offsets.StartOf(offset.Key{Group: "g", Topic: topic, QueueID: queueID})
		brokertest.Prints(t, want, from, whole, known)
	}
	f.Configure(func(c *conf.Broker) { c.StartNewGroupsAtEnd = true })
	f.send(1, 2)
	expect("t", 1, "0 true false")
	expect("%RETRY%g", 0, "0 true true")
	f.commit(5)
	f.PutTopic("t", 3)
	f.send(1, 2)
	f.send(2, 2)
	f.Offsets.RecordFirstPop("g", "t")
	expect("t", 1, "2 false true")
	expect("t", 2, "0 true true")

	f.PutTopic("imported", 3)
	f.Commit(state.OffsetPut("g", "imported", 2, 0))
	expect("imported", 0, "0 true true")
}

func TestTargetsOfAReset(t *testing.T) {
	f := start(t)
	f.send(1, 1)
	reset := func(queueID int32, to, ms int64) (map[int32]int64, error) {
		return f.Offsets.Reset(
			offset.ResetRequest{Group: "g", Topic: "t", QueueID: queueID, Offset: to, TimestampMs: ms})
	}
	brokertest.Prints(t, "map[0:0 1:0]", check.Must(reset(-1, -1, 0)))
	brokertest.Prints(t, "map[0:5 1:1]", check.Must(reset(-1, -1, -1)))
	brokertest.Prints(t, "map[0:2]", check.Must(reset(0, -1, brokertest.StartMs+2000)))
	brokertest.Prints(t, "map[0:0] map[0:5]", check.Must(reset(0, 0, -1)), check.Must(reset(0, 6, 0)))
	_, err := reset(0, 7, 0)
	brokertest.Refused(t, err, code.SystemError, "not in consume queue range")
	_, err = reset(2, 0, 0)
	brokertest.Refused(t, err, code.InvalidParameter, "illegal")

	check.Must(reset(0, 1, -1))
	f.commit(5)
	to, pending, _ := f.Offsets.Redirect(key, nil, 5, 5)
	brokertest.Prints(t, "1 true", to, pending)
	_, pending, _ = f.Offsets.Redirect(offset.Key{Group: "other", Topic: "t"}, nil, 5, 5)
	check.Equal(t, "another group is reset", pending, false)
	brokertest.Prints(t, "map[0:1 1:1] map[0:5 1:1]", check.Must(f.Offsets.PlanClientReset("g", "t", -1, false)),
		check.Must(f.Offsets.PlanClientReset("g", "t", -1, true)))
}

func TestCloneCopiesOnlyTheSelectedTopics(t *testing.T) {
	f := start(t)
	f.Commit(state.OffsetPut("model", "t", 0, 4))
	for _, selected := range []bool{false, true} {
		check.NoError(t, f.Offsets.Clone("model", "g", nil, func(string) bool { return selected }))
		_, copied := f.Offsets.Stored(key)
		check.Equal(t, "copied", copied, selected)
	}
}

func TestCloneLeavesAQueueWithAPendingReset(t *testing.T) {
	f := start(t)
	f.Commit(state.OffsetPut("model", "t", 0, 4), state.OffsetPut("model", "t", 1, 0),
		state.OffsetPut("g", "t", 0, 1), state.ResetPut("g", "t", 0, 1))
	check.NoError(t, f.Offsets.Clone("model", "g", nil, func(string) bool { return true }))
	stored, _ := f.Offsets.Stored(key)
	_, isOtherCopied := f.Offsets.Stored(offset.Key{Group: "g", Topic: "t", QueueID: 1})
	brokertest.Prints(t, "1 true", stored, isOtherCopied)
	f.expectSkips("[]")
}

func TestSkippedMessagesAreAccountedFor(t *testing.T) {
	f := start(t)
	f.Offsets.Alone = func() bool { return true }
	f.send(0, 15)
	f.Offsets.RecordPull(key, offset.Pulled{Next: 1})
	f.commit(1)
	f.expectSkips("[]")
	f.Commit(state.EmptiedPut("t", 0, 4))
	f.Offsets.RecordPull(key, offset.Pulled{Offset: 4, Next: 4, Min: 4})
	f.commit(4)
	f.expectSkips("[1-4 retention]")
	f.Offsets.RecordPull(key, offset.Pulled{Offset: 6, Next: 8, Min: 4})
	f.commit(10)
	f.expectSkips("[1-4 retention 4-6 seek 8-10 seek]")
	f.Offsets.Leased = func(offset.Key) ([]int64, int64) { return []int64{13, 10, 11}, 15 }
	check.Must(f.Offsets.Reset(offset.ResetRequest{Group: "g", Topic: "t", Offset: 18}))
	f.expectSkips("[1-4 retention 4-6 seek 8-10 seek 10-12 reset 13-14 reset 15-18 reset]")
}

func TestResetSkipsOnlyTheGroupsOwnRetriesAndOnlyForAllQueues(t *testing.T) {
	for _, c := range []struct {
		queueID    int32
		ms         int64
		otherGroup string
		want       int64
	}{{-1, -1, "other", 3}, {-1, 0, "other", 1}, {0, -1, "other", 1}, {-1, -1, "g_t", 1}} {
		const retries = "%RETRY%g_t"
		f := start(t)
		f.PutGroup(c.otherGroup)
		f.PutTopic(retries, 1)
		for range 3 {
			f.Put(retries, 0, "retry")
		}
		f.Commit(state.OffsetPut("g", retries, 0, 1))
		check.Must(f.Offsets.Reset(
			offset.ResetRequest{Group: "g", Topic: "t", QueueID: c.queueID, Offset: -1, TimestampMs: c.ms}))
		got, _ := f.Offsets.Stored(offset.Key{Group: "g", Topic: retries})
		check.Equal(t, fmt.Sprint(c), got, c.want)
	}
}

func TestEachDeletionIsNoticedUntilAReset(t *testing.T) {
	f := start(t)
	for range 2 {
		f.commit(2)
		f.recreate()
		check.Equal(t, "sent back", f.isSentBack(2), true)
		check.Equal(t, "from the start", f.isSentBack(0), false)
	}
	f.commit(2)
	f.recreate()
	check.Must(f.Offsets.Reset(offset.ResetRequest{Group: "g", Topic: "t", Offset: 3}))
	check.Equal(t, "a doubt after a reset", f.Offsets.MayBeOutdated(key), false)
}

func TestDeletedTopicLeavesNoStartForItsSuccessor(t *testing.T) {
	f := start(t)
	f.commit(2)
	f.recreate()
	from, _, known := f.Offsets.StartOf(key)
	brokertest.Prints(t, "0 false", from, known)
}

func TestOnlyUndeliveredMessagesCountAsExpired(t *testing.T) {
	for want, pulls := range map[string][]offset.Pulled{
		"[0-4 retention]": {{Next: 4, Min: 4}, {Offset: 4, Next: 5, Min: 4}},
		"[2-4 retention]": {{Next: 1}, {Offset: 1, Next: 2}, {Next: 1}},
		"[3-4 retention]": {{Next: 1}, {Offset: 2, Next: 3, Min: 1}},
		"[1-4 retention]": {{Next: 3}, {Offset: 1, Next: 4, Min: 4}},
	} {
		f := start(t)
		f.commit(0)
		for _, p := range pulls {
			f.Offsets.RecordPull(key, p)
		}
		f.Commit(state.EmptiedPut("t", 0, 4))
		f.commit(5)
		f.expectSkips(want)
	}
}

func TestResetTellsExpiredMessagesFromSkippedOnes(t *testing.T) {
	f := start(t)
	f.commit(1)
	f.Commit(state.EmptiedPut("t", 0, 3))
	f.Offsets.Leased = func(offset.Key) ([]int64, int64) { return nil, -1 }
	check.Must(f.Offsets.Reset(offset.ResetRequest{Group: "g", Topic: "t", Offset: 5}))
	f.expectSkips("[1-3 retention 3-5 reset]")
}

func TestFirstCommitInAQueueAccountsForWhatHasExpired(t *testing.T) {
	f := start(t)
	f.Commit(state.OffsetPut("g", "t", 1, 0), state.EmptiedPut("t", 0, 3))
	f.commit(5)
	f.expectSkips("[0-3 retention]")
}

func TestResetOfAGroupThatHasOnlyPoppedIsAccountedFor(t *testing.T) {
	for cursor, want := range map[int64]string{0: "[0-5 reset]", 2: "[2-5 reset]"} {
		f := start(t)
		f.Offsets.Leased = func(offset.Key) ([]int64, int64) { return nil, cursor }
		check.Must(f.Offsets.Reset(offset.ResetRequest{Group: "g", Topic: "t", Offset: 5}))
		f.expectSkips(want)
	}
}
