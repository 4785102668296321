package locate

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/broker/internal/compact"
	"github.com/castor-mq/castor/broker/internal/deadletter"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/lmq"
	"github.com/castor-mq/castor/broker/internal/meta"
	"github.com/castor-mq/castor/broker/internal/offset"
	"github.com/castor-mq/castor/broker/internal/pop"
	"github.com/castor-mq/castor/broker/internal/session"
	"github.com/castor-mq/castor/broker/internal/timer"
	"github.com/castor-mq/castor/broker/internal/txn"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
)

// Limits of one search.
const (
	maxReads    = 4096 // Records read for one key in one topic, with the collisions of hashes.
	maxCopies   = 128  // Copies of one message in one topic. The newest are kept.
	maxAttempts = 3    // Readings of the states of a message that keeps changing.
	// The keys are looked up within seedTime, and the states of what was found within totalTime.
	seedTime  = 3 * time.Second
	totalTime = 6 * time.Second
)

// heldTopics lists the topics in which messages of any topic can wait.
var heldTopics = []string{
	rocketmq.ScheduleTopic, rocketmq.TimerTopic, rocketmq.HalfTopic, rocketmq.CheckMaxTopic, rocketmq.OutboxTopic,
}

var errTooSlow = errors.New("the search has run out of time")

// Service searches. It has no state of its own, and is safe for concurrent use.
type Service struct {
	Config       func() *conf.Broker
	Clock        clock.Clock
	Store        *store.Store
	Journal      *journal.Journal
	Meta         *meta.Catalog
	Sessions     *session.Registry
	Offsets      *offset.Service
	Timers       *timer.State
	Transactions *txn.Service
	Pops         *pop.Service
	LMQs         *lmq.Table
	Compaction   *compact.State
	DeadLetters  *deadletter.Service
	// GroupsOf returns the groups that subscribe to a topic or have offsets in it.
	GroupsOf func(topic string) []string
}

// Rights says what the caller of a search may see.
type Rights struct {
	// Topic reports whether it may see the messages of a topic, or those that are not committed.
	Topic func(name string, uncommitted bool) bool
	Group func(name string) bool
}

type search struct {
	*Service
	query    *adminext.FindRequest
	rights   Rights
	deadline time.Time
	result   adminext.FindResult

	buf       []byte
	groups    map[string][]string // By topic, the result of GroupsOf.
	selectors map[identity]selector
}

// Find returns the newest messages that match a query. It blocks on the disk.
func (s *Service) Find(q *adminext.FindRequest, rights Rights) (*adminext.FindResult, error) {
	switch {
	case q.Key == "" || len(q.Key) > message.MaxProperties:
		return nil, code.New(code.InvalidParameter, "a key or an id has 1 to %d bytes", message.MaxProperties)
	case q.EndMs != 0 && q.EndMs < q.BeginMs:
		return nil, code.New(code.InvalidParameter, "the time range ends before it begins")
	case q.Topic != "" && !rights.Topic(q.Topic, false):
		return nil, code.New(code.NoPermission, "no permission to read the topic %s", meta.Clip(q.Topic))
	case q.Group != "" && !rights.Group(q.Group):
		return nil, code.New(code.NoPermission, "no permission to see the group %s", meta.Clip(q.Group))
	}
	start := s.Clock.Now()
	x := &search{
		Service: s, query: q, rights: rights, deadline: start.Add(seedTime),
		groups: map[string][]string{}, selectors: map[identity]selector{},
	}
	if s.Journal.Active() == nil || s.Store.Forked() {
		x.gap(adminext.NotMaster, nil)
	}
	if !x.indexed() {
		x.gap(adminext.IndexOff, nil)
	}
	families := x.findFamilies()
	x.deadline = start.Add(totalTime)
	for _, f := range families {
		x.result.Matches = append(x.result.Matches, x.explain(f)...)
	}
	slices.SortStableFunc(x.result.Matches, func(a, b adminext.Match) int { return cmp.Compare(b.Position, a.Position) })
	if len(x.result.Matches) > adminext.MaxMatches {
		x.result.Matches = x.result.Matches[:adminext.MaxMatches]
		x.gap(adminext.TooMany, nil)
	}
	return &x.result, nil
}

func (x *search) indexed() bool { return x.Store.Index != nil && x.Config().MessageIndexEnable }

// gap records the first occurrence of a cause.
func (x *search) gap(cause adminext.Cause, err error) {
	if slices.ContainsFunc(x.result.Gaps, func(g adminext.Gap) bool { return g.Cause == cause }) {
		return
	}
	g := adminext.Gap{Cause: cause}
	if err != nil {
		g.Detail, _, _ = strings.Cut(err.Error(), "\n")
	}
	x.result.Gaps = append(x.result.Gaps, g)
}

func (x *search) report(err error) {
	if errors.Is(err, errTooSlow) {
		x.gap(adminext.TooSlow, nil)
	} else if err != nil {
		x.gap(adminext.Unreadable, err)
	}
}

