package locate

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/keywalk"
	"github.com/castor-mq/castor/store/queue"
)

// collect reads the copies of a message into f.records, and says in f.incomplete whether one that
// matters may be missing.
func (x *search) collect(f *family) {
	w := &copyWalk{
		catalog: x.Meta, family: f, first: slices.MinFunc(f.seeds, byPosition),
		found: map[int64]*record{}, sentAt: math.MinInt64,
	}
	for _, r := range f.seeds {
		w.found[r.Position] = r
	}
	key := f.id
	if seed := f.seeds[0]; !seed.hasKey(key) { // Its producer gave it no id.
		key, _, _ = strings.Cut(seed.prop(message.PropKeys), " ")
	}
	f.incomplete = !x.indexed() || x.Index.Dropped() > 0
	searched := map[string]bool{}
	for range 2 { // The first pass can find the light message queues, whose groups have retries too.
		q := keywalk.Query{Keys: []string{key}}
		for _, topic := range x.topicsOf(f, slices.Collect(maps.Values(w.found))) {
			if !searched[topic] {
				searched[topic] = true
				q.Topics = append(q.Topics, topic)
			}
		}
		w.restart()
		if err := x.each(q, w.visit); err != nil {
			// The fault may lie in an older part of the index. That cannot hide what has become of
			// the message, so the result is complete if the part from its first record on is intact.
			x.report(err)
			q.BeginMs = w.first.StoredMs
			w.restart()
			f.incomplete = f.incomplete || x.each(q, w.visit) != nil
		}
		if w.originals >= maxOriginals {
			x.gap(adminext.TooMany, nil)
		}
	}
	f.records = slices.SortedFunc(maps.Values(w.found), byPosition)
	if slices.ContainsFunc(f.records, func(r *record) bool { return r.damaged }) {
		x.report(errDamaged)
		f.incomplete = true
	}
	f.incomplete = f.incomplete || !w.firstIsIndexed
}

// copyWalk gathers the copies of a message while a walk goes from the newest keys to the oldest.
//
// What has become of a message follows from the records after the one that its producer has sent.
// So the walk ends minSteps behind that record. Going on to the start of the index would make each
// search as slow as the store is large.
type copyWalk struct {
	catalog *meta.Catalog
	family  *family
	// first is the oldest record that the first query has found.
	first *record
	// found has the copies by their log offsets.
	found map[int64]*record
	// firstIsIndexed is set once a walk has met first. Until then, the index may lack later copies.
	firstIsIndexed bool
	// sentAt is the step at which a walk has last met a copy that is neither a retry nor a dead
	// letter. It is math.MinInt64 before that.
	sentAt int64
	// originals counts such copies in the message's own topic. A producer can send one id many times.
	originals int
	// stepsBehind counts the steps since the walk has passed both sentAt and the family's oldest step.
	stepsBehind int
}

// restart prepares a walk that begins at the newest keys again.
func (w *copyWalk) restart() {
	w.originals = 0
	w.stepsBehind = 0
}

// visit takes one step, at which r is nil unless it has a record. It reports whether the walk goes on.
func (w *copyWalk) visit(s keywalk.Step, r *record) bool {
	if r != nil && r.isCopyOf(w.first, w.catalog) {
		w.add(s, r)
	}
	if w.firstIsIndexed && 0 <= s.At && s.At < min(w.sentAt, w.family.oldest.At) {
		w.stepsBehind++
	}
	// Too many originals end the walk too, but not before it has reached first.
	hasEnoughOriginals := w.originals >= maxOriginals && s.At <= w.first.Position
	return w.stepsBehind < minSteps && !hasEnoughOriginals
}

// add keeps a copy, unless it is an original beyond the newest maxOriginals.
func (w *copyWalk) add(s keywalk.Step, r *record) {
	w.firstIsIndexed = w.firstIsIndexed || r.Position == w.first.Position
	isFromProducer := r.group == ""
	if isFromProducer {
		w.sentAt = s.At
		w.stepsBehind = 0
	}
	isOriginal := isFromProducer && r.StoredIn == w.family.topic
	if isOriginal {
		w.originals++
	}
	if !isOriginal || w.originals <= maxOriginals {
		w.found[r.Position] = r
	}
}

// topicsOf returns the topics that can have a copy of a message, given some of its records. These
// are its own topic, the broker's topics in which any message can wait, and the topics with the
// retries and dead letters of its consumer groups.
func (x *search) topicsOf(f *family, records []*record) []string {
	topics := append([]string{f.topic}, waitingTopics...)
	consumed := map[string]bool{f.topic: true}
	for _, r := range records {
		topics = append(topics, r.StoredIn, r.destination)
		for name := range r.lmqs {
			consumed[name] = true
		}
	}
	for topic := range consumed {
		groups := x.groupsOf(topic)
		for _, group := range groups {
			for _, name := range []string{
				message.RetryPrefix + group, message.DLQPrefix + group,
				receipt.RetryV1.Topic(group, topic), receipt.RetryV2.Topic(group, topic),
			} {
				// The index still has the copies in a deleted topic, so every name is tried. With very
				// many groups that would take too long, and only the topics that exist are.
				if len(groups) <= adminext.MaxGroups || x.Queues.Topic(name) != nil {
					topics = append(topics, name)
				}
			}
		}
	}
	return topics
}

