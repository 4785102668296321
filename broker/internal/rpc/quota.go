package rpc

import (
	"math/rand/v2"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/access"
	"github.com/castor-mq/castor/broker/internal/metadata/quota"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/cluster/paging"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// Clients wait three seconds for a send, and make their three attempts within that time.
const (
	// maxAckDelay is the debt up to which a send is stored, and only its acknowledgement is delayed.
	maxAckDelay = time.Second
	// refusalDelay precedes the refusal of a send, because remoting clients retry without a pause.
	refusalDelay = 400 * time.Millisecond
	// refusalJitter is added at random. A flood would otherwise return in waves, which delay others.
	refusalJitter = 400 * time.Millisecond
)

const (
	// maxPullDelay is how long a pull waits for a quota before it is refused.
	maxPullDelay = 2 * time.Second
	// readJitter spreads the reads that wait for one quota, so that each gets a turn.
	readJitter = 20 * time.Millisecond
	// liftCheck is the time after which a postponed request looks whether its rate has been raised.
	liftCheck = 2 * time.Second
	// throttledOverhead is the memory of a throttled request besides its frame.
	throttledOverhead = 1 << 10
)

// sendCharge is what a send has been charged.
type sendCharge struct {
	meter           quota.Meter
	messages, bytes int
}

func (c *sendCharge) refund() { c.meter.Charge(-c.messages, -c.bytes) }

// chargeSend applies the rates to a send. It returns the delay of the acknowledgement. If it reports
// that the send is deferred, the handler must return err at once.
func (x *SendHandlers) chargeSend(
	r *remoting.Request, c *sendCharge, batch bool,
) (ackDelay time.Duration, deferred bool, err error) {
	c.messages = 1
	if batch {
		c.messages, _ = message.Batch(r.Body).Count() // The producer refuses a malformed batch.
	}
	isOnWorker := r.In(x.Lanes.Admin) || r.In(x.Lanes.Change)
	isRepeatedOneway := r.IsOneway() && isOnWorker
	if r.In(x.Lanes.Deferred) || isRepeatedOneway { // It has been charged, and has waited.
		return 0, false, nil
	}
	switch debt := c.meter.Charge(c.messages, c.bytes); {
	case debt.Wait == 0:
		return 0, false, nil
	case isOnewayForClient(r): // Its producer would not learn of a refusal.
		r.Acknowledge() // A replica that has forwarded it cannot wait for so long.
		debt.CountDelay()
		ok, redo := x.postpone(r, debt, debt.Wait, nil)
		if !ok {
			c.refund()
		}
		return 0, true, redo
	case debt.Wait <= maxAckDelay:
		debt.CountDelay()
		return debt.Wait, false, nil
	default:
		c.refund()
		return 0, true, x.refuseLater(r, debt.Refuse(r.Version))
	}
}

// refuseLater answers a send with a refusal after refusalDelay.
func (x *SendHandlers) refuseLater(r *remoting.Request, refusal error) error {
	owner := x.ownerOf(r)
	if !x.Throttled.Take(owner, throttledOverhead) {
		return x.refuse(r, refusal)
	}
	ticket := r.Hold()
	ticket.Settle()
	fields := x.sendContext()
	x.delayed.add(refusalDelay+rand.N(refusalJitter), r.Conn, func() {
		x.Throttled.Release(owner, throttledOverhead)
		rc, remark := remoting.Verdict(refusal)
		ticket.Put(rc, remark, &fields, nil)
	})
	return nil
}

// postpone returns the error with which a handler has its request repeated after a delay, or soon
// after the debt is lifted. It reports false if that error is a refusal, because too many requests wait.
// The request is not repeated if departed, which may be nil, reports true after the delay.
func (a *Adapter) postpone(
	r *remoting.Request, debt quota.Debt, delay time.Duration, departed func() bool,
) (ok bool, _ error) {
	owner := a.ownerOf(r)
	size := r.Size() + throttledOverhead
	if !a.Throttled.Take(owner, size) {
		return false, code.New(code.SystemBusy,
			"too many requests are delayed by quotas: %s has its share of the limit %s", owner, limits.Throttled)
	}
	due := time.Now().Add(delay)
	return true, a.Lanes.Deferred.RedoAfter(min(delay, liftCheck), func(r *remoting.Request) time.Duration {
		if left := time.Until(due); left > 0 && !debt.Lifted() {
			return min(left, liftCheck)
		}
		a.Throttled.Release(owner, size)
		if departed != nil && departed() {
			r.Reply(code.SystemBusy, "the consumer has left its group", nil, nil)
		}
		return 0
	})
}

// postponeRead has a pull or a pop repeated when a debt is paid, or when its timeout ends. Like a
// held poll, it must take neither messages nor a pending reset for a consumer that has left meanwhile.
func (a *Adapter) postponeRead(r *remoting.Request, group string, debt quota.Debt, maxWait time.Duration) error {
	if !r.In(a.Lanes.Deferred) {
		debt.CountDelay()
	}
	_, redo := a.postpone(r, debt, min(debt.Wait+rand.N(readJitter), maxWait, maxPullDelay), a.departure(r, group))
	return redo
}

// QuotaHandlers serves the administration of quotas.
type QuotaHandlers struct {
	Access *access.Service
	// Report describes the quotas whose subjects contain a text.
	Report func(filter string) []adminext.QuotaUse
}

// Update serves UPDATE_QUOTAS.
func (x *QuotaHandlers) Update(r *remoting.Request, list *[]adminext.Quota) error {
	return replyEmpty(r, x.Access.UpdateQuotas(*list))
}

// List serves LIST_QUOTAS.
func (x *QuotaHandlers) List(r *remoting.Request) error {
	return paging.ReplyList(r, x.Report(string(r.Body)), func(u adminext.QuotaUse) string { return u.Subject })
}
