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

// losePower restarts the store after a power loss that has left all that was written.
func (r *faultRun) losePower() {
	noErrors(r.t, r.s.db.Close(), r.s.unlock.Close())
	r.open()
	r.t.Cleanup(func() { _ = r.s.Close() })
}

func TestRecoveryCutsARecordWithATornQueueOffset(t *testing.T) {
	for _, test := range []struct {
		position int64 // It is where the damaged record begins in its sector.
		cut      bool
	}{{512 - 29, true}, {512 - queueOffsetAt, true}, {100, false}} {
		r := newFaultRun(t, false)
		r.appendUpTo(0)
		r.appendUpTo(test.position)
		torn := r.appendUpTo(0)
		r.appendUpTo(0)
		want := r.s.Log.End()
		f := check.Must(r.fs.Open(fmt.Sprintf("%s/%020d", r.cfg.CommitLogDir, 0)))
		check.Must(f.WriteAt(make([]byte, 8), torn.Phy+queueOffsetAt))
		if r.losePower(); test.cut {
			want = torn.Phy
			check.Equal(t, "messages", r.s.Queues.Get("T", 0).Max(), torn.QueueOffset)
		}
		check.Equal(t, fmt.Sprint("the end with a record at ", test.position), r.s.Log.End(), want)
	}
}

func TestRecoveryKeepsAQueueThatStartsOver(t *testing.T) {
	r := newFaultRun(t, false)
	r.appendUpTo(0)
	before := r.s.Log.End()
	check.NoError(t, r.s.Propose(nil, state.TopicDelete("T")))
	deletion := r.s.Log.End() - before
	r.appendUpTo(512 - queueOffsetAt - deletion)
	check.NoError(t, r.s.Propose(nil, state.TopicDelete("T")))
	check.Equal(t, "queue offset", r.appendUpTo(0).QueueOffset, 0)
	end := r.s.Log.End()
	r.losePower()
	check.Equal(t, "end", r.s.Log.End(), end)
}