// each is walk within the limits of the search for a message's copies.
func (x *search) each(q keywalk.Query, f func(keywalk.Step, *record) bool) (failure error) {
	reads := map[string]int{}
	err := x.walk(q, func(s keywalk.Step, r *record) bool {
		if x.Clock.Now().After(x.deadline) {
			failure = errTooSlow
		} else if r != nil {
			reads[r.StoredIn]++
			if reads[r.StoredIn] == maxReads {
				failure = errTooMany
			}
		}
		return failure == nil && f(s, r)
	})
	return cmp.Or(failure, err)
}

// walk calls f for each step through the index, until it returns false. The record is nil unless the step has
// found one with a topic and a key of the query.
func (x *search) walk(q keywalk.Query, f func(keywalk.Step, *record) bool) (failure error) {
	if x.Index == nil || len(q.Topics) == 0 || !x.awaited() {
		return nil
	}
	if x.Clock.Now().After(x.deadline) {
		return errTooSlow
	}
	q.EndMs = cmp.Or(q.EndMs, math.MaxInt64)
	err := x.Store.WalkKeys(q, func(s keywalk.Step) bool {
		var found *record
		if s.Hit {
			r, err := x.read(s.Phy)
			failure = cmp.Or(failure, err)
			if err == nil && r != nil && slices.Contains(q.Topics, r.StoredIn) &&
				slices.ContainsFunc(q.Keys, r.hasKey) {
				found = r
			}
		}
		return x.awaited() && f(s, found)
	})
	return cmp.Or(failure, err)
}

// read returns the record at a log offset from the index, or nil if retention has deleted it.
func (x *search) read(position int64) (_ *record, err error) {
	var v message.View
	x.buf, err = x.Store.Record(position, x.buf[:0], &v)
	if err != nil && !errors.Is(err, message.ErrCRC) { // A damaged record is described as such.
		if x.Store.Deleted(position) || position >= x.Store.Confirmed() {
			return nil, nil
		}
		return nil, err
	}
	return x.examine(&v)
}

// examine adds to the description of a record what only the broker knows.
func (x *search) examine(v *message.View) (*record, error) {
	r := describe(v, x.Meta)
	// A Java client that sends a retry itself names the topic without its namespace.
	if namespace, _, ok := strings.Cut(r.group, "%"); ok && !slices.Contains(x.readersOf(r.topic), r.group) {
		if full := namespace + "%" + r.topic; slices.Contains(x.readersOf(full), r.group) {
			r.topic = full
		}
	}
	return r, x.checkQueue(r)
}

// checkQueue sets the fields gone and foreign of a record. A record counts as foreign until its
// queue is seen to point at it, because a topic of the same name may belong to another user now.
func (x *search) checkQueue(r *record) error {
	r.gone = true
	r.foreign = true
	q := x.Queues.Get(r.StoredIn, r.QueueID)
	if q == nil || x.precedesItsTopic(r) {
		return nil
	}
	if r.StoredIn == rocketmq.ScheduleTopic && r.Offset < q.Min() { // It was read from its copy.
		_, waits := x.delayOf(r)
		r.gone = !waits
		r.foreign = false
		return nil
	}
	if horizon, _, ok := x.Compaction.Compacted(q.Topic, q.ID); ok && r.Offset < horizon {
		// Compaction has passed the record, which is readable only if it has survived.
		_, survives, err := x.Compaction.Survivor(nil, r.Position)
		r.gone = !survives
		if survives || err != nil {
			r.foreign = false
			return err
		}
	} else if low, _ := x.Store.MinOffset(q); r.Offset >= low {
		r.gone = false
	}
	// The queue's unit tells whose the record is, also if consumers can no longer read it.
	unit, err := q.At(r.Offset)
	if errors.Is(err, queue.ErrRange) && !r.gone { // Only a copy has it.
		unit, err = x.Store.Unit(q, r.Offset)
	}
	r.foreign = err != nil || unit.Phy != r.Position
	r.gone = r.gone || r.foreign
	if errors.Is(err, queue.ErrRange) {
		return nil
	}
	return err
}

// precedesItsTopic reports whether a record, such as a timer, has waited for a deleted topic whose
// name is in use again. A record that goes to another broker group is not for this group's topic.
func (x *search) precedesItsTopic(r *record) bool {
	return !x.Tables.Belongs(r.destination, r.Position) && !r.outbound && x.Meta.Topic(r.destination) != nil
}
