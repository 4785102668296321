package locate

import (
	"slices"

	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/message/filter"
)

type selector func(p message.Props, position int64) (session.Selection, string)

// addGroups adds the states of a stored message in its groups. A group's newest retry or dead letter
// decides, if it has one. original is nil if only such copies are left.
func (x *search) addGroups(m *adminext.Match, f *family, original *record) {
	states := map[string]adminext.GroupState{}
	if original != nil {
		for _, group := range x.groupsOf(original.topic) {
			states[group] = x.inTopic(group, original)
		}
		for name, at := range original.lmqs {
			for _, group := range x.groupsOf(name) {
				if old, known := states[group]; !known || old.State == adminext.Consumed {
					states[group] = x.inQueue(offset.Key{Group: group, Topic: name}, at)
				}
			}
		}
	}
	newest, wasDead := f.newestCopies(original)
	for group, r := range newest {
		if x.shows(group) {
			s := x.ofCopy(r)
			s.Copy = &r.Place
			s.WasDead = wasDead[group] && !r.isDeadLetter()
			s.Retries = max(0, r.retries+s.Retries)
			states[group] = s
		}
	}
	if _, known := states[x.query.Group]; !known && x.query.Group != "" && original != nil {
		s := adminext.GroupState{State: adminext.Stored, Reason: adminext.Unsubscribed}
		if x.mayStartAfter(x.query.Group, original) {
			s.Reason = adminext.NotStarted
		}
		states[x.query.Group] = s
	}
	for group, s := range states {
		s.Group = group
		if s.Reason == "" && s.State.Awaited() && x.Sessions.Group(group) == nil {
			s.Reason = adminext.Offline
		}
		m.Groups = append(m.Groups, s)
	}
	slices.SortFunc(m.Groups, adminext.CompareGroups)
	m.MoreGroups = max(0, len(m.Groups)-adminext.MaxGroups)
	m.Groups = m.Groups[:len(m.Groups)-m.MoreGroups]
}

// inTopic returns the state of a message that has no copy for a group.
func (x *search) inTopic(group string, r *record) adminext.GroupState {
	if lite := meta.LiteGroupOf(x.Meta.Group(group)); lite.Parent == r.topic {
		name := r.prop(rocketmq.PropLiteTopic)
		if at, indexed := r.lmqs[rocketmq.LiteQueue(r.topic, name)]; indexed {
			return x.Lite.Locate(group, lite, name, at, r.Position+r.size)
		}
		return adminext.GroupState{State: adminext.Stored, Reason: adminext.Unsubscribed}
	}
	k := offset.Key{Group: group, Topic: r.topic, QueueID: r.QueueID}
	s := x.inQueue(k, r.Offset)
	online := x.Sessions.Group(group)
	switch {
	case online.Broadcasting(), online == nil && x.Offsets.WasBroadcast(k), x.Sessions.SetToBroadcast(group):
		s = adminext.GroupState{State: adminext.Unknown, Reason: adminext.Broadcast}
	case s.State == adminext.Stored && x.Sessions.Unsubscribed(group, r.topic):
		s.Reason = adminext.Unsubscribed
	case s.State == adminext.Stored && x.mayStartAfter(group, r):
		s.Reason = adminext.NotStarted
	}
	switch selection, expression := x.selector(group, r.topic)(r.props, r.Position); {
	case s.Reason == adminext.MemberFilter:
	case selection == session.Excluded:
		cause := filterError(expression, r.props)
		return adminext.GroupState{State: adminext.Filtered, Filter: expression, FilterError: cause}
	case selection == session.Uncertain && s.State == adminext.Consumed:
		return adminext.GroupState{State: adminext.Unknown, Reason: adminext.FilterChanged, Filter: expression}
	}
	return s
}

// filterError says why an SQL92 expression cannot be evaluated for a message. It returns "" if it can, and
// for a list of tags.
func filterError(expression string, p message.Props) string {
	expr, err := filter.Compile(expression)
	if err != nil {
		return ""
	}
	if _, err := expr.Eval(p); err != nil {
		return err.Error()
	}
	return ""
}

// mayStartAfter reports whether startNewGroupsAtEnd can make an offline group skip a message. Only
// its consumers will say where they want to start.
func (x *search) mayStartAfter(group string, r *record) bool {
	if !x.Config().StartNewGroupsAtEnd || x.Sessions.Group(group) != nil {
		return false
	}
	k := offset.Key{Group: group, Topic: r.topic, QueueID: r.QueueID}
	_, started := x.Offsets.Committed(k)
	start, _, known := x.Offsets.StartOf(k)
	isOwed := known && r.Offset >= start
	return !started && !isOwed
}

func (x *search) selector(group, topic string) selector {
	k := identity{topic, group}
	if x.selectors[k] == nil {
		x.selectors[k] = x.Sessions.Selector(group, topic)
	}
	return x.selectors[k]
}

// inQueue compares an offset with the progress of a group that pulls or pops.
func (x *search) inQueue(k offset.Key, at int64) adminext.GroupState {
	// The offset is read first. It passes a popped message only when that has a lease.
	committed, _ := x.Offsets.Committed(k)
	switch d := x.Pops.Delivery(k.Group, k.Topic, k.QueueID, at); {
	case d.Leased:
		return adminext.GroupState{State: adminext.InFlight, UntilMs: d.UntilMs, Retries: d.Redeliveries}
	case d.Behind != nil:
		return adminext.GroupState{State: adminext.Stored, Behind: d.Behind}
	case d.QueueFull && x.Sessions.Group(k.Group) != nil: // Otherwise the reason is that it is offline.
		return adminext.GroupState{State: adminext.Stored, Reason: adminext.QueueFull}
	case d.Acknowledged || at < committed:
		switch skip, skipped := x.Offsets.Account.Skipped(k, at); {
		case !skipped:
			return adminext.GroupState{State: adminext.Consumed}
		case !skip.Exact():
			return adminext.GroupState{State: adminext.Unknown, Reason: adminext.MaybeSkipped}
		case skip.Reason.Missed() && skip.Reason != adminext.Reset:
			return adminext.GroupState{State: adminext.Missed, Reason: skip.Reason}
		default:
			return adminext.GroupState{State: adminext.Skipped, Reason: skip.Reason}
		}
	case at < x.Offsets.PullOffset(k.Group, k.Topic, k.QueueID) && x.Sessions.Group(k.Group) != nil:
		return adminext.GroupState{State: adminext.InFlight}
	}
	return adminext.GroupState{State: adminext.Stored}
}

// ofCopy returns the state of a retry or a dead letter.
func (x *search) ofCopy(r *record) adminext.GroupState {
	switch m, live := x.stateOf(r); {
	case m.State == adminext.Waiting:
		return adminext.GroupState{State: adminext.Retried, UntilMs: m.DueMs}
	case m.State == adminext.Moved || m.State == adminext.Unknown:
		return adminext.GroupState{State: m.State, Reason: m.Reason}
	case !live:
		return adminext.GroupState{State: adminext.Expired}
	case r.isDeadLetter():
		return adminext.GroupState{State: x.DeadLetters.State(r.group, r.QueueID, r.Offset)}
	}
	s := x.inQueue(offset.Key{Group: r.group, Topic: r.StoredIn, QueueID: r.QueueID}, r.Offset)
	if s.State == adminext.Stored {
		s.State = adminext.Retried
	}
	return s
}
