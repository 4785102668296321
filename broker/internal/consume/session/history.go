package session

import (
	"hash/maphash"
	"slices"
	"strings"
	"sync"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

// Limits of the history of one group in one topic.
const (
	maxPeriods         = 4
	maxExpressionBytes = 4 << 10
)

// maxRecentReaders bounds the groups and topics in recentFilters.
const maxRecentReaders = 1 << 16

var historyNotes = note.Table[history]{Subject: note.Filters, Malformed: history{{Lost: true}}}

// period is a filter that a group has used. Its start does not matter, because a group can apply a
// new filter to an old message.
type period struct {
	// Until is the end of the log when the group gave the filter up, or 0 while it is in use.
	Until      int64  `json:"until,omitempty"`
	SQL        bool   `json:"sql,omitempty"`
	Expression string `json:"expression"`
	// Lost stands for expressions that are too long or too many to keep.
	Lost bool `json:"lost,omitempty"`
}

// history lists the different filters of a group in a topic, oldest first. It is kept as a note, so
// that tools can tell a filtered message from a consumed one after the group has left.
type history []period

var matchAll = period{Expression: "*"}

func periodOf(d *body.SubscriptionData) period {
	switch text := strings.ToValidUTF8(d.SubString, "\uFFFD"); {
	case len(text) > maxExpressionBytes:
		return period{Lost: true}
	case IsTag(d.ExpressionType) && text == "":
		return matchAll
	default:
		return period{SQL: !IsTag(d.ExpressionType), Expression: text}
	}
}

// with returns the history in which some filters are in use. The others end at a log offset, unless
// that is 0.
func (h history) with(inUse []period, end int64) (next history) {
	fresh := slices.Clone(inUse)
	for _, p := range h {
		if current := (period{0, p.SQL, p.Expression, p.Lost}); slices.Contains(inUse, current) {
			p = current
			fresh = slices.DeleteFunc(fresh, func(other period) bool { return other == current })
		} else if p.Until == 0 {
			p.Until = end
		}
		next = append(next, p)
	}
	for next = append(next, slices.Compact(fresh)...); len(next) > maxPeriods; next = next[1:] {
		lost := period{Lost: true}
		if next[0].Until != 0 && next[1].Until != 0 {
			lost.Until = max(next[0].Until, next[1].Until)
		}
		next[1] = lost
	}
	return next
}

// since returns the filters that the group can have applied to the message at a log offset.
func (h history) since(position int64) history {
	return slices.DeleteFunc(slices.Clone(h), func(p period) bool { return p.Until != 0 && p.Until <= position })
}

// mayHaveSeveral reports whether the group may have used more than one filter.
func (h history) mayHaveSeveral() bool {
	return len(h) > 1 || slices.ContainsFunc(h, func(p period) bool { return p.Lost })
}

func (r *Registry) history(group, topic string) (h history) {
	h, _ = historyNotes.Get(r.deps.Tables, note.Key{Group: group, Topic: topic})
	return h
}

// hasUsedAll reports whether the histories of a group list each of these filters as in use.
func (r *Registry) hasUsedAll(group string, subscriptions map[string]*Subscription) bool {
	for topic, s := range subscriptions {
		h := r.history(group, topic)
		if len(h) == 0 && r.hasStarted(group, topic) {
			h = history{matchAll}
		}
		if !message.IsRetryTopic(topic) && r.deps.Meta.IsStored(topic) && !slices.Contains(h, periodOf(s.Data)) {
			return false
		}
	}
	return true
}

// hasStarted reports whether a group has passed a message of a topic.
func (r *Registry) hasStarted(group, topic string) bool {
	started := func(o state.QueueOffset) bool { return o.Topic == topic && o.Offset > 0 }
	return slices.ContainsFunc(r.deps.Tables.OffsetsOfGroup(group), started)
}

// extendHistory returns the change, if one is needed, that notes the filters that a group uses in a
// topic. hasOthers reports whether it may still use its earlier ones too.
func (r *Registry) extendHistory(
	o limits.Owner, group, topic string, inUse []period, hasOthers func() bool,
) []state.Change {
	if message.IsRetryTopic(topic) || !r.deps.Meta.IsStored(topic) {
		return nil
	}
	h := r.history(group, topic)
	if len(h) == 0 {
		// A group without a note has taken all messages, if it has started.
		if !slices.ContainsFunc(inUse, func(p period) bool { return p != matchAll }) {
			return nil
		}
		if r.hasStarted(group, topic) {
			h = history{matchAll}
		}
	}
	next := h.with(inUse, 0)
	if alone := h.with(inUse, r.deps.CommitLog.Appended()); !slices.Equal(alone, next) && !hasOthers() {
		next = alone
	}
	if slices.Equal(h, next) {
		return nil
	}
	k := note.Key{Group: group, Topic: topic}
	put := historyNotes.Put(k, next)
	row := meta.Addition{Part: meta.HistoryPart, Group: group, Topic: topic}
	if r.deps.Meta.AdmitText(o, row, len(historyNotes.Text(r.deps.Tables, k)), len(put.Filter.Expression)) == nil {
		return []state.Change{put}
	}
	// The owner has no room for the filters, so the note says that they are unknown.
	if put, differs := historyNotes.Update(r.deps.Tables, k, history{{Lost: true}}); differs {
		return []state.Change{put}
	}
	return nil
}

// extendHistories returns the changes that note the filters of a group and of one of its members. A
// client applies its own tags after the broker has applied the group's. It runs for each heartbeat,
// because a new master has not written the earlier ones.
func (r *Registry) extendHistories(
	o limits.Owner, group string, s *Settings, own []body.SubscriptionData,
) (changes []state.Change) {
	ownFilters := make(map[string]period, len(own))
	for i := range own {
		ownFilters[own[i].Topic] = periodOf(&own[i])
	}
	disagree := func() bool { return s.mixed }
	for topic, sub := range s.Subscriptions {
		if sub.Err != nil { // No pull succeeds with it.
			continue
		}
		inUse := []period{periodOf(sub.Data)}
		if p, ok := ownFilters[topic]; ok {
			inUse = append(inUse, p)
		}
		if change := r.extendHistory(o, group, topic, inUse, disagree); change != nil {
			changes = append(changes, change...)
			r.recent.forget(reader{group, topic}) // The change may have ended a filter of its pulls.
		}
	}
	return changes
}

// NoteFilter notes the filter of a pull or a pop, which heartbeats may not have named. The names must
// not be borrowed. It does not block, and does not allocate for a filter that was noted recently.
func (r *Registry) NoteFilter(o limits.Owner, group, topic string, sub *Subscription) {
	term := r.deps.Journal.Accepting()
	if term == nil || r.deps.Meta.IsImplied(topic) || r.deps.Meta.IsImpliedGroup(group) {
		return
	}
	isNew, others := r.recent.add(reader{group, topic}, sub.Data.SubString)
	if !isNew || rocketmq.IsSystemGroup(group) {
		return
	}
	hasOthers := func() bool {
		g := r.Group(group)
		stated := g.Subscription(topic)
		isOfAllMembers := stated != nil && !g.Mixed() && stated.SameFilter(sub)
		membersDiffer := stated != nil && !isOfAllMembers
		return others > 0 || membersDiffer || r.widerAtStart(group, topic, sub) != nil
	}
	r.appendFilters(term, group, r.extendHistory(o, group, topic, []period{periodOf(sub.Data)}, hasOthers))
	r.flush()
}

type reader struct{ group, topic string }

// recentFilters holds the hashes of the filters that reads have used since the last clear, so that
// few reads examine or write a note.
type recentFilters struct {
	mu     sync.RWMutex
	hashes map[reader][]uint64
}

var expressionSeed = maphash.MakeSeed()

// add reports whether an expression is new, and counts the reader's other ones. None is new once the
// reader has more than a history keeps.
func (f *recentFilters) add(k reader, expression string) (isNew bool, others int) {
	hash := maphash.String(expressionSeed, expression)
	known := func() bool {
		list := f.hashes[k]
		return len(list) > maxPeriods || slices.Contains(list, hash)
	}
	f.mu.RLock()
	isNew = !known()
	f.mu.RUnlock()
	if !isNew {
		return false, 0
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if known() {
		return false, 0
	}
	if f.hashes == nil || len(f.hashes) >= maxRecentReaders {
		f.hashes = map[reader][]uint64{}
	}
	list := f.hashes[k]
	f.hashes[k] = append(list, hash)
	return true, len(list)
}

func (f *recentFilters) forget(k reader) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.hashes, k)
}

