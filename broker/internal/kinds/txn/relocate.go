package txn

import (
	"cmp"
	"context"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

const (
	// diskShare is the reciprocal of the part of the log's capacity that open transactions may take.
	diskShare = 6
	// maxUnconfirmedBytes bounds the relocated copies that wait for confirmation.
	maxUnconfirmedBytes = 4 << 20
)

// Pinned implements kind.Mover.
func (s *Service) Pinned() int64 { return s.deps.Table.Pinned() }

// PinnedBytes implements kind.Mover. It allows for the end of each segment, where a further
// half message does not fit.
func (s *Service) PinnedBytes() int64 {
	bytes := s.deps.Table.heldByAll().bytes
	open, _ := s.deps.Table.Len()
	segments := min(int64(open), 2*bytes/s.deps.CommitLog.SegmentSize())
	return bytes + segments*(bytes/int64(max(open, 1)))
}

// Vacate implements kind.Mover.
func (s *Service) Vacate(ctx context.Context, term *journal.Term, below int64) (err error) {
	if s.Pinned() >= below {
		return nil
	}
	s.moving.Lock()
	defer s.moving.Unlock()
	log := s.deps.CommitLog
	for _, listed := range s.deps.Table.list() {
		x, ok := s.deps.Table.find(listed.id)
		if !ok || x.discarded || x.at >= below || x.claim != unclaimed || ctx.Err() != nil {
			continue
		}
		_, failure := s.move(term, &x, rocketmq.HalfTopic, nil)
		err = cmp.Or(err, s.forgetIfLost(term, &x, failure))
		s.deps.Journal.AwaitApplied(ctx, log.Appended()-maxUnconfirmedBytes)
	}
	s.deps.Journal.AwaitApplied(ctx, log.Appended())
	return err
}

// measure reads the sizes and owners of the open transactions that came from a checkpoint.
func (s *Service) measure(ctx context.Context) {
	var v message.View
	var buf []byte
	for _, x := range s.deps.Table.list() {
		if x.size > 0 || x.discarded || ctx.Err() != nil {
			continue
		}
		var err error
		if buf, err = s.deps.CommitLog.Record(x.at, buf, &v); err == nil {
			s.deps.Table.setMeasured(x.at, int64(v.Size()), parse(x.at, &v).owner)
		}
	}
}

// read reads the newest copy of a half message through journal.ReadOriginal. It follows a
// relocation that has taken place since x was found.
func (s *Service) read(x *transaction, mayBlock bool, buf []byte, v *message.View) (_ []byte, err error) {
	for {
		buf, err = s.deps.Journal.TryOriginal(x.at, mayBlock, buf, v)
		// The checksum of a sealed record covers its properties too.
		if err == nil && !v.Sealed() && x.key != "" && parse(x.at, v).fingerprint != x.fingerprint {
			err = s.deps.Journal.Altered(x.at)
		}
		if err == nil {
			return buf, nil
		}
		now, ok := s.deps.Table.find(x.id)
		if !ok || now.at == x.at {
			return buf, err
		}
		x.at = now.at
	}
}
