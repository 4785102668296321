package retire

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

// Report counts what the group owes by this replica's log. It may block on the disk.
func (s *Service) Report() (*adminext.RetirementReport, error) { return s.Preview(nil) }

// Preview is Report as it would be after Set(*proposal), with the refusal that Set would meet. The
// report still names the present retirement. proposal may be nil.
func (s *Service) Preview(proposal *adminext.Retirement) (*adminext.RetirementReport, error) {
	applied := s.Store.Dispatched()
	p, _ := s.State.view()
	report := &adminext.RetirementReport{Retirement: p.Retirement}
	r := cmp.Or(proposal, &p.Retirement)
	if proposal != nil {
		_, err := s.draftPlan(*proposal)
		if refusal, ok := errors.AsType[*code.Error](err); ok {
			report.Refusal = refusal.Remark
		} else if err != nil {
			return nil, err
		}
	}
	c := kind.Census{Counts: map[adminext.Debt]int64{}, Consumers: map[string][]string{}}
	s.listConsumers(c, r)
	// Messages go from their kinds to the queues, so in this order one that moves is not left out.
	var err error
	for _, k := range *s.Kinds {
		if k.Owes != nil {
			err = cmp.Or(err, k.Owes(c))
		}
		if k.Leaves != nil {
			report.Left = append(report.Left, k.Leaves()...)
		}
	}
	if err := cmp.Or(err, s.countQueues(c, r)); err != nil {
		return nil, err
	}
	report.Exact = s.CommitLog.Appended() == applied && !s.Journal.Forked() && !s.Store.Joining()
	listed := map[adminext.Debt]int64{}
	for d, count := range c.Counts {
		d.Group, d.Topic = s.Meta.ListedAs(d.Group, d.Topic)
		listed[d] += count
	}
	for d, count := range listed {
		d.Count = count
		report.Debts = append(report.Debts, d)
	}
	slices.SortFunc(report.Debts, func(a, b adminext.Debt) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Group, b.Group),
			cmp.Compare(a.Heir, b.Heir))
	})
	if trouble := s.trouble.Load(); trouble != nil {
		report.Trouble = (*trouble).Error()
	}
	return report, nil
}

// Owes implements kind.Service.Owes for the outboxes.
func (s *State) Owes(c kind.Census) error {
	p, outboxes := s.view()
	for i, o := range outboxes {
		c.Add(adminext.Debt{Kind: adminext.DebtInTransit, Heir: p.Heirs[i]}, int64(len(o.Waiting)))
	}
	return nil
}

// consumers returns the applications' groups that subscribe to a topic or have the given offsets in it.
// Replicas differ in their subscribers, so an ignored one must not hide that a topic is unread.
func (s *Service) consumers(
	topic string, online []string, offsets []state.QueueOffset, r *adminext.Retirement,
) []string {
	groups := append(slices.DeleteFunc(slices.Clone(online), r.Ignores), s.Meta.BoundGroups(topic)...)
	for _, o := range offsets {
		groups = append(groups, o.Group)
	}
	slices.Sort(groups)
	return slices.DeleteFunc(slices.Compact(groups), rocketmq.IsSystemGroup)
}

// isConsumed reports whether a retirement waits for any of a topic's consumer groups.
func isConsumed(groups []string, r *adminext.Retirement) bool {
	return slices.ContainsFunc(groups, func(group string) bool { return !r.Ignores(group) })
}

// listConsumers fills in c.Consumers.
func (s *Service) listConsumers(c kind.Census, r *adminext.Retirement) {
	online := s.Subscribers()
	offsets := map[string][]state.QueueOffset{}
	for o := range s.Tables.Offsets() {
		offsets[o.Topic] = append(offsets[o.Topic], o)
	}
	for _, config := range s.Meta.Topics() {
		if topic := config.TopicName; !s.Meta.IsSystemTopic(topic) && !rocketmq.TopicIs(topic, rocketmq.System) {
			c.Consumers[topic] = s.consumers(topic, online[topic], offsets[topic], r)
		}
	}
}

// countQueues counts the messages that are in the queues of applications' topics, and not consumed.
func (s *Service) countQueues(c kind.Census, r *adminext.Retirement) (err error) {
	for _, o := range s.Tables.AllOffsets() {
		if s.Meta.IsImplied(o.Topic) && !rocketmq.IsSystemGroup(o.Group) { // It has one queue, and is in no list.
			err = cmp.Or(err, s.countLag(c, o.Group, o.Topic))
		}
	}
	for topic, groups := range c.Consumers {
		switch queues := s.Queues.Topic(topic); {
		case queues == nil:
		case strings.HasPrefix(topic, message.DLQPrefix) && !isConsumed(groups, r):
			for _, q := range queues.Queues() {
				spans, failure := s.openLetters(q)
				for _, span := range spans {
					c.Add(adminext.Debt{Kind: adminext.DebtDeadLetters, Topic: topic}, span.end-span.begin)
				}
				err = cmp.Or(err, failure)
			}
		case len(groups) == 0:
			err = cmp.Or(err, s.countLag(c, "", topic))
		default:
			for _, group := range groups {
				err = cmp.Or(err, s.countLag(c, group, topic))
			}
		}
	}
	return err
}

// countLag counts what a consumer group has yet to consume of a topic. The group is empty if the topic
// has none.
func (s *Service) countLag(c kind.Census, group, topic string) (err error) {
	_, original := receipt.SplitTopic(group, topic)
	lag := adminext.Debt{Kind: adminext.DebtLag}
	leases := adminext.Debt{Kind: adminext.DebtLeases}
	lag.Group, lag.Topic = s.Meta.ListedAs(group, topic) // There can be millions of LMQs.
	leases.Group, leases.Topic = s.Meta.ListedAs(group, original)
	if name, ok := strings.CutPrefix(topic, message.RetryPrefix); ok {
		name, _, _ = strings.Cut(name, "+")
		lag.Kind = adminext.DebtRetries
		lag.Group = cmp.Or(group, append(s.Meta.RetryOwners(name), name)[0])
	} else if group == "" {
		lag.Kind = adminext.DebtUnread
	}
	for _, p := range s.Progress(group, topic) {
		if p.InTransit { // Its kind counts it, once for all consumer groups.
			continue
		}
		if reset, pending := s.Tables.Reset(group, topic, p.QueueID); pending {
			p.Committed = reset
		}
		c.Add(lag, p.End-max(p.Committed, p.Min))
		c.Add(leases, p.PassedLeases)
		err = cmp.Or(err, p.Err)
	}
	return err
}
