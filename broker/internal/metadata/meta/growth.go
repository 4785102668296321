package meta

import (
	"math"
	"strings"

	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/base/limits"
)

// Clients also add to the topics and groups that exist: queues, offsets, subscriptions, locks and more.
// These must be served, also by a broker whose store is above its limit. So a light owner may add some
// beyond its share. That overdraft has a bound of its own, which nothing else can use up.

const (
	// rowBytes estimates the memory of a consumer offset with its counters, or of another row about a
	// group and a topic.
	rowBytes = 768
	// queueBytes estimates the memory of a queue.
	queueBytes = 512
	// The first usualQueues of a topic need no admission while the broker is below half of its limit.
	usualQueues = 16
	// An owner is light while it has added less than the limit divided by lightDivisor, or minLight entries.
	lightDivisor, minLight = 16, 16
	// minChecks is how many grants an idle broker checks in a second.
	minChecks = 4096
)

// Part is a kind of thing that clients add to a topic or a group.
type Part byte

// These are the parts.
const (
	QueuePart Part = iota
	MappingPart
	OffsetPart
	LockPart
	ModePart
	BanPart
	FilterPart  // It is the SQL92 expression that tools show.
	HistoryPart // It is the note of the filters that a group has used.
	subscriptionPart
	widthPart // Its QueueID is the last one of the widened topic.
)

// Addition names one such thing. The fields that do not apply to its part are zero.
type Addition struct {
	Group, Topic string
	QueueID      int32
	Part         Part
}

// grant is the admission of an addition.
type grant struct {
	owner        limits.Owner
	bytes, round int64
	overdraft    int64 // So many of the bytes were beyond the share of the owner.
	deletedAt    int64 // It is Tables.DeletedBefore of the topic, which tells it from a later one of its name.
}

// additions counts what AdmitGrowth has granted.
type additions struct {
	// grants has those since the broker was last below half of its limit, until Measure finds them gone.
	// They decide only whom to refuse at the limit.
	grants  map[Addition]grant
	byOwner map[limits.Owner]int64 // Invariant: it has the sum of the bytes of each owner in grants.
	round   int64                  // It counts the calls of Measure.
	// measured is the usage at the last Measure. recent has the bytes since, which the tables may not show yet.
	measured, recent int64
	// mayAddQueues means that more than a row has been admitted since then.
	mayAddQueues bool
	// overdraft is the sum of those of the grants since the broker was last below its limit.
	overdraft int64
}

func (s *additions) forget(a Addition) {
	if g, ok := s.grants[a]; ok {
		delete(s.grants, a)
		s.overdraft = max(0, s.overdraft-g.overdraft)
		s.byOwner[g.owner] -= g.bytes
		if s.byOwner[g.owner] == 0 {
			delete(s.byOwner, g.owner)
		}
	}
}

// has reports whether an addition exists.
func (c *Catalog) has(a Addition) (ok bool) {
	switch tables := c.deps.Tables; a.Part {
	case QueuePart, MappingPart:
		ok = c.Topic(a.Topic) != nil
	case widthPart:
		ok = int64(a.QueueID) < c.Width(a.Topic)
	case OffsetPart:
		_, ok = tables.Offset(a.Group, a.Topic, a.QueueID)
	case LockPart:
		_, ok = tables.Lock(a.Group, a.Topic, a.QueueID)
	case ModePart:
		_, ok = tables.RequestMode(a.Topic, a.Group)
	case BanPart:
		ok = tables.Forbidden(a.Group, a.Topic) != 0
	case FilterPart:
		_, ok = tables.Filter(a.Topic, a.Group)
	case HistoryPart:
		ok = note.Filters.Has(tables, note.Key{Group: a.Group, Topic: a.Topic})
	case subscriptionPart:
		_, ok = tables.Subscription(a.Group, a.Topic)
		ok = ok || tables.HasOffsets(a.Group, a.Topic)
	}
	return ok
}

// Measure tells the ledger the usage. It must be called about once a second.
func (c *Catalog) Measure() {
	c.created.mu.Lock()
	added := &c.created.added
	if added.mayAddQueues || added.round == 0 {
		c.created.credit.Store(math.MaxInt32) // The queues are counted anew.
	}
	added.mayAddQueues = false
	counted := added.recent
	c.created.mu.Unlock()
	total := c.usage()
	c.created.mu.Lock()
	defer c.created.mu.Unlock()
	added.measured = total
	added.recent -= counted
	if total < c.limit() {
		added.overdraft = 0
	}
	c.created.halfFull.Store(total >= c.limit()/2)
	if !c.created.halfFull.Load() {
		added.grants = nil
		added.byOwner = nil
	}
	// A round checks some random grants, and more than it has added. The newest may not be stored yet.
	checks := minChecks + 2*counted/queueBytes
	for a, g := range added.grants {
		deletedAt, _ := c.deps.Tables.DeletedBefore(a.Topic)
		isGone := deletedAt != g.deletedAt || !c.has(a)
		if isGone && g.round < added.round {
			added.forget(a)
		}
		checks--
		if checks == 0 {
			break
		}
	}
	added.round++
}

