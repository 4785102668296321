package clustersim

import (
	"slices"
	"sort"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
)

// This file holds every allowance that the simulation makes in judging the clients' history.

// excuse returns the exemption under which the faults of the run allow a breach, or "".
func (s *sim) excuse(b workload.Breach) workload.Exemption {
	s.mu.Lock()
	defer s.mu.Unlock()
	is := func(promises ...workload.Promise) bool { return slices.Contains(promises, b.Promise) }
	m, leases := b.Message, is(workload.Hidden, workload.AckHolds, workload.Blocks)
	switch {
	case s.excused(b.Span):
		return workload.CopiesLost
	case is(workload.Delivered):
		return s.excuseMissingLocked(b)
	case is(workload.NotEarly, workload.Hidden) && slices.ContainsFunc(s.clockSteps, b.Span.Overlaps):
		return workload.ClockStep
	case (leases || b.Setting == "offset") && slices.ContainsFunc(b.Grants, s.keptAsideLocked):
		return workload.KeptAside
	case b.Setting != "" && b.Setting != "lock" && len(b.Grants) > 0 && !s.currentLocked(b.Witness):
		return workload.StaleRead
	case m == nil:
	case is(workload.AccountIsTrue) && s.flips[m.Name()] != nil && s.givenUp[s.flips[m.Name()].position] != nil:
		return workload.Reported // The consumer has read it again before it had committed.
	case is(workload.Blocks) && s.retention != nil && s.deletedBy(m.Deliveries[0].Position, b.Witness.End):
		return workload.Expired // A message that is gone blocks nothing. The account must still report it.
	case is(workload.InOrder) && s.retention != nil && b.Consumer != workload.Prompt:
		// The consumer has found only a late copy of a message that retention had deleted.
		first := m.Deliveries[0].Position
		read := func(d workload.Delivery) bool { return d.Consumer == b.Consumer && d.Position == first }
		if s.deletedBy(first, time.Now()) && !slices.ContainsFunc(m.Deliveries, read) {
			return workload.Expired
		}
	}
	return ""
}

// excuseMissingLocked judges a message that a consumer lacks. Only runs on small disks allow that.
func (s *sim) excuseMissingLocked(b workload.Breach) workload.Exemption {
	if s.retention == nil {
		return ""
	}
	m, cold := b.Message, s.retention.cold
	ack, _ := m.Acknowledgement()
	position, queued := ack.Position, !m.Flow.Kind.Held() || len(m.Deliveries) > 0
	offered := ack.End // It becomes the time of the last delivery to the consumer, if there was one.
	for _, d := range m.Deliveries {
		if !d.Retry {
			position = max(position, d.Position)
		}
		if d.Consumer == b.Consumer {
			offered = d.End
		}
	}
	f, audited := s.flips[m.Name()], s.brokerAt(b.Consumer.Audits())
	keeps := func(other *server) bool { return other != audited && other.disk.start() <= position }
	switch {
	case f != nil && f.replica == audited && f.position == position && queued && !cold &&
		!slices.ContainsFunc(s.brokers, keeps): // Retention has deleted the copies that could repair it.
		return workload.Expired
	case audited != nil && queued && !cold && position < audited.disk.start() && s.deletedBy(position, time.Now()):
		return workload.Expired
	case b.Consumer.Broadcasts() && queued && !cold &&
		s.deletedBy(position, s.poppedAgainByLocked(b.Consumer, offered)):
		// Members have no account of misses.
		return workload.Expired
	case f != nil && s.givenUp[f.position] != nil && (f.mayBeLost || b.Consumer == workload.Popping):
		return workload.Reported
	case cold:
		if s.destroyedLocked(position) || f != nil && f.mayBeLost && f.position == position && queued {
			return workload.CopiesLost
		}
	}
	return ""
}

// poppedAgainByLocked returns the time by which a member has popped a message that it was offered.
// It allows for the invisible time, and as much again for the next pop. That time begins anew after
// each of the member's own requests that has had no answer.
func (s *sim) poppedAgainByLocked(member workload.Consumer, offered time.Time) time.Time {
	const needed = 2 * workload.InvisibleTime
	for _, request := range s.unanswered {
		if request.consumer == member && request.Overlaps(workload.Span{Begin: offered, End: offered.Add(needed)}) {
			offered = request.End
		}
	}
	return offered.Add(needed)
}

// deletedBy reports whether some replica had deleted the segment of a record at that time.
func (o *oracle) deletedBy(position int64, t time.Time) bool {
	deleted, ok := o.deleted[position-position%segmentSize]
	return ok && !deleted.After(t)
}

// currentLocked reports whether a replica must have known all that was answered before a request to it.
// That is so after the run has settled, and if it has acknowledged both the last send before the
// request and the next one after it, in one run of its process.
func (s *sim) currentLocked(r workload.Request) bool {
	if !s.settled.IsZero() && !r.Begin.Before(s.settled) {
		return true
	}
	first := sort.Search(len(s.acks), func(i int) bool { return s.acks[i].End.After(r.Begin) }) - 1
	for i := first; i >= 0 && i < len(s.acks) && s.acks[i].StoreHost == r.Addr; i++ {
		if m := s.acks[i]; !m.Begin.Before(r.End) {
			return !slices.ContainsFunc(m.master.terms, workload.Span{Begin: s.acks[first].Begin, End: m.End}.Overlaps)
		}
	}
	return false
}

// keptAsideLocked reports whether a broker was keeping the consumers' progress out of its log during a
// request. Any replica may have forwarded the request to that broker.
func (s *sim) keptAsideLocked(r workload.Request) bool {
	return slices.ContainsFunc(s.brokers, func(b *server) bool { return slices.ContainsFunc(b.asides, r.Overlaps) })
}
