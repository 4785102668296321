package clustersim

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
)

// startRepairWait is how long a start waits for a master to repair its log.
const startRepairWait = 15 * time.Second

// flip is a bit that has changed in the body of a record on one replica.
type flip struct {
	replica  *server
	position int64
	// mayBeLost is set once the SyncStateSet has had no other member, which could repair the record.
	mayBeLost bool
	// awaitsMaster is set once the flip has stopped a start while the group had no master.
	awaitsMaster bool
}

func (s *sim) flipFault() {
	b := pick(s.rng, s.master(), s.master(), s.anyBroker())
	s.flipOne(b, pick(s.rng, timed, timed, timed, half, delayed, popped))
}

// flipOne damages the record of a message that a service has yet to copy, if possible of that kind.
func (s *sim) flipOne(b *server, wanted kind) {
	s.mu.Lock()
	defer s.mu.Unlock()
	pending := filter(s.acks, func(m *sent) bool { return s.flips[m.body] == nil && s.waitingLocked(m) })
	if ofKind := filter(pending, func(m *sent) bool { return m.kind == wanted }); len(ofKind) > 0 {
		pending = ofKind
	}
	if len(pending) == 0 {
		return
	}
	m := *pick(s.rng, pending[0], pick(s.rng, pending...))
	// A record that is not on every disk yet is no replica's to repair.
	if m.position = b.disk.lastRecordOf(m.body); m.position < 0 ||
		slices.ContainsFunc(s.brokers, func(v *server) bool { return !v.disk.stores(&m) }) {
		return
	}
	s.eventLocked("flip a bit of %s at offset %d on %s", m.body, m.position, b)
	b.disk.flip(&m, s.rng.IntN(8*m.padding))
	s.flips[m.body] = &flip{replica: b, position: m.position}
	s.judgeFlipsLocked()
}

// waitingLocked reports whether a service holds an acknowledged message for a later copy.
func (s *sim) waitingLocked(m *sent) bool {
	switch _, decided := s.commits[m.body]; {
	case m.topic == deletedTopic:
		return false
	case m.kind == half:
		return !decided
	case m.kind == popped:
		_, delivered := s.popReturns[m.body]
		return delivered && !s.popDone[m.body]
	}
	return time.Since(m.begin) < m.delay
}

// stoppingFlipLocked returns the flip at which a start has ended, or nil. The manual allows that for
// the part of the log that a start replays, unless a master helps in time.
func (s *sim) stoppingFlipLocked(b *server, err error) *flip {
	offset := int64(-1)
	if damage, ok := errors.AsType[*commitlog.DamageError](err); ok {
		offset = damage.Offset
	} else if damage, ok := errors.AsType[*commitlog.RecordError](err); ok {
		offset = damage.Offset
	}
	for _, f := range s.flips {
		if f.replica == b && f.position == offset {
			return f
		}
	}
	return nil
}

// helpStartLocked does what the manual asks of an operator when a flip has stopped a start.
func (s *sim) helpStartLocked(f *flip) {
	s.disturb(restartDelay + startRepairWait)
	switch b, master := f.replica, s.view.master; {
	case s.replicas == 1:
		s.eventLocked("oracle: the file must be restored, so no promise holds")
		s.void = true
	case master != nil && !slices.Contains(s.view.set, b) && master.disk.start() > f.position:
		s.eventLocked("%s has deleted the record, so the operator empties the store of %s", master, b)
		b.disk, s.lastDamage = newDisk(b.disk.root, b.disk.size), time.Now()
	case master == nil:
		// Such replicas are down, and the election may have to wait if there are several.
		f.awaitsMaster = true
		if others := s.startableLocked(); len(others) < s.replicas-1 {
			s.mayWait, s.void = true, s.void || len(others) == 0
		}
	}
}

// flippedLocked reports whether a replica has had a flip in a segment that it still holds.
func (s *sim) flippedLocked(b *server) bool {
	for _, f := range s.flips {
		if f.replica == b && f.position >= b.disk.start() {
			return true
		}
	}
	return false
}

// startableLocked returns the replicas whose start needs no repair from a master.
func (s *sim) startableLocked() []*server {
	replicas := s.brokers
	for _, f := range s.flips {
		if f.awaitsMaster {
			replicas = without(replicas, f.replica)
		}
	}
	return replicas
}

func (s *sim) judgeFlipsLocked() {
	for _, f := range s.flips {
		others := filter(without(s.view.set, f.replica), (*server).running)
		f.mayBeLost = f.mayBeLost || len(others) == 0
	}
}

func (s *sim) mayBeLostLocked(m *sent) bool {
	f := s.flips[m.body]
	return f != nil && f.mayBeLost || m.topic == deletedTopic || m.overtaken
}

// receivedLocked returns the name of a message that a consumer has received. Reads do not verify
// checksums, so a damaged body may arrive, but only with the checksum that lets a client see that.
func (s *sim) receivedLocked(r message.View) string {
	name, padding, _ := bytes.Cut(r.Body(), []byte{separator})
	intact, f := bytes.Count(padding, []byte{filler}) == len(padding), s.flips[string(name)]
	if !intact || f != nil {
		evident := f != nil && errors.Is(r.Verify(r.PhyOffset()), message.ErrCRC)
		s.expectLocked(damageIsNotCopied, intact || evident, "%s is served from offset %d with a damaged body",
			name, r.PhyOffset())
	}
	return string(name)
}

// lastRecordOf returns the offset of the newest record of a message, or -1.
func (d *disk) lastRecordOf(name string) int64 {
	for _, base := range slices.Backward(d.segments()) {
		data, _ := d.mem.ReadFile(d.segment(base)) // Retention may just have deleted it.
		found := int64(-1)
		var record message.View
		for at := 0; record.Parse(data[at:]) == nil; at += record.Size() {
			if nameOf(record) == name {
				found = base + int64(at)
			}
		}
		if found >= 0 {
			return found
		}
	}
	return -1
}

// flip inverts one bit in the padding of the record at m.position, as a failing medium would.
func (d *disk) flip(m *sent, bit int) {
	path := d.segment(m.position)
	data, err := d.mem.ReadFile(path)
	if err != nil { // Retention has just deleted it.
		return
	}
	start := m.position % segmentSize
	at := start + int64(bytes.Index(data[start:], append([]byte(m.body), separator))+len(m.body)+1+bit/8)
	if f, err := d.mem.Open(path); err == nil {
		_, err = f.WriteAt([]byte{data[at] ^ 1<<(bit%8)}, at)
		must(errors.Join(err, f.SyncData(), f.Close()))
	}
}
