package pop

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/projection/digest"
	"github.com/castor-mq/castor/store/state"
)

// State feeds a lease.Table from the log. It implements projection.State.
type State struct {
	master atomic.Pointer[master] // nil unless the broker is master

	mu     sync.Mutex
	table  *lease.Table
	counts map[groupTopic]*Counts // of this process, while it was master
	op     lease.Op               // scratch
	data   []byte                 // scratch
	// clock is nil during the replay at the start. Afterwards, clockApplied is when the last Clock
	// operation arrived, or zero if none has.
	clock        clock.Clock
	clockApplied time.Time

	// shrunk means that the table is smaller than its checkpoint. Only the store's calls use it.
	shrunk bool
}

// NewState returns an empty state.
func NewState() *State { return &State{table: lease.NewTable(), counts: map[groupTopic]*Counts{}} }

// Projection returns the entry for store.Config.Projections.
func (s *State) Projection() projection.Projection { return projection.InMemory("pop", s) }

// Size returns the memory of the leases and, on a master, of the members, in units of one lease.
func (s *State) Size() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m := s.master.Load(); m != nil {
		return m.sizeLocked()
	}
	return s.table.Size()
}

// Encode implements projection.State.
func (s *State) Encode(dst []byte) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.table.Encode(dst)
}

// Digest implements projection.Digester.
func (s *State) Digest() func() (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	data := s.table.EncodeShared()
	return func() (uint64, error) { return digest.Of(data), nil }
}

// Decode implements projection.State.
func (s *State) Decode(data []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.table.Decode(data); err != nil {
		return err
	}
	s.shrunk = len(s.table.Encode(nil)) < len(data)
	s.clockApplied = time.Time{}
	return nil
}

// resumeTimeLocked returns the lease time at which a new master continues. A broker that saw the
// last Clock operation arrive measures the outage itself, so that no other clock enters into it.
func (s *State) resumeTimeLocked() int64 {
	if s.clockApplied.IsZero() {
		return s.table.ResumeTime(s.clock.NowMs())
	}
	return s.table.ResumeAfter(s.clock.Now().Sub(s.clockApplied).Milliseconds())
}

// Level implements projection.State.
func (*State) Level() format.Level { return format.Level2 }

// Apply implements projection.State. On the master it also wakes waiting requests.
func (s *State) Apply(at int64, v *message.View) (changed bool, err error) {
	if s.shrunk {
		changed = true
		s.shrunk = false
	}
	if string(v.Topic()) == state.Topic {
		applied, err := s.applyChanges(at, v.Body())
		return changed || applied, err
	}
	if isRetryCopy(v) && s.applyCopy(v) {
		changed = true
	}
	if m := s.master.Load(); m != nil && m.polls.Len() > 0 {
		m.arrived(v)
	}
	return changed, nil
}

func (s *State) applyChanges(at int64, record []byte) (changed bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.master.Load()
	err = state.Each(record, func(c state.Change) error {
		switch k := keyOf(&c); c.Kind {
		case state.KindPopOp:
			changed = true
			return s.applyOpLocked(m, k, c.Data)
		case state.KindPopOffset: // A reset may have overtaken it.
			m.movedLocked(k)
		case state.KindOffsetPut:
			if s.table.Seek(k, c.Offset) {
				changed = true
				m.offerLocked(k)
			}
		case state.KindResetPut:
			changed = true
			s.table.Reset(at, k, c.Offset)
			m.offerLocked(k)
		case state.KindTopicDelete, state.KindDeletedBefore:
			changed = true
			s.table.DeleteTopic(at, k.Topic)
			m.forgetMembersLocked(&c)
			maps.DeleteFunc(s.counts, func(g groupTopic, _ *Counts) bool { return g.topic == k.Topic })
		case state.KindUnsubscribe:
			changed = true
			s.table.Unsubscribe(at, k.Group, k.Topic)
		case state.KindGroupDelete:
			changed = true
			s.table.DeleteGroup(at, k.Group)
			maps.DeleteFunc(s.counts, func(g groupTopic, _ *Counts) bool { return g.group == k.Group })
		}
		return nil
	})
	return changed, err
}

func (s *State) applyOpLocked(m *master, k lease.Key, data string) error {
	op := &s.op
	s.data = append(s.data[:0], data...)
	if err := op.Decode(k, s.data); err != nil {
		return err
	}
	if op.Kind == lease.Clock && s.clock != nil {
		s.clockApplied = s.clock.Now()
	}
	if m == nil || op.Kind == lease.Clock {
		s.table.Apply(op)
		return nil
	}
	before := s.table.Progress(k)
	granted := s.table.Apply(op)
	m.planner.Resolve(op.ID, granted)
	if granted {
		s.countLocked(op, before)
	}
	m.movedLocked(k)
	m.leasesRun = true
	ordered := before.Ordered || op.Kind == lease.TakeOrdered || op.Kind == lease.TakeByKey
	if ordered || !granted || m.Config().EnablePopMessageThreshold {
		m.offerLocked(k)
	}
	return nil
}

func (s *State) applyCopy(v *message.View) bool {
	expired, ok := parseOrigin(v)
	if !ok {
		return false
	}
	to := lease.Key{Group: expired.Group, Topic: string(v.Topic()), QueueID: v.QueueID()}
	s.mu.Lock()
	defer s.mu.Unlock()
	if m := s.master.Load(); s.table.Copy(expired, to, v.QueueOffset()) && m != nil {
		counts := s.countsLocked(expired.Key)
		counts.Retries++
		if !isRetry(expired.Key) && m.Clock.NowMs()-expired.PopTime < adminext.MaxLag.Milliseconds() {
			counts.FirstFailures++
		}
		m.movedLocked(to)
		if m.Config().EnablePopMessageThreshold {
			m.offerLocked(expired.Key)
		}
	}
	return true
}

// movedLocked schedules a check of a queue's consumer offset. m may be nil.
func (m *master) movedLocked(k lease.Key) {
	if m == nil {
		return
	}
	if _, known := m.moved[k]; !known {
		m.moved[k.Clone()] = struct{}{}
		m.polls.Active.Send()
	}
}

func keyOf(c *state.Change) lease.Key {
	return lease.Key{Group: c.Group, Topic: c.Topic, QueueID: c.QueueID}
}

// isRetry reports whether a queue belongs to one of its group's POP retry topics.
func isRetry(k lease.Key) bool {
	source, _ := receipt.SplitTopic(k.Group, k.Topic)
	return source != receipt.Original
}