// wanted reports whether the query asks for a record, and the caller may see it.
func (x *search) wanted(r *record) bool {
	q := x.query
	if r.group != "" && (!x.rights.Group(r.group) || rocketmq.IsLMQ(r.topic)) { // The parent has the message.
		return false
	}
	return (q.Topic == "" || q.Topic == r.topic || q.Topic == r.StoredIn) &&
		r.StoredMs >= q.BeginMs && r.StoredMs <= cmp.Or(q.EndMs, math.MaxInt64) &&
		x.rights.Topic(r.topic, rocketmq.TopicIs(r.StoredIn, rocketmq.Undecided))
}

// findFamilies returns the newest messages that have a wanted record with the key.
func (x *search) findFamilies() []*family {
	byIdentity := map[identity]*family{}
	add := func(r *record) {
		if byIdentity[r.identity] == nil {
			byIdentity[r.identity] = &family{identity: r.identity}
		}
		byIdentity[r.identity].seeds = append(byIdentity[r.identity].seeds, r)
	}
	if r := x.atOffsetID(); r != nil && x.wanted(r) {
		add(r)
	}
	for _, topic := range x.topicsToSearch() {
		seen := map[identity]bool{}
		x.report(x.each(topic, x.query.Key, x.query.BeginMs, x.query.EndMs, func(r *record) bool {
			if x.wanted(r) && !r.foreign && !seen[r.identity] {
				seen[r.identity] = true
				add(r)
			}
			return len(seen) <= adminext.MaxMatches
		}))
		if len(byIdentity) > adminext.MaxMatches {
			for _, f := range newestFirst(byIdentity)[adminext.MaxMatches:] {
				delete(byIdentity, f.identity)
			}
			x.gap(adminext.TooMany, nil)
		}
	}
	return newestFirst(byIdentity)
}

func newestFirst(families map[identity]*family) []*family {
	newest := func(f *family) int64 { return slices.MaxFunc(f.seeds, byPosition).Position }
	return slices.SortedFunc(maps.Values(families), func(a, b *family) int { return cmp.Compare(newest(b), newest(a)) })
}

func byPosition(a, b *record) int { return cmp.Compare(a.Position, b.Position) }

// atOffsetID returns the record that the key names by its store host and log offset, or nil.
func (x *search) atOffsetID() *record {
	_, position, err := message.ParseID(x.query.Key)
	if err != nil {
		return nil
	}
	var v message.View
	found, err := x.Journal.ReadMessage(position, &v)
	if x.report(err); !found || !strings.EqualFold(offsetID(&v), x.query.Key) {
		return nil
	}
	return describe(&v)
}

// topicsToSearch returns the topics that can hold a wanted record, the likeliest first.
func (x *search) topicsToSearch() []string {
	var plain, ofGroups []string
	if x.query.Topic != "" {
		plain = append(plain, x.query.Topic)
	}
	queues := slices.DeleteFunc(x.Store.Queues.All(), func(q *queue.Queue) bool { return q.Max() == 0 })
	for _, q := range slices.CompactFunc(queues, func(a, b *queue.Queue) bool { return a.Topic == b.Topic }) {
		switch name := q.Topic; {
		case name == x.query.Topic:
		case rocketmq.IsGroupTopic(name):
			ofGroups = append(ofGroups, name)
		case x.query.Topic == "" && !rocketmq.TopicIs(name, rocketmq.NoSends) && !x.isTrace(name) &&
			x.rights.Topic(name, false):
			plain = append(plain, name)
		}
	}
	return slices.Concat(heldTopics, plain, ofGroups)
}

// isTrace reports whether a topic holds traces, whose keys are those of the traced messages.
func (x *search) isTrace(topic string) bool {
	return topic == rocketmq.TraceTopic || topic == x.Config().MsgTraceTopicName
}

// each calls f for the records of a topic that have a key, newest first, until it returns false.
func (x *search) each(topic, key string, beginMs, endMs int64, f func(*record) bool) error {
	if x.Store.Index == nil {
		return nil
	}
	if x.Clock.Now().After(x.deadline) {
		return errTooSlow
	}
	var failure error
	reads := 0
	err := x.Store.QueryKey(topic, key, maxReads, beginMs, cmp.Or(endMs, math.MaxInt64), func(position int64) bool {
		if reads++; reads == maxReads {
			x.gap(adminext.TooMany, nil)
		}
		if x.Clock.Now().After(x.deadline) {
			failure = errTooSlow
			return false
		}
		r, err := x.read(position)
		failure = cmp.Or(failure, err)
		return err != nil || r == nil || r.StoredIn != topic || !r.hasKey(key) || f(r)
	})
	return cmp.Or(failure, err)
}

