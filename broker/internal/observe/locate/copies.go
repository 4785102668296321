package locate

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/storage/keywalk"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/queue"
)

// collect reads the copies of a message. Its states depend on those that follow what its producer has sent, so
// the walk ends soon after that record.
func (x *search) collect(f *family) {
	found := map[int64]*record{}
	for _, r := range f.seeds {
		found[r.Position] = r
	}
	key := f.id
	if seed := f.seeds[0]; !seed.hasKey(key) { // Its producer gave it no id.
		key, _, _ = strings.Cut(seed.prop(message.PropKeys), " ")
	}
	first := slices.MinFunc(f.seeds, byPosition)
	f.incomplete = !x.indexed() || x.Index.Dropped() > 0
	searched := map[string]bool{}
	firstIsIndexed := false
	sent := int64(math.MinInt64) // The place of the oldest such record that is known.
	for range 2 {                // The first pass can find the light message queues, whose groups have retries too.
		q := keywalk.Query{Keys: []string{key}}
		for _, topic := range x.topicsOf(f, slices.Collect(maps.Values(found))) {
			if !searched[topic] {
				searched[topic] = true
				q.Topics = append(q.Topics, topic)
			}
		}
		originals := 0
		beyond := 0
		visit := func(s keywalk.Step, r *record) bool {
			if r != nil && r.isCopyOf(first, x.Meta) {
				firstIsIndexed = firstIsIndexed || r.Position == first.Position
				if r.group == "" {
					sent = s.At
					beyond = 0
				}
				isOriginal := r.group == "" && r.StoredIn == f.topic
				if isOriginal {
					originals++
				}
				if !isOriginal || originals <= maxOriginals {
					found[r.Position] = r
				}
			}
			if firstIsIndexed && 0 <= s.At && s.At < min(sent, f.oldest.At) {
				beyond++
			}
			hasRoom := originals < maxOriginals || s.At > first.Position
			return beyond < minSteps && hasRoom
		}
		// The loss of older keys cannot hide what has become of the message.
		if err := x.each(q, visit); err != nil {
			x.report(err)
			q.BeginMs = first.StoredMs
			originals = 0
			beyond = 0
			f.incomplete = f.incomplete || x.each(q, visit) != nil
		}
		if originals >= maxOriginals {
			x.gap(adminext.TooMany, nil)
		}
	}
	f.records = slices.SortedFunc(maps.Values(found), byPosition)
	if slices.ContainsFunc(f.records, func(r *record) bool { return r.damaged }) {
		x.report(errDamaged)
		f.incomplete = true
	}
	f.incomplete = f.incomplete || !firstIsIndexed
}

// topicsOf returns the topics that can hold a copy of a message, given some of its records.
func (x *search) topicsOf(f *family, records []*record) []string {
	topics := append([]string{f.topic}, heldTopics...)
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
				// The index still has the copies in a deleted topic.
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
	r := describe(v)
	// A Java client that sends a retry itself names the topic without its namespace.
	if namespace, _, ok := strings.Cut(r.group, "%"); ok && !slices.Contains(x.readersOf(r.topic), r.group) {
		if full := namespace + "%" + r.topic; slices.Contains(x.readersOf(full), r.group) {
			r.topic = full
		}
	}
	return r, x.checkQueue(r)
}

// checkQueue sets the fields of a record that say whether its queue has it.
func (x *search) checkQueue(r *record) error {
	r.gone = true
	r.foreign = true
	q := x.Queues.Get(r.StoredIn, r.QueueID)
	if q == nil || x.precedesItsTopic(r) {
		return nil
	}
	if horizon, _, ok := x.Compaction.Compacted(q.Topic, q.ID); ok && r.Offset < horizon {
		_, survives, err := x.Compaction.Survivor(nil, r.Position)
		r.gone = !survives
		if survives || err != nil {
			r.foreign = false
			return err
		}
	} else if low, _ := x.Store.MinOffset(q); r.Offset >= low {
		r.gone = false
	}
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

// precedesItsTopic reports whether a record was held back for a deleted topic whose name is in use
// again.
func (x *search) precedesItsTopic(r *record) bool {
	return !x.Tables.Belongs(r.destination, r.Position) && !r.outbound && x.Meta.Topic(r.destination) != nil
}
