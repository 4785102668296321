package pull

import (
	"math"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
)

const (
	// throttleDelay is how long the reply to a throttled pull is delayed.
	throttleDelay = 3 * time.Second
	// maxDelayedBytes is the total size of delayed replies from which further ones are refused.
	maxDelayedBytes = 32 << 20
)

// errThrottled has the remark of the Java broker.
var errThrottled = code.New(code.SystemBusy, "This consumer group is reading cold data. It has been flow control")

// throttle applies cold-read flow control. A push consumer is refused, because it retries by itself
// after a pause. Any other consumer would pass the error to the application, so it gets a single
// message after a delay.
func (s *Service) throttle(r *read, mayBlock bool) (err error) {
	r.throttled, err = s.ColdReads.Throttled(r.key.Group, r.queue, r.offset, mayBlock)
	if !r.throttled {
		return err
	}
	settings := s.Sessions.Group(r.key.Group).Settings()
	isPushConsumer := settings != nil && settings.ConsumeType == body.ConsumePassively
	if isPushConsumer || s.delayedBytes.Load() >= maxDelayedBytes {
		s.ColdReads.RecordThrottled()
		return errThrottled
	}
	r.maxMessages = 1
	return nil
}

// delayedPull is a throttled pull. It is read before its delay, because a slow read on the
// goroutine of package delivery would hold up all other polls.
type delayedPull struct {
	heldPull
	result  brokerapi.PullResult
	records copiedRecords
	count   int
}

type copiedRecords []byte

func (c copiedRecords) Len() int                   { return len(c) }
func (c copiedRecords) AppendTo(dst []byte) []byte { return append(dst, c...) }

// delay parks the result in buf for throttleDelay.
func (s *Service) delay(h heldPull, buf *scratch) (brokerapi.Poll, error) {
	s.ColdReads.RecordThrottled()
	d := &delayedPull{heldPull: h, result: buf.result, records: buf.plan.AppendTo(nil), count: buf.plan.Count}
	if d.result.Records != nil {
		d.result.Records = d.records
	}
	d.poll = delivery.Pull{
		Request: d, Owner: h.owner, Key: h.queue, Session: h.call.Session, Deadline: s.Clock.Now().Add(throttleDelay),
	}
	d.result.Held = true
	if len(d.records) != buf.plan.Len() || !s.Polls.Park(&d.poll) {
		return nil, errThrottled
	}
	s.delayedBytes.Add(int64(len(d.records)))
	return d, nil
}

// Wants implements delivery.PullRequest. No arrival ends the delay.
func (*delayedPull) Wants() (int64, *store.Filter) { return math.MaxInt64, nil }

// Resume implements delivery.Request.
func (d *delayedPull) Resume(bool) bool {
	s := d.service
	s.delayedBytes.Add(-int64(len(d.records)))
	_, reset := s.Tables.Reset(d.key.Group, d.key.Topic, d.key.QueueID)
	if reset || d.abandoned() || !d.isStillAdmitted() {
		d.completeEmpty(code.PullRetryImmediately, "the consumer group has changed during the pull")
		return true
	}
	s.Stats.Pulled(d.key.Group, d.key.Topic, d.count, len(d.records))
	s.recordPull(&d.read, &d.result)
	d.done.Done(&d.result, nil)
	return true
}

// Abort implements delivery.Request.
func (d *delayedPull) Abort() {
	d.service.delayedBytes.Add(-int64(len(d.records)))
	d.heldPull.Abort()
}
