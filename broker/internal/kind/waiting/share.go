package waiting

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/queue"
)

// These are the reciprocals of parts of the log's capacity. Several owners can take a quarter more.
// Together with the shares of timers and transactions that makes three quarters, above which
// nothing would be copied any more.
const (
	// sendShare is the part for all waiting messages beyond which producers are refused.
	sendShare = 12
	// retryShare is that part for the retries of consumers. It is larger, so that producers cannot
	// hold up consumers.
	retryShare = 10
	// leaseShare is what the copies of leased messages may take of retryShare. No request can be
	// refused to keep within it, so the messages beyond it are not copied.
	leaseShare = 24
)

const (
	// copyOverhead is about what a copy adds to the size of a record.
	copyOverhead = 160
	// maxAddedBytes exceeds the header and the properties of a record together with its
	// copyOverhead.
	maxAddedBytes = 2 << 10
	// The waiting messages are measured at the first interval, and at most at the second.
	measureInterval, measurePause = time.Second, 10 * time.Millisecond
	// maxChunkBytes bounds the error of a meter.
	maxChunkBytes = 256 << 10
)

// usage is the space that the waiting messages take, as far as a master has measured it.
type usage struct {
	// queued is the size at delay levels and in outboxes, with what was admitted since it was
	// measured.
	queued atomic.Int64
	// leased is the size of the copies of leased messages.
	leased atomic.Int64
	// stale asks for a measurement.
	stale  lifecycle.Signal
	owners owners
}

// Admit returns the reason why a message with this many bytes of body and properties may not wait,
// if there is one. delay is that of its level, or 0. It does not block.
func (s *Service) Admit(owner limits.Owner, bytes int, delay time.Duration, retry bool) error {
	size, err := s.SizeOfCopy(bytes)
	if err != nil {
		return err
	}
	share := int64(sendShare)
	part := "twelfth"
	if retry {
		share = retryShare
		part = "tenth"
	}
	total := s.PinnedBytes() + size
	if !s.Pins.Fits(2 * total * share) { // The estimate still counts the messages that were delivered.
		s.use.stale.Send()
	}
	if !s.Pins.Fits(s.use.owners.pressure(owner, total) * share) {
		s.Refusals.Add(limits.Delayed, owner)
		return code.New(code.ServiceNotAvailable, "%smessages that wait at delay levels, for retries or in outboxes "+
			"take a %s of the disk of a replica", rocketmq.QuotaMarker, part)
	}
	s.use.queued.Add(size)
	s.use.owners.add(owner, size, s.elapsed(), delay)
	return nil
}

// SizeOfCopy estimates the copy of a message with this many bytes of body and properties, or refuses it.
func (s *Service) SizeOfCopy(bytes int) (int64, error) {
	if limit := s.CommitLog.SegmentSize() - maxAddedBytes; int64(bytes) > limit {
		return 0, code.New(code.MessageIllegal, "the message has %d bytes, and mappedFileSizeCommitLog allows "+
			"%d for one that waits for its delivery", bytes, limit)
	}
	return int64(bytes) + 2*copyOverhead, nil // The header of its record is about as large as that of a copy.
}

func (s *Service) elapsed() time.Duration { return s.Clock.Now().Sub(s.created) }

// PinnedBytes implements kind.Mover.
func (s *Service) PinnedBytes() int64 { return s.use.queued.Load() + s.use.leased.Load() }

// RunMaster implements journal.MasterService. It keeps the usage current.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	defer s.use.queued.Store(0)
	defer s.use.leased.Store(0)
	var meters map[queueKey]*Meter
	step := func(ctx context.Context) (_ time.Duration, err error) {
		meters, err = s.measure(ctx, meters)
		clock.Pause(ctx, measurePause)
		return measureInterval, err
	}
	return t.Run(ctx, journal.Job{
		Step: step, Wake: s.use.stale, Log: s.Log.Warn,
		Failure: "the size of the delayed messages cannot be measured, so their limit on the disk is inexact; retrying",
	})
}

// measure updates the usage, and returns the meters of the queues that have waiting messages.
func (s *Service) measure(ctx context.Context, old map[queueKey]*Meter) (meters map[queueKey]*Meter, err error) {
	before := s.use.queued.Load()
	if before > 0 { // The admitted messages must be in their queues.
		s.Journal.AwaitApplied(ctx, s.CommitLog.Appended())
	}
	s.use.owners.expire(s.elapsed())
	list := s.waiting()
	meters = map[queueKey]*Meter{}
	var queued int64
	for _, w := range list {
		if w.Leased || w.Unread {
			continue
		}
		m := cmp.Or(old[w.key()], new(Meter))
		meters[w.key()] = m
		bytes, failure := s.Measure(ctx, w, m)
		err = cmp.Or(err, failure)
		queued += bytes
	}
	s.use.queued.Add(queued - before)
	s.use.leased.Store(s.leasedCopies(list, 0))
	return meters, err
}

// leasedCopies returns the size of the copies of leased messages at or after a log offset.
func (s *Service) leasedCopies(list []Queue, from int64) (bytes int64) {
	for _, w := range list {
		s.Table.each(w, func(c run, r Range) {
			if w.Leased && c.begin >= from {
				bytes += c.bytes(r)
			}
		})
	}
	return bytes
}

// Meter adds up the sizes in a range of a queue that mostly moves forward. It reads each unit once,
// and keeps one sum for a chunk of them. A chunk counts until all its messages have left the range.
type Meter struct {
	from   int64 // The start of the last range.
	next   int64 // The first offset that has not been read.
	chunks []chunk
	// Invariant: bytes is the sum of the chunks' bytes.
	bytes int64
}

type chunk struct{ to, bytes int64 }

func (m *Meter) update(ctx context.Context, q *queue.Queue, r Range, chunkBytes int64) error {
	if m.next > r.To || m.from > r.From { // The topic was created again, or a consumer was reset.
		*m = Meter{}
	}
	m.from = r.From
	for len(m.chunks) > 0 && m.chunks[0].to <= r.From {
		m.bytes -= m.chunks[0].bytes
		m.chunks = m.chunks[1:]
	}
	m.next = max(m.next, r.From, q.Min())
	var units [512]queue.Unit
	for m.next < r.To && ctx.Err() == nil {
		n, err := q.Read(m.next, units[:min(int64(len(units)), r.To-m.next)])
		if errors.Is(err, queue.ErrRange) { // The next update begins at the new start of the queue.
			return nil
		} else if err != nil {
			return err
		}
		for _, u := range units[:n] {
			m.next++
			if !u.Filler() {
				m.add(int64(u.Size)+copyOverhead, chunkBytes)
			}
		}
	}
	return nil
}

// add counts the message before m.next.
func (m *Meter) add(bytes, chunkBytes int64) {
	if len(m.chunks) == 0 || m.chunks[len(m.chunks)-1].bytes >= chunkBytes {
		m.chunks = append(m.chunks, chunk{})
	}
	last := &m.chunks[len(m.chunks)-1]
	last.to = m.next
	last.bytes += bytes
	m.bytes += bytes
}
