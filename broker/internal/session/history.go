package session

import (
	"encoding/json"
	"slices"
	"strings"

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

const historySubject = "filters"

// period is a filter that a group has used from a time on, until the next period began.
type period struct {
	// SinceMs is 0 if the group has had no other filter before.
	SinceMs    int64  `json:"since,omitempty"`
	SQL        bool   `json:"sql,omitempty"`
	Expression string `json:"expression"`
	// Lost is set in place of an expression that is too long to keep.
	Lost bool `json:"lost,omitempty"`
}

// history lists a group's latest filters in a topic, oldest first. It is kept as a note, so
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

// extend returns the history in which p is the present filter, and reports whether it differs from h.
// A group without a history has taken all messages, if it has started.
func (h history) extend(p period, nowMs int64, started func() bool) (_ history, changed bool) {
	last := matchAll
	if len(h) > 0 {
		last = h[len(h)-1]
	}
	if last.SinceMs = 0; last == p {
		return h, false
	}
	if len(h) == 0 {
		if !started() {
			return history{p}, true
		}
		h = history{matchAll}
	}
	p.SinceMs = nowMs
	return append(slices.Clone(h[max(0, len(h)+1-maxPeriods):]), p), true
}

// since returns the periods that have not ended before a time, and reports whether they are all known.
func (h history) since(ms int64) (_ history, complete bool) {
	for len(h) > 1 && h[1].SinceMs <= ms {
		h = h[1:]
	}
	return h, h[0].SinceMs <= ms
}

func (r *Registry) history(group, topic string) (h history) {
	if text := r.deps.Store.State.Note(topic, group, historySubject); text != "" && json.Unmarshal([]byte(text), &h) != nil {
		return history{{Lost: true}}
	}
	return h
}

// extendHistories returns the changes that add a group's present filters to its notes. It runs for
// each heartbeat, because a new master has not written the earlier ones.
func (r *Registry) extendHistories(group string, s *Settings) (changes []state.Change) {
	for topic, sub := range s.Subscriptions {
		if sub.Err != nil || rocketmq.IsLMQ(topic) || !r.deps.Meta.IsStored(topic) {
			continue
		}
		started := func() bool {
			return slices.ContainsFunc(r.deps.Store.State.OffsetsOfGroup(group), func(o state.QueueOffset) bool {
				return o.Topic == topic && o.Offset > 0
			})
		}
		if h, changed := r.history(group, topic).extend(periodOf(sub.Data), r.deps.Clock.NowMs(), started); changed {
			text, _ := json.Marshal(h) // It holds only numbers and valid text.
			changes = append(changes, state.NotePut(topic, group, historySubject, string(text)))
		}
	}
	return changes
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

// Selector returns a test of messages against the filters of a group, which may be offline. The test
// also returns the latest expression that excludes the message.
func (r *Registry) Selector(group, topic string) func(p message.Props, storedMs int64) (Selection, string) {
	h := r.history(group, topic)
	if len(h) == 0 {
		h = history{matchAll}
		if sub := r.Group(group).Subscription(topic); sub != nil { // Its heartbeat may not be applied yet.
			h = history{periodOf(sub.Data)}
		}
	}
	return func(props message.Props, storedMs int64) (_ Selection, excluding string) {
		periods, certain := h.since(storedMs)
		excluded := 0
		for _, p := range periods {
			if takes, known := r.takes(p, props); !known {
				certain = false
			} else if !takes {
				excluded, excluding = excluded+1, p.Expression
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
