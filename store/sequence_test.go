package store

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/state"
)

// queueOffsetAt is the position of the queue offset in a record.
const queueOffsetAt = 20

// newUnsealedRun returns a store that writes records as a Java broker does.
func newUnsealedRun(t *testing.T, sync bool) *faultRun {
	r := newFaultRun(t, sync)
	check.NoError(t, r.s.Close())
	r.cfg.unsealed = true
	r.open()
	return r
}

// appendUpTo appends a message to T-0 whose record ends at a given position of a sector.
func (r *faultRun) appendUpTo(position int64) commitlog.Entry {
	d := &message.Draft{Topic: "T", BornHost: testHost, StoreHost: testHost}
	check.NoError(r.t, d.Prepare())
	d.Body = make([]byte, (1024+position-(r.s.Log.Appended()+int64(d.Size()))%512)%512)
	check.NoError(r.t, d.Prepare())
	e := []commitlog.Entry{{Draft: d, Next: &r.s.Queues.GetOrCreate("T", 0).Next}}
	check.NoError(r.t, r.s.Append(e, nil))
	r.s.Advance()
	return e[0]
}

func (r *faultRun) overwrite(at int64, b []byte) {
	check.Must(check.Must(r.fs.Open(fmt.Sprintf("%s/%020d", r.cfg.CommitLogDir, 0))).WriteAt(b, at))
}

// losePower restarts the store after a power loss that has left all that was written.
func (r *faultRun) losePower() {
	noErrors(r.t, r.s.derived.DB.Close(), r.s.unlock.Close())
	r.open()
	r.t.Cleanup(func() { _ = r.s.Close() })
}

func TestRecoveryCutsARecordWithATornQueueOffset(t *testing.T) {
	for _, test := range []struct {
		position int64 // It is where the damaged record begins in its sector.
		synced   bool  // The records before it are below the checkpoint.
		cut      bool
	}{{512 - 29, false, true}, {512 - queueOffsetAt, false, true}, {512 - 28, true, true}, {100, false, false}} {
		r := newUnsealedRun(t, false)
		r.appendUpTo(0)
		r.appendUpTo(test.position)
		if test.synced {
			check.NoError(t, r.s.Sync())
		}
		torn := r.appendUpTo(0)
		r.appendUpTo(0)
		want := r.s.Log.End()
		r.overwrite(torn.Phy+queueOffsetAt, make([]byte, 8))
		if r.losePower(); test.cut {
			want = torn.Phy
			check.Equal(t, "messages", r.s.Queues.Get("T", 0).Max(), torn.QueueOffset)
		}
		check.Equal(t, fmt.Sprint("the end with a record at ", test.position), r.s.Log.End(), want)
	}
}

func TestRecoveryTakesNoFlippedBitForATornQueueOffset(t *testing.T) {
	for flipped := range 2 {
		r := newUnsealedRun(t, true)
		r.appendUpTo(100)
		records := []commitlog.Entry{r.appendUpTo(512 - queueOffsetAt), r.appendUpTo(0), r.appendUpTo(0)}
		end := r.s.Log.End()
		r.overwrite(records[flipped].Phy+queueOffsetAt+2, []byte{0x10})
		r.losePower()
		check.Equal(t, fmt.Sprint("the end after a flip in record ", flipped), r.s.Log.End(), end)
	}
}

func TestRecoveryKeepsAQueueThatStartsOver(t *testing.T) {
	for _, synced := range []bool{false, true} {
		r := newFaultRun(t, false)
		check.NoError(t, r.s.Propose(nil, state.TopicDelete("T")))
		deletion := r.s.Log.End()
		if r.appendUpTo(512 - queueOffsetAt - deletion); synced {
			check.NoError(t, r.s.Sync())
		}
		check.NoError(t, r.s.Propose(nil, state.TopicDelete("T")))
		check.Equal(t, "queue offset", r.appendUpTo(0).QueueOffset, 0)
		end := r.s.Log.End()
		r.losePower()
		check.Equal(t, "end", r.s.Log.End(), end)
	}
}