// read returns the record at a log offset from the index, or nil if retention has deleted it.
func (x *search) read(position int64) (_ *record, err error) {
	var v message.View
	if x.buf, err = x.Store.Record(position, x.buf[:0], &v); err != nil {
		if x.Store.Deleted(position) || position >= x.Store.Confirmed() {
			return nil, nil
		}
		return nil, err
	}
	r := describe(&v)
	return r, x.checkQueue(r)
}

// checkQueue sets the fields of a record that say whether its queue has it.
func (x *search) checkQueue(r *record) error {
	r.gone, r.foreign = true, true
	q := x.Store.Queues.Get(r.StoredIn, r.QueueID)
	if q == nil {
		return nil
	}
	if horizon, _, ok := x.Compaction.Compacted(q.Topic, q.ID); ok && r.Offset < horizon {
		_, survives, err := x.Compaction.Survivor(nil, r.Position)
		if r.gone = !survives; survives || err != nil {
			r.foreign = false
			return err
		}
	} else if low, _ := x.Store.MinOffset(q); r.Offset >= low {
		r.gone = false
	}
	unit, err := q.At(r.Offset)
	r.foreign = err != nil || unit.Phy != r.Position
	if r.gone = r.gone || r.foreign; errors.Is(err, queue.ErrRange) {
		return nil
	}
	return err
}

// explain returns the matches of a family, with states that were true at one moment.
func (x *search) explain(f *family) []adminext.Match {
	x.collect(f)
	for attempt := 1; ; attempt++ {
		matches, before := x.judge(f), f.records
		// A state that was read may be the effect of a record that is not in the index yet.
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		x.Journal.AwaitApplied(ctx, x.Store.Confirmed())
		cancel()
		wasIncomplete := f.incomplete
		x.collect(f)
		same := func(a, b *record) bool { return a.Position == b.Position }
		if slices.EqualFunc(before, f.records, same) && (wasIncomplete || !f.incomplete) {
			return matches
		}
		if attempt == maxAttempts {
			return doubt(matches, adminext.Changing)
		}
	}
}

// collect reads the copies of a message.
func (x *search) collect(f *family) {
	found := map[int64]*record{}
	for _, r := range f.seeds {
		found[r.Position] = r
	}
	key := f.id
	if seed := f.seeds[0]; !seed.hasKey(key) { // Its producer gave it no id.
		key, _, _ = strings.Cut(seed.prop(message.PropKeys), " ")
	}
	f.incomplete = !x.indexed() || key == ""
	sinceMs := slices.MinFunc(f.seeds, byPosition).StoredMs
	searched := map[string]bool{}
	for range 2 { // The first pass can find the light message queues, whose groups have retries too.
		for _, topic := range x.topicsOf(f, slices.Collect(maps.Values(found))) {
			if searched[topic] {
				continue
			}
			searched[topic] = true
			copies := 0
			visit := func(r *record) bool {
				if r.id == f.id && (r.topic == f.topic || r.group != "" && rocketmq.IsLMQ(r.topic)) {
					found[r.Position], copies = r, copies+1
				}
				return copies < maxCopies
			}
			// The loss of older keys cannot hide what has become of the message.
			if err := x.each(topic, key, 0, 0, visit); err != nil {
				x.report(err)
				f.incomplete = f.incomplete || x.each(topic, key, sinceMs, 0, visit) != nil
			}
			if copies >= maxCopies && topic == f.topic {
				x.gap(adminext.TooMany, nil)
			}
		}
	}
	f.records = slices.SortedFunc(maps.Values(found), byPosition)
}

// topicsOf returns the topics that can hold a copy of a message, given some of its records.
func (x *search) topicsOf(f *family, records []*record) []string {
	topics, consumed := append([]string{f.topic}, heldTopics...), map[string]bool{f.topic: true}
	for _, r := range records {
		topics = append(topics, r.destination)
		for name := range r.lmqs {
			consumed[name] = true
		}
	}
	for topic := range consumed {
		for _, group := range x.groupsOf(topic) {
			for _, name := range []string{
				message.RetryPrefix + group, message.DLQPrefix + group,
				receipt.RetryV1.Topic(group, topic), receipt.RetryV2.Topic(group, topic),
			} {
				if x.Store.Queues.Topic(name) != nil {
					topics = append(topics, name)
				}
			}
		}
	}
	return topics
}

// groupsOf returns the groups of a topic that the query asks for and the caller may see.
func (x *search) groupsOf(topic string) []string {
	groups, known := x.groups[topic]
	if !known {
		for _, name := range x.GroupsOf(topic) {
			if name, _, _ = strings.Cut(name, "@"); x.shows(name) { // Broadcast offsets have a suffix.
				groups = append(groups, name)
			}
		}
		x.groups[topic] = groups
	}
	return groups
}

func (x *search) shows(group string) bool {
	return group == x.query.Group || x.query.Group == "" && !rocketmq.IsSystemGroup(group) && x.rights.Group(group)
}
