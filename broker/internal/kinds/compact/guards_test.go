package compact

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

// withTopic returns a replica with the compacted topic T.
func withTopic(t *testing.T) (*replica, *testLog) {
	log := newLog()
	log.commit(state.CompactionStart("T"))
	return newReplica(t, log), log
}

func TestUncommittedMessagesReplaceNothing(t *testing.T) {
	for _, flag := range []int32{message.FlagPrepared, message.FlagRollback} {
		r, log := withTopic(t)
		log.send("T", 0, "a", "1")
		d := draft("T", 0, "a", "2")
		d.SysFlag |= flag
		log.data = d.Encode(log.data, 0, int64(len(log.data)), 1)
		check.NoError(t, r.save())
		check.Equal(t, "content", fmt.Sprint(r.content("T", 0)), "[000:1]")
	}
}

func TestTopicThatJavaDeletedIsRemoved(t *testing.T) {
	r, log := withTopic(t)
	log.commit(state.DeletedBefore("T", int64(len(log.data))))
	check.NoError(t, r.save())
	check.Equal(t, "topics", len(r.Topics()), 0)
}

func TestHorizonNeverMovesBack(t *testing.T) {
	r, log := withTopic(t)
	for _, horizon := range []int64{5, 3} {
		log.commit(decision{verb: verbCompact, topicID: r.id("T"), horizon: horizon}.change("T"))
	}
	check.NoError(t, r.save())
	check.Equal(t, "horizon", r.Queues("T")[0].Horizon, 5)
}

func TestMarkersGoOnlyBelowBothOffsets(t *testing.T) {
	r, log := withTopic(t)
	log.send("T", 0, "a", "")
	log.send("T", 0, "b", "")
	check.NoError(t, r.save())
	for _, c := range []struct{ below, logBelow, want int64 }{
		{2, r.applied, 2}, {1, r.applied, 1}, {2, r.lastAt, 1}, {2, 0, 0},
	} {
		check.Equal(t, fmt.Sprint(c), check.Must(r.markersBefore(r.id("T"), 0, c.below, c.logBelow)), c.want)
	}
}

func TestBadSnapshotLeavesTheContent(t *testing.T) {
	r, log := withTopic(t)
	log.send("T", 0, "a", "1")
	whole := r.snapshot()
	for name, data := range map[string][]byte{
		"newer": append([]byte{snapshotVersion + 1}, whole[1:]...), "cut": whole[:len(whole)-1],
		"of another bucket": {snapshotVersion, 6, 1, 'k', 0},
	} {
		check.Equal(t, name+" is refused", r.Install(bytes.NewReader(data), r.applied) != nil, true)
		check.Equal(t, "content", fmt.Sprint(r.content("T", 0)), "[000:1]")
	}
}

type unsyncedLog struct{ *testLog }

func (unsyncedLog) Sync(below int64) error {
	if below == 0 {
		return nil
	}
	return errors.New("the disk fails")
}

func TestSnapshotKeepsTheFileBehindTheLog(t *testing.T) {
	r, log := withTopic(t)
	r.SetLog(unsyncedLog{log})
	r.follow()
	check.Equal(t, "the snapshot fails", r.Snapshot()(io.Discard) != nil, true)
	check.Equal(t, "size of the file", r.FileBytes(), 0)
}

func TestRecordsOutOfPlaceAreDamage(t *testing.T) {
	first := draft("T", 0, "a", "1").Encode(nil, 5, 0, 1)
	for name, second := range map[string][]byte{
		"topic":  draft("U", 0, "b", "2").Encode(nil, 6, 0, 1),
		"queue":  draft("T", 1, "b", "2").Encode(nil, 6, 0, 1),
		"offset": draft("T", 0, "b", "2").Encode(nil, 5, 0, 1),
	} {
		starts, err := scanSegment(append(bytes.Clone(first), second...), "T", 0, 10)
		check.Equal(t, "a wrong "+name, fmt.Sprint(starts, err != nil), "[0] true")
	}
}

func TestDamagedRowsAreNamed(t *testing.T) {
	for want, harm := range map[string]func(tables) error{
		`0001] are "\tT"`:        func(tx tables) error { return tx.topics.rows.Put(number(1), []byte("\tT")) },
		"00000002] are [ff]":     func(tx tables) error { return tx.queues.rows.Put(queueKey(1, 2), []byte{0xff}) },
		"applied offset is [07]": func(tx tables) error { return tx.meta.Put([]byte("applied"), []byte{7}) },
	} {
		r, _ := withTopic(t)
		check.NoError(t, r.save())
		r.writeAsEarlierRelease(harm)
		_, err := r.Open(r.file.fs, r.dir)
		text := fmt.Sprint(err)
		check.Equal(t, text, strings.Contains(text, want) && strings.Contains(text, fileName), true)
	}
}