// AdmitGrowth counts the bytes that a client is about to add to a topic or a group, or refuses them.
// A thing that is admitted again counts once, with its largest size.
func (c *Catalog) AdmitGrowth(o limits.Owner, a Addition, bytes int64) error {
	if bytes == 0 {
		return nil
	}
	total := c.usage()
	c.created.mu.Lock()
	defer c.created.mu.Unlock()
	added := &c.created.added
	old := added.grants[a]
	if old.round == added.round && old.bytes >= bytes {
		return nil
	}
	next := grant{owner: o, bytes: max(bytes, old.bytes), round: added.round}
	next.deletedAt, _ = c.deps.Tables.DeletedBefore(a.Topic)
	if !c.fitsLocked(o, max(total, added.measured+added.recent/entryBytes), 1+bytes/entryBytes) {
		allowance := max(c.limit()/lightDivisor, minLight) * entryBytes
		if added.byOwner[o]+bytes >= allowance || added.overdraft+bytes > 2*allowance {
			return c.refuse(o)
		}
		next.overdraft = next.bytes
	}
	if added.byOwner == nil {
		added.grants = map[Addition]grant{}
		added.byOwner = map[limits.Owner]int64{}
	}
	added.forget(a)
	next.owner.User = strings.Clone(o.User)
	a.Group = strings.Clone(a.Group)
	a.Topic = strings.Clone(a.Topic)
	added.grants[a] = next
	added.byOwner[next.owner] += next.bytes
	added.overdraft += next.overdraft
	added.recent += bytes
	added.mayAddQueues = added.mayAddQueues || bytes > rowBytes
	return nil
}

// AdmitRow is AdmitGrowth for an offset, a lock, a request mode or a ban. One that exists needs no admission.
func (c *Catalog) AdmitRow(o limits.Owner, a Addition) error {
	if c.has(a) {
		return nil
	}
	return c.AdmitGrowth(o, a, rowBytes+limits.ExcessOfRow(len(a.Group)+len(a.Topic)))
}

// AdmitText is AdmitGrowth for a row that holds a client's text, whose length changes. A text of
// ordinary length needs no admission, and neither does one that is no longer than the former.
func (c *Catalog) AdmitText(o limits.Owner, a Addition, formerBytes, textBytes int) error {
	if textBytes <= formerBytes {
		return nil
	}
	return c.AdmitGrowth(o, a, limits.ExcessOfRow(len(a.Group)+len(a.Topic)+textBytes))
}

// AdmitOffset is AdmitRow for an offset. The first one in a topic makes its group a reader of all queues.
func (c *Catalog) AdmitOffset(o limits.Owner, group, topic string, queueID int32) error {
	if !c.IsImplied(topic) && !c.has(Addition{Part: subscriptionPart, Group: group, Topic: topic}) {
		if err := c.AdmitSubscription(o, group, topic); err != nil {
			return err
		}
	}
	return c.AdmitRow(o, Addition{Part: OffsetPart, Group: group, Topic: topic, QueueID: queueID})
}

// AdmitSubscription is AdmitGrowth for a new subscription.
func (c *Catalog) AdmitSubscription(o limits.Owner, group, topic string) error {
	bytes := int64(subscriptionBytes)
	if !c.deps.Tables.HasOffsets(group, topic) {
		bytes += positionBytes * c.Width(topic)
	}
	return c.AdmitGrowth(o, Addition{Part: subscriptionPart, Group: group, Topic: topic}, bytes)
}

// AdmitRetryTopic is AdmitGrowth for a topic that the broker is about to create for the retries of pops.
func (c *Catalog) AdmitRetryTopic(o limits.Owner, topic string) error {
	err := c.AdmitGrowth(o, Addition{Part: QueuePart, Topic: topic}, entryBytes)
	if err == nil {
		c.charge(o, Entry{Name: topic})
	}
	return err
}

// AdmitWidth is AdmitGrowth for a topic that is to have so many queues, each of which its readers will read.
func (c *Catalog) AdmitWidth(o limits.Owner, topic string, queues int32) error {
	added := int64(queues) - c.Width(topic)
	if added <= 0 {
		return nil
	}
	readers := int64(len(c.deps.Tables.Readers(topic)))
	return c.AdmitGrowth(o, Addition{Part: widthPart, Topic: topic, QueueID: queues - 1}, readers*added*positionBytes)
}

// Width returns the number of a topic's queues, which is 0 if it does not exist.
func (c *Catalog) Width(topic string) int64 {
	if t := c.Topic(topic); t != nil {
		return int64(max(t.ReadQueueNums, t.WriteQueueNums))
	}
	return 0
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
	err := c.AdmitGrowth(o, Addition{Part: QueuePart, Topic: topic, QueueID: id}, added*queueBytes)
	if err == nil {
		c.deps.Queues.GetOrCreate(topic, id)
	}
	return err
}
