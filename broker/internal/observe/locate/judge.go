package locate

import (
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
)

// judge returns one match for each record of a family that is stored or pending. If there is none,
// the newest record says how the message has ended.
func (x *search) judge(f *family) (matches []adminext.Match) {
	var ended []adminext.Match
	for _, r := range f.sent() {
		m, live := x.stateOf(r)
		switch {
		case !x.rights.Topic(r.topic, rocketmq.TopicIs(r.StoredIn, rocketmq.Undecided)):
		case !live:
			ended = append(ended, m)
		case m.State == adminext.Stored:
			x.addGroups(&m, f, r)
			fallthrough
		default:
			matches = append(matches, m)
		}
	}
	if len(matches) == 0 {
		var m adminext.Match
		if len(ended) > 0 {
			m = ended[len(ended)-1]
		} else {
			m = matchOf(f.seeds[0])
			m.Topic = f.topic
			m.State = adminext.Unknown
			m.Reason = adminext.NoOriginal
		}
		x.addGroups(&m, f, nil)
		matches = append(matches, m)
	}
	if f.incomplete {
		return doubt(matches, adminext.NoIndex)
	}
	return matches
}

func matchOf(r *record) adminext.Match {
	m := adminext.Match{ID: r.id, Topic: r.topic, Place: r.Place}
	if !r.foreign {
		m.Keys = r.prop(message.PropKeys)
		m.Tag = r.prop(message.PropTags)
	}
	return m
}

// stateOf describes a record by itself. Unless it is live, its State is true only if no later record
// has taken its place.
func (x *search) stateOf(r *record) (m adminext.Match, live bool) {
	m = matchOf(r)
	switch {
	case r.outbound:
		m.State = adminext.Moved
	case r.gone:
		m.State = adminext.Expired
	case r.StoredIn == rocketmq.TimerTopic:
		var err error
		m.DueMs, live, err = x.Timers.Lookup(r.Position, r.props)
		m.State = adminext.Recalled
		if live {
			m.State = adminext.Waiting
		} else if err != nil {
			x.report(err)
			m.State = adminext.Unknown
			m.Reason = adminext.NoIndex
		}
	case r.StoredIn == rocketmq.ScheduleTopic:
		m.DueMs, live = x.delayOf(r)
		if live {
			m.State = adminext.Waiting
		} else {
			m.State = adminext.Expired // Its topic was deleted before it was due.
		}
	case rocketmq.TopicIs(r.StoredIn, rocketmq.Undecided):
		m.ProducerGroup = r.prop(message.PropProducerGroup)
		m.Checks, live = x.Transactions.Lookup(r.Position)
		switch {
		case r.StoredIn == rocketmq.CheckMaxTopic:
			m.State = adminext.Discarded
		case live:
			m.State = adminext.Undecided
		default:
			m.State = adminext.RolledBack
		}
	default:
		m.State = adminext.Stored
		live = true
	}
	endedUndelivered := m.State == adminext.Recalled || m.State == adminext.RolledBack
	if endedUndelivered && x.Meta.Topic(r.destination) == nil {
		m.State = adminext.Expired // The deletion of its topic has ended it.
	}
	return m, live
}

// delayOf returns the due time of a record with a delay level, and reports whether it still waits.
func (x *search) delayOf(r *record) (dueMs int64, waiting bool) {
	level := r.QueueID + 1
	delivered, _ := x.Tables.DelayOffset(level)
	return r.StoredMs + x.Store.DelayOf(int(level)).Milliseconds(), r.Offset >= delivered
}

// doubt withdraws the states that rest on the absence of a later copy.
func doubt(matches []adminext.Match, reason adminext.Reason) []adminext.Match {
	final := []adminext.State{adminext.Recalled, adminext.RolledBack, adminext.Expired, adminext.Consumed}
	for i := range matches {
		m := &matches[i]
		if slices.Contains(final, m.State) {
			m.State = adminext.Unknown
			m.Reason = reason
		}
		for j := range m.Groups {
			if g := &m.Groups[j]; slices.Contains(final, g.State) {
				g.State = adminext.Unknown
				g.Reason = reason
			}
		}
	}
	return matches
}
