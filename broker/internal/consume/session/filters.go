package session

import (
	"maps"
	"math"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

// saveFilters writes a group's SQL92 expressions to the state, where tools read them (Java:
// ConsumerFilterManager). Pulls use the compiled Subscription instead. It also writes the given changes.
func (r *Registry) saveFilters(o limits.Owner, group string, old, next *Settings, changes []state.Change) {
	term := r.deps.Journal.Accepting()
	if term == nil {
		return
	}
	if old != nil && maps.Equal(old.Subscriptions, next.Subscriptions) {
		r.appendFilters(term, group, changes)
		return
	}
	now := r.deps.Clock.NowMs()
	for topic, s := range next.Subscriptions {
		// Rows for a topic that does not exist would never be deleted.
		if IsTag(s.Data.ExpressionType) || !r.deps.Meta.IsStored(topic) {
			continue
		}
		f, known := r.deps.Tables.Filter(topic, group)
		live := known && !f.Dead()
		upToDate := live && s.Data.SubVersion <= f.ClientVersion
		switch {
		case s.Err != nil && live:
			changes = append(changes, state.FilterDead(topic, group, now))
		case s.Err == nil && !upToDate && r.admitsFilter(o, group, s.Data):
			changes = append(changes, state.FilterPut(&state.Filter{
				Topic: topic, ConsumerGroup: group, BornTime: now, ClientVersion: s.Data.SubVersion,
				Expression: s.Data.SubString, ExpressionType: s.Data.ExpressionType,
			}))
		}
	}
	if old != nil {
		for topic, s := range old.Subscriptions {
			if !IsTag(s.Data.ExpressionType) && next.Subscriptions[topic] == nil {
				changes = append(changes, state.FilterDead(topic, group, now))
			}
		}
	}
	r.appendFilters(term, group, changes)
}

// admitsFilter reports whether an owner has room for the row of an SQL92 expression.
func (r *Registry) admitsFilter(o limits.Owner, group string, d *body.SubscriptionData) bool {
	formerBytes := 0
	if f, known := r.deps.Tables.Filter(d.Topic, group); known {
		formerBytes = len(f.Expression)
	}
	row := meta.Addition{Part: meta.FilterPart, Group: group, Topic: d.Topic}
	return r.deps.Meta.AdmitText(o, row, formerBytes, len(d.SubString)) == nil
}

// retireFilters marks the filters of a group that went offline as dead.
func (r *Registry) retireFilters(group string) {
	term := r.deps.Journal.Accepting()
	if term == nil {
		return
	}
	var changes []state.Change
	now := r.deps.Clock.NowMs()
	for _, f := range r.deps.Tables.FiltersOfGroup(group) {
		if !f.Dead() {
			changes = append(changes, state.FilterDead(f.Topic, group, now))
		}
	}
	r.appendFilters(term, group, changes)
}

func (r *Registry) appendFilters(term *journal.Term, group string, changes []state.Change) {
	if len(changes) == 0 {
		return
	}
	if err := r.appendChanges(term, changes...); err != nil {
		r.deps.Log.Warn("cannot store the subscription filters of a consumer group; admin tools may show outdated ones",
			zap.String("group", group), zap.Error(err))
	}
}

// OnlyFilter returns the filter with which all members of a group read a topic, or last did. It returns nil if
// they differ, if it is unknown, or if they take every message.
func (r *Registry) OnlyFilter(group, topic string) *Subscription {
	inUse := r.history(group, topic).since(math.MaxInt64)
	if len(inUse) != 1 || inUse[0].Lost || inUse[0] == matchAll {
		return nil
	}
	data := &body.SubscriptionData{SubString: inUse[0].Expression}
	if inUse[0].SQL {
		data.ExpressionType = TypeSQL
	}
	return r.compile(data)
}