func (f *recentFilters) clear() {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.hashes)
}

// Selection says whether a group's filters take a message.
type Selection int

const (
	// Selected means that every filter that the group has had since the message was stored takes it.
	Selected Selection = iota
	// Excluded means that none does.
	Excluded
	// Uncertain means that they disagree, or that some are not known.
	Uncertain
)

// Selector returns a test of the message at a log offset against the filters of a group, which may be
// offline. The test also returns the latest expression that excludes the message.
func (r *Registry) Selector(group, topic string) func(p message.Props, position int64) (Selection, string) {
	h := r.history(group, topic)
	if len(h) == 0 {
		h = history{matchAll}
		if sub := r.Group(group).Subscription(topic); sub != nil { // Its heartbeat may not be applied yet.
			h = history{periodOf(sub.Data)}
		}
	}
	return func(props message.Props, position int64) (_ Selection, excluding string) {
		periods := h.since(position)
		certain := true
		excluded := 0
		for _, p := range periods {
			if takes, known := r.takes(p, props); !known {
				certain = false
			} else if !takes {
				excluded++
				excluding = p.Expression
			}
		}
		switch {
		case certain && excluded == 0:
			return Selected, ""
		case certain && excluded == len(periods):
			return Excluded, excluding
		}
		return Uncertain, excluding
	}
}

// takes compares tags by name, as clients do after the broker has compared their hashes.
func (r *Registry) takes(p period, props message.Props) (takes, known bool) {
	data := &body.SubscriptionData{SubString: p.Expression}
	if p.SQL {
		data.ExpressionType = TypeSQL
	}
	switch s := r.compile(data); {
	case p.Lost || s.Err != nil:
		return false, false
	case s.Tags != nil:
		return s.Tags.All() || slices.Contains(s.Tags.Names(), string(props.Lookup(message.PropTags))), true
	default:
		return s.expr.Match(props), true
	}
}
