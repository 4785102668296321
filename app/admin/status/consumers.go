package status

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/lag"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
	"github.com/castor-mq/castor/remoting/code"
)

// This file joins the figures of consumer groups with their alerts, so that lag.Group.Verdict knows both.

// maxListedConsumers bounds Consumers.Troubled.
const maxListedConsumers = 10

// Consumers lists the consumer groups that are behind or in trouble, unless their lag is excused. Only an alert
// changes the verdict on the cluster, so that a consumer's restart does not.
type Consumers struct {
	// Troubled begins with the worst. More counts those that are left out.
	Troubled []ConsumerVerdict `json:"troubled,omitempty"`
	More     int               `json:"more,omitempty"`

	err error // Why some may be missing.
}

// ConsumerVerdict is the verdict on one consumer group.
type ConsumerVerdict struct {
	Name   string `json:"name"`
	State  string `json:"state"`
	Reason string `json:"reason"`

	Finding lag.Finding `json:"-"` // State and Reason are its English.
}

// String returns the verdict as one line.
func (v ConsumerVerdict) String() string { return fmt.Sprintf("%s: %s: %s", v.Name, v.State, v.Reason) }

// ReadConsumers is lag.Read with the alerts about each group. A user who may not read the alerts of the cluster gets
// only the figures.
func ReadConsumers(
	ctx context.Context, c *adminclient.Client, brokers []adminclient.Broker, q adminext.BacklogQuery,
) ([]*lag.Group, error) {
	groups, err := lag.Read(ctx, c, brokers, q)
	if len(groups) == 0 {
		return groups, err
	}
	var s survey
	for _, b := range c.WithoutNeighbors(brokers) {
		hasAnswered := b.Addr != "" && !slices.Contains(groups[0].Silent, b.Name)
		if hasAnswered {
			s.brokers = append(s.brokers, &brokerReport{Broker: b})
		}
	}
	cluster.Parallel(s.brokers, func(_ int, b *brokerReport) { b.unchecked = askAlerts(ctx, c, b) })
	f := &findings{survey: s}
	for _, b := range s.brokers {
		f.conditions = append(f.conditions, b.alerts.Conditions...)
		f.addRemarks(b.Addr, b.alerts.Remarks)
		for _, g := range groups {
			g.AlertsWithheld = g.AlertsWithheld || isRefusal(b.unchecked)
		}
		isWithheld := isRefusal(b.unchecked) || adminclient.Code(b.unchecked) == code.RequestCodeNotSupported
		if b.unchecked != nil && !isWithheld {
			err = errors.Join(err, b.unchecked)
		}
	}
	f.addAlerts(groups)
	return groups, err
}

// addAlerts gives each consumer group the alerts that concern it.
func (f *findings) addAlerts(groups []*lag.Group) {
	byName := make(map[string]*lag.Group, len(groups))
	for _, g := range groups {
		byName[g.Group] = g
	}
	var alerts []Alert
	for _, c := range f.merged() {
		if byName[c.Subject] != nil && alertrule.ConcernsConsumerGroup(c) {
			alerts = append(alerts, f.newAlert(c))
		}
	}
	slices.SortStableFunc(alerts, compareUrgency)
	for _, a := range alerts {
		g := byName[a.Subject]
		g.Alerts = append(g.Alerts, lag.Alert{
			Name: a.Name, Critical: a.Severity == alertrule.Critical, Summary: a.Summary, Remedy: a.Remedy,
		})
	}
	for _, c := range f.sortedRemarks() {
		if g := byName[c.Subject]; g != nil && f.offersUnsubscribe(c) {
			g.GiveUps = append(g.GiveUps, unsubscribeCommand(c))
		}
	}
}

// JudgeConsumers reads the consumer groups on those of Castor's masters that have answered for a result of Read.
// The status reports the other masters.
func (s *Status) JudgeConsumers(ctx context.Context, c *adminclient.Client) Consumers {
	var masters []adminclient.Broker
	for _, g := range s.Groups {
		if m := g.master(); m != nil && m.State.IsCastor {
			masters = append(masters, adminclient.Broker{Cluster: g.Cluster, Name: g.Name, Addr: m.Addr})
		}
	}
	if len(masters) == 0 {
		return Consumers{}
	}
	groups, err := lag.Read(ctx, c, masters, adminext.BacklogQuery{})
	s.found.addAlerts(groups)
	groups = troubled(groups)
	lag.AskLate(ctx, c, groups[:min(len(groups), maxListedConsumers)])
	groups = troubled(groups) // Some may have recovered before they were asked again.
	listed := groups[:min(len(groups), maxListedConsumers)]
	result := Consumers{More: len(groups) - len(listed), err: err}
	for _, g := range listed {
		v := g.Verdict()
		result.Troubled = append(result.Troubled, ConsumerVerdict{g.Group, v.State, v.String(), v})
	}
	return result
}

// troubled keeps the groups that are behind or in trouble, the worst first.
func troubled(groups []*lag.Group) []*lag.Group {
	groups = slices.DeleteFunc(groups, func(g *lag.Group) bool {
		return g.Excused || g.Verdict().Severity < lag.Warning
	})
	lag.SortWorstFirst(groups)
	return groups
}

// AddConsumers completes a status with a result of JudgeConsumers.
func (s *Status) AddConsumers(c Consumers) {
	s.Consumers = c
	if c.err != nil {
		s.Unchecked = append(s.Unchecked, reasonf("the consumer groups: %v", reasonOf(c.err)))
	}
}
