package account

import (
	"cmp"
	"maps"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/store/state"
)

// Reporter lists what groups have missed. Its methods may block on the disk.
type Reporter struct {
	Service  *Service
	Progress kind.ProgressFunc
	// Topics returns, by group, the topics that groups consume. only is empty for all groups.
	Topics func(only []string) map[string][]string
}

// Selection chooses the misses of a group and a topic. An empty name chooses all.
type Selection = adminext.MissQuery

func selects(s Selection, k Key) bool {
	groupMatches := s.Group == "" || s.Group == k.Group
	topicMatches := s.Topic == "" || s.Topic == k.Topic
	return groupMatches && topicMatches
}

// Positions calls a function with the positions of groups in their topics.
type Positions func(func(group, topic string, positions []kind.Position))

// current reads the selected positions when it is called.
func (r *Reporter) current(s Selection) Positions {
	var only []string
	if s.Group != "" {
		only = []string{s.Group}
	}
	return func(visit func(group, topic string, positions []kind.Position)) {
		for group, topics := range r.Topics(only) {
			for _, topic := range topics {
				if selects(s, Key{Group: group, Topic: topic}) {
					visit(group, topic, r.Progress(group, topic))
				}
			}
		}
	}
}

// expired returns the ranges that have expired before their groups' offsets have reached them.
func (r *Reporter) expired(each Positions) map[Key]Skip {
	skips := map[Key]Skip{}
	each(func(group, topic string, positions []kind.Position) {
		for i := range positions {
			p := &positions[i]
			skip := Skip{Reason: adminext.Retention, Open: true}
			if p.Unsubscribed {
				skip.Reason = adminext.Unsubscribed
			} else if p.Unlisted {
				skip.Reason = adminext.RemovedQueue
			}
			skip.Begin, skip.End = p.Expired()
			if skip.Begin < skip.End && !rocketmq.IsSystemGroup(group) {
				skips[Key{Group: group, Topic: topic, QueueID: p.QueueID}] = skip
			}
		}
	})
	return skips
}

// skipSets returns the selected skip sets that are stored.
func (r *Reporter) skipSets(s Selection) map[Key]skipSet {
	all := map[Key]skipSet{}
	for k := range skipNotes.Keys(r.Service.Tables) {
		if selects(s, k) {
			all[k] = r.Service.applied(k)
		}
	}
	return all
}

// Missed returns the selected misses that nobody has dismissed, by group, topic, queue and offset.
func (r *Reporter) Missed(s Selection) []adminext.Miss { return r.missed(s, r.current(s)) }

// MissedAmong is Missed for all groups, whose positions have been read already.
func (r *Reporter) MissedAmong(all Positions) []adminext.Miss { return r.missed(Selection{}, all) }

func (r *Reporter) missed(s Selection, each Positions) (list []adminext.Miss) {
	if miss, isOpen := r.Service.Unclean(); isOpen && selects(s, everyGroup) {
		list = append(list, miss)
	}
	all := r.skipSets(s)
	for k, skip := range r.expired(each) {
		all[k] = r.withExpired(k, all[k], skip)
	}
	for _, k := range slices.SortedFunc(maps.Keys(all), compareKeys) {
		if k != everyGroup && r.Service.Meta.Group(k.Group) == nil {
			continue
		}
		for _, skip := range all[k] {
			if skip.Open {
				list = append(list, missOf(k, skip))
			}
		}
	}
	return list
}

// withExpired adds the expired messages from a group's offset on to its skip set. An operator who has dismissed
// the loss of a dropped queue has dismissed its later messages too, until a member asks for them.
func (r *Reporter) withExpired(k Key, l skipSet, added Skip) skipSet {
	isGivenUp := func(s Skip) bool { return s.Reason == adminext.Unsubscribed && !s.Open && s.End > added.Begin }
	sub, _ := r.Service.Tables.Subscription(k.Group, k.Topic)
	if added.Reason == adminext.Unsubscribed && !sub.Separate && slices.ContainsFunc(l, isGivenUp) {
		added.Open = false
	}
	return l.with(added)
}

func compareKeys(a, b Key) int {
	return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.QueueID, b.QueueID))
}

func missOf(k Key, s Skip) adminext.Miss {
	return adminext.Miss{
		Group: k.Group, Topic: k.Topic, QueueID: k.QueueID,
		Begin: s.Begin, End: s.End, Count: s.Count(), Reason: s.Reason, TimeMs: s.TimeMs,
	}
}

// Dismiss ends the report of the selected misses, and returns them once that is confirmed. The skip sets
// keep their ranges. A topic that is named, and whose application has left the group, then counts as dropped.
func (r *Reporter) Dismiss(s Selection) (list []adminext.Miss, _ error) {
	b := r.Service
	term := b.Journal.Active()
	keys := r.skipSets(s)
	expired := r.expired(r.current(s))
	for k := range expired {
		keys[k] = nil
	}
	err := b.Commit(term, func(e *Entry) {
		if miss, isOpen := b.Unclean(); isOpen && selects(s, everyGroup) {
			list = append(list, miss)
			e.dismissUnclean()
		}
		if sub, _ := b.Tables.Subscription(s.Group, s.Topic); sub.Separate && !b.Journal.Forked() {
			sub.Separate = false // The next heartbeat of a subscriber takes that back.
			e.Add(state.SubscriptionPut(s.Group, s.Topic, sub))
		}
		for _, k := range slices.SortedFunc(maps.Keys(keys), compareKeys) {
			e.edit(k, func(l skipSet) skipSet {
				l = r.withExpired(k, l, expired[k])
				for _, skip := range l {
					if skip.Open {
						list = append(list, missOf(k, skip))
					}
				}
				return l.dismissed()
			})
		}
	})
	if err != nil {
		return nil, err
	}
	b.Log.Info("on request, the missed messages of a consumer group (expired or skipped before it received them) "+
		"were dismissed and are no longer reported",
		zap.String("group", s.Group), zap.String("topic", s.Topic), zap.Int("ranges", len(list)))
	return list, nil
}
