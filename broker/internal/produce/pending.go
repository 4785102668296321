package produce

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
)

// A pendingSend that has grown beyond these sizes is not reused.
const (
	maxPooledDrafts    = 64
	maxPooledPropBytes = 64 << 10
)

// pendingSend carries one send from drafting to confirmation. It is pooled together with its
// buffers. After the append, the drafts' bodies and properties must no longer be read.
type pendingSend struct {
	service *Service
	done    brokerapi.Completion[brokerapi.SendResult]
	result  brokerapi.SendResult
	kind    stats.Kind
	outcome error // set by complete for Finish

	owner     limits.Owner
	deadline  time.Time
	unless    *atomic.Bool     // as in commitlog.Entry
	reply     bool             // the message answers a request
	queued    bool             // the send counts in Service.queued
	unapplied *limits.Holdings // in which the send counts, or nil
	// deadOf and deadFrom are the group and the original topic of a dead letter.
	deadOf, deadFrom string

	asked     kind.Send // lent to the kinds, so that asking them does not allocate
	drafts    []message.Draft
	entries   []commitlog.Entry
	props     []byte // a separator, followed by the properties that the broker adds
	ids       []byte
	uniqueKey []byte
	handle    []byte // backs result.RecallHandle
}

// allocatePending returns a pendingSend with the buffers of one usual message in the same piece of
// memory. A deep pipeline has more of them than the processor's caches hold.
func (s *Service) allocatePending() any {
	all := new(struct {
		pendingSend
		draft   [1]message.Draft
		entry   [1]commitlog.Entry
		id, key [32]byte
		added   [64]byte
	})
	all.pendingSend = pendingSend{
		service: s, drafts: all.draft[:0], entries: all.entry[:0],
		ids: all.id[:0], uniqueKey: all.key[:0], props: all.added[:0],
	}
	return &all.pendingSend
}

func (s *Service) newPending(owner limits.Owner, queueID int32) *pendingSend {
	p := s.pool.Get().(*pendingSend)
	p.owner = owner
	p.result.QueueID = queueID
	return p
}

// append appends the drafts. On success p belongs to w, which may already have released it.
func (p *pendingSend) append(term *journal.Term, w store.Waiter) error {
	if err := p.prepare(); err != nil {
		return err
	}
	return p.service.deps.Journal.ClientError(term.Append(p.entries, w))
}

// prepare makes a log entry of each draft.
func (p *pendingSend) prepare() error {
	deps := &p.service.deps
	p.entries = slices.Grow(p.entries, len(p.drafts))
	for i := range p.drafts {
		if err := p.drafts[i].Prepare(); err != nil {
			return brokerapi.OversizedMessage(deps.Config())
		}
		if i > 0 { // A batch has one queue.
			p.entries = append(p.entries, commitlog.Entry{
				Draft: &p.drafts[i], Next: p.entries[0].Next, Deadline: p.deadline, Unless: p.unless,
			})
			continue
		}
		entry, err := deps.Journal.Entry(&p.drafts[i])
		if err != nil {
			return err
		}
		entry.Deadline = p.deadline
		entry.Unless = p.unless
		p.entries = append(p.entries, entry)
	}
	return nil
}

// Done implements store.Waiter by completing the call.
func (p *pendingSend) Done(err error) { p.complete(p.drafts, p.entries[0].StoreTimestamp, err) }

// complete decides the outcome and counts the drafts that were appended. It must run in a
// store.Waiter, because CheckAck is valid only until the confirm offset or the role changes.
func (p *pendingSend) complete(appended []message.Draft, storedMs int64, err error) {
	deps := &p.service.deps
	if err == nil {
		err = deps.Durability.CheckAck()
	}
	stored, err := sendOutcome(err)
	if stored && len(appended) > 0 {
		deps.Stats.Stored(appended, p.kind, storedMs)
		if p.deadOf != "" {
			deps.Stats.DeadLettered(p.deadOf, p.deadFrom)
			deps.Stats.FailedFirst(p.deadOf, p.deadFrom) // An orderly consumer has retried by itself.
		}
	}
	p.outcome = err
	deps.Store.Defer(p)
}

// Finish implements store.Task. It answers the call and releases p.
func (p *pendingSend) Finish() {
	p.fillResult()
	p.done.Done(&p.result, p.outcome)
	p.release()
}

// sendOutcome translates a waiter's error for the producer. Clients treat the two timeouts as a
// message that was stored with a weaker guarantee.
func sendOutcome(err error) (stored bool, _ error) {
	switch {
	case err == nil:
		return true, nil
	case errors.Is(err, store.ErrFlushTimeout):
		return true, &code.Error{Code: code.FlushDiskTimeout}
	case errors.Is(err, store.ErrReplicaTimeout):
		return true, &code.Error{Code: code.FlushSlaveTimeout}
	}
	return false, code.New(code.ServiceNotAvailable, "%v; whether the message was stored is unknown", err)
}

// fillResult records where the messages were appended. The result aliases p's buffers.
func (p *pendingSend) fillResult() {
	for i := range p.entries {
		if i > 0 {
			p.ids = append(p.ids, ',')
		}
		p.ids = message.AppendID(p.ids, p.drafts[i].StoreHost, p.entries[i].Phy)
	}
	p.result.MsgID = unsafe.String(unsafe.SliceData(p.ids), len(p.ids))
	p.result.UniqueKey = unsafe.String(unsafe.SliceData(p.uniqueKey), len(p.uniqueKey))
	p.result.QueueOffset = p.entries[0].QueueOffset
}

func (p *pendingSend) release() {
	if p.queued {
		p.service.queued.Add(p.owner, -1)
	}
	if p.unapplied != nil {
		p.unapplied.Add(p.owner, -1)
	}
	p.reply = false
	p.queued = false
	p.unapplied = nil
	p.deadline = time.Time{}
	p.unless = nil
	p.asked.Props = nil
	p.deadOf = ""
	p.deadFrom = ""
	clear(p.drafts)
	clear(p.entries)
	p.drafts = p.drafts[:0]
	p.entries = p.entries[:0]
	p.props = p.props[:0]
	p.ids = p.ids[:0]
	p.uniqueKey = p.uniqueKey[:0]
	p.done = nil
	p.result = brokerapi.SendResult{}
	p.kind = stats.Normal
	p.outcome = nil
	if cap(p.drafts) <= maxPooledDrafts && cap(p.props) <= maxPooledPropBytes {
		p.service.pool.Put(p)
	}
}
