package meta

import (
	"math"
	"strings"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/remoting/body"
)

// Clients also add to the topics and groups that exist: queues, offsets, subscriptions, locks and more.
// These must be served, also by a broker whose store is above its limit. So a light owner may add some
// beyond its share, until the total reaches a last bound.

const (
	// RowBytes estimates the memory of a consumer offset with its counters, or of another row about a
	// group and a topic.
	RowBytes = 768
	// queueBytes estimates the memory of a queue.
	queueBytes = 512
	// The first usualQueues of a topic need no admission while the broker is below half of its limit.
	usualQueues = 16
	// An owner is light while it has added less than the limit divided by lightDivisor, or minLight entries.
	lightDivisor, minLight = 16, 16
)

// additions counts what AdmitGrowth has granted.
type additions struct {
	// byOwner has the bytes since the broker was last below half of its limit. It does not learn of
	// deletions, and so decides only whom to refuse at the limit.
	byOwner map[limits.Owner]int64
	// measured is the usage at the last Measure. recent has the bytes since, which the tables may not show yet.
	measured, recent int64
	// readers has the groups and topics whose first offset has been admitted since then.
	readers map[[2]string]bool
	// mayAddQueues means that more than a row has been admitted since then.
	mayAddQueues bool
	// inherited is the lowest usage that this process has seen, or 0 before the first.
	inherited int64
}

// SubscriptionBytes estimates the memory of a subscription to a topic, which may be nil.
func SubscriptionBytes(t *body.TopicConfig) int64 {
	if t == nil {
		return 0
	}
	return subscriptionBytes + positionBytes*int64(max(t.ReadQueueNums, t.WriteQueueNums))
}

// Measure tells the ledger the usage. It must be called about once a second.
func (c *Catalog) Measure() {
	c.created.mu.Lock()
	added := &c.created.added
	if added.mayAddQueues || added.inherited == 0 {
		c.created.credit.Store(math.MaxInt32) // The queues are counted anew.
	}
	added.mayAddQueues = false
	added.readers = nil
	counted := added.recent
	c.created.mu.Unlock()
	total := c.usage()
	c.created.mu.Lock()
	defer c.created.mu.Unlock()
	added.measured = total
	added.recent -= counted
	if added.inherited == 0 || total < added.inherited {
		added.inherited = max(total, 1)
	}
	c.created.halfFull.Store(total >= c.limit()/2)
	if !c.created.halfFull.Load() {
		added.byOwner = nil
	}
}

// AdmitGrowth counts the bytes that a client is about to add to a topic or a group, or refuses them.
func (c *Catalog) AdmitGrowth(o limits.Owner, bytes int64) error {
	if bytes == 0 {
		return nil
	}
	total := c.usage()
	c.created.mu.Lock()
	defer c.created.mu.Unlock()
	added := &c.created.added
	limit := c.limit()
	allowance := max(limit/lightDivisor, minLight)
	isLight := (added.byOwner[o]+bytes)/entryBytes < allowance
	inherited := added.inherited
	if inherited == 0 {
		inherited = total
	}
	lastBound := max(int64(limits.Ceiling(int(limit))), inherited) + 2*allowance
	total = max(total, added.measured+added.recent/entryBytes)
	if !isLight || total >= lastBound {
		if err := c.checkShareLocked(o, total, 1+bytes/entryBytes); err != nil {
			return err
		}
	}
	if added.byOwner == nil {
		added.byOwner = map[limits.Owner]int64{}
	}
	o.User = strings.Clone(o.User)
	added.byOwner[o] += bytes
	added.recent += bytes
	added.mayAddQueues = added.mayAddQueues || bytes > RowBytes
	return nil
}

// AdmitOffset is AdmitGrowth for a new offset. The first one in a topic makes its group a reader of all queues.
func (c *Catalog) AdmitOffset(o limits.Owner, group, topic string) error {
	_, subscribes := c.deps.Tables.Subscription(group, topic)
	if subscribes || c.IsImplied(topic) || c.deps.Tables.HasOffsets(group, topic) {
		return c.AdmitGrowth(o, RowBytes)
	}
	added := &c.created.added
	reader := [2]string{strings.Clone(group), strings.Clone(topic)}
	c.created.mu.Lock()
	isCharged := added.readers[reader]
	c.created.mu.Unlock()
	if isCharged {
		return c.AdmitGrowth(o, RowBytes)
	}
	if err := c.AdmitGrowth(o, RowBytes+SubscriptionBytes(c.Topic(topic))); err != nil {
		return err
	}
	c.created.mu.Lock()
	defer c.created.mu.Unlock()
	if added.readers == nil {
		added.readers = map[[2]string]bool{}
	}
	added.readers[reader] = true
	return nil
}

// AdmitQueue is AdmitGrowth for a queue that a request names. It also creates the queue, so that a message
// which reaches it only later is the last to be charged. The first queue is part of its topic.
func (c *Catalog) AdmitQueue(o limits.Owner, topic string, id int32) error {
	if id < usualQueues && !c.created.halfFull.Load() {
		return nil // Most sends pass here, and take no lock.
	}
	added := int64(id) + 1 - int64(c.deps.Queues.Topic(topic).Places())
	if id == 0 || added <= 0 {
		return nil
	}
	err := c.AdmitGrowth(o, added*queueBytes)
	if err == nil {
		c.deps.Queues.GetOrCreate(topic, id)
	}
	return err
}
