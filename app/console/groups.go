package console

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/lag"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// clientTimeout bounds the wait for the reports of a group's consumers.
	clientTimeout    = 3 * time.Second
	maxListedReasons = 2
	minTrendTop      = 10
)

// noFigure stands where a number does not apply.
var noFigure = cell{Text: "–", Numeric: true}

var severityTones = map[lag.Severity]tone{
	lag.Idle: neutral, lag.Well: good, lag.Uncertain: neutral, lag.Warning: caution, lag.Critical: bad,
}

func showGroups(r *request) error {
	r.noteSavedGroup()
	r.Title = r.T("Consumers")
	r.RefreshSeconds = 10
	r.Actions = []cell{action("New consumer group", "/group/edit")}
	brokers, err := r.allGroups()
	if err != nil {
		return err
	}
	groups, err := status.ReadConsumers(r.ctx, r.admin, brokers, adminext.BacklogQuery{})
	if err != nil && len(groups) == 0 {
		return err
	}
	r.warn(err)
	r.Paused = r.Paused || slices.ContainsFunc(groups, func(g *lag.Group) bool { return g.Coarse })
	groups = slices.DeleteFunc(groups, func(g *lag.Group) bool { return !r.matches(g.Group) })
	lag.SortWorstFirst(groups)
	switch r.text("sort") {
	case "lag":
		slices.SortStableFunc(groups, func(a, b *lag.Group) int { return cmp.Compare(b.Lag, a.Lag) })
	case "age": // An unknown age may be the greatest.
		slices.SortStableFunc(groups, func(a, b *lag.Group) int {
			return cmp.Compare(uint64(b.AgeMs), uint64(a.AgeMs))
		})
	case "name":
		slices.SortFunc(groups, func(a, b *lag.Group) int { return cmp.Compare(a.Group, b.Group) })
	}
	order := r.listChoice("Sort by", "sort", option{"", "Worst first"},
		option{"lag", "Lag in messages"}, option{"age", "Lag in time"}, option{"name", "Name"})
	r.add(block{Table: r.groupTable("page", groups), Form: getForm("Filter", r.textField("Name contains", "q"), order)})
	return nil
}

// groupTable shows one page of groups.
func (r *request) groupTable(parameter string, groups []*lag.Group) *table {
	t := newTable("Consumer group", "State", "Reason", "Lag", "Trend", "Oldest", "Produced/s", "Completed/s", "Clients")
	groups = paged(r, t, parameter, groups)
	for range gather(r, groups, func(g *lag.Group) (bool, error) { return true, g.Refine(r.ctx, r.admin) }) {
	}
	lag.AskLate(r.ctx, r.admin, groups)
	if r.text("sort") == "" {
		lag.SortWorstFirst(groups) // More is known about them now.
	}
	for _, g := range groups {
		findings := g.Diagnose()
		var reasons []string
		for _, f := range findings[:min(len(findings), maxListedReasons)] {
			if f.Format != "" {
				reasons = append(reasons, r.reason(f))
			}
		}
		produced, completed, _ := rates(g)
		explanation := wideProse(r.join(reasons...))
		t.add(groupLink(g.Group), findingBadge(findings[0]), explanation, lagCell(g), trendCell(g), r.ageCell(g),
			produced, completed, leastCell(!g.Denied && len(g.Silent) == 0, int64(g.Clients)))
	}
	return t
}

func findingBadge(f lag.Finding) cell { return badge(severityTones[f.Severity], label(f.State)) }

func (r *request) reason(f lag.Finding) string {
	args := slices.Clone(f.Args)
	for i, arg := range args {
		switch v := arg.(type) {
		case lag.Duration:
			args[i] = r.durationCell(time.Duration(v).Milliseconds()).Text
		case status.Reason:
			args[i] = r.explain(v)
		}
	}
	return r.withCode(label(f.Format), args...)
}

// durationCell shows a negative duration as unknown.
func (r *request) durationCell(ms int64) cell {
	if ms < 0 {
		return unknownCell()
	}
	words := strings.Fields(lag.Duration(time.Duration(ms) * time.Millisecond).String())
	for i := 1; i < len(words); i += 2 {
		words[i] = r.T(label(words[i]))
	}
	return cell{Text: strings.Join(words, " "), Numeric: true}
}

// countCell shows a count, unless that is negative or not known.
func countCell(known bool, n int64) cell {
	if !known || n < 0 {
		return unknownCell()
	}
	return toCell(n)
}

// leastCell shows a count of which a part may be missing.
func leastCell(complete bool, n int64) cell {
	c := countCell(complete || n > 0, n)
	if !complete && n > 0 {
		c.Text = "≥ " + c.Text
	}
	return c
}

func lagCell(g *lag.Group) cell { return leastCell(g.LagKnown(), g.Lag) }

func (r *request) ageCell(g *lag.Group) cell {
	switch {
	case !g.LagKnown():
		return unknownCell()
	case g.Lag == 0:
		return noFigure
	}
	return r.durationCell(g.AgeMs)
}

func trendCell(g *lag.Group) cell {
	if !g.LagKnown() || g.Rates == nil || len(g.Trend) == 1 {
		return cell{Text: "–"}
	}
	if lag := float64(g.Lag); len(g.Trend) == 0 {
		return sparkline([]float64{lag, lag}, 2*lag)
	}
	var points []float64
	for _, n := range g.Trend {
		points = append(points, float64(n))
	}
	// The lag that a group has between two commits must not fill the picture.
	return sparkline(points, max(g.Rates.Produced*adminext.LateMs/1000, minTrendTop))
}

// rates returns NaN for unknown ones.
func rates(g *lag.Group) (produced, completed, failed float64) {
	if g.Rates == nil || !g.LagKnown() {
		return math.NaN(), math.NaN(), math.NaN()
	}
	return g.Rates.Produced, g.Rates.Completed, g.Rates.Failed
}

// readGroup returns the group of the parameter "group". If there is none, it suggests others.
func (r *request) readGroup() (*lag.Group, error) {
	name := r.text("group")
	brokers, err := r.allGroups()
	if err != nil {
		return nil, err
	}
	var groups []*lag.Group
	if name != "" {
		groups, err = status.ReadConsumers(r.ctx, r.admin, brokers, lag.One(name))
	}
	if len(groups) == 0 {
		r.warn(err)
		return nil, r.missingGroup(name, err == nil)
	}
	r.warn(err)
	return groups[0], nil
}

func showGroup(r *request) error {
	r.Title = r.text("group")
	g, err := r.readGroup()
	if err != nil {
		return err
	}
	r.RefreshSeconds = 10
	r.Paused = r.Paused || g.Coarse
	if !g.Denied {
		r.Actions = []cell{
			action("Dead letters", href("/dead/group", "group", g.Group)),
			replayAction(g),
			action("Reset offsets", href("/reset", "group", g.Group)),
			action("Unsubscribe", href("/group/unsubscribe", "group", g.Group)),
			action("Edit", href("/group/edit", "group", g.Group)),
			button("Delete", href("/group/delete", "group", g.Group)),
		}
		r.warn(g.Refine(r.ctx, r.admin))
		r.addLiteLag(g)
		ctx, cancel := context.WithTimeout(r.ctx, clientTimeout)
		defer cancel()
		r.warn(ignoring(g.ReadClients(ctx, r.admin), code.NoPermission))
	}
	for _, f := range g.Diagnose() {
		detail := r.reason(f)
		if detail != "" {
			detail = "· " + detail
		}
		r.notify(severityTones[f.Severity], label(f.State), detail)
	}
	if g.Denied {
		return nil
	}
	produced, completed, failed := rates(g)
	summary := block{Facts: []fact{
		{"Lag", lagCell(g)}, {"Oldest", r.ageCell(g)}, {"Caught up", r.caughtUpCell(g)},
		{"Produced/s", produced}, {"Completed/s", completed}, {"Failed/s", failed},
		{"Waiting retries", leastCell(g.LagKnown() && g.IsDetailed() && !g.MoreRetries, g.Retries)},
		{"Missed messages", leastCell(!g.MoreMisses, adminclient.CountMissed(g.Misses))},
		{"Open dead letters", leastCell(len(g.Silent) == 0, g.DeadLetters)},
	}}
	r.Blocks = slices.Insert(r.Blocks, 0, summary)
	r.addGroupHour(g)
	r.noteGroupOverrides(r.admin.WithoutNeighbors(g.Brokers), g.Group)
	r.addMisses(g)
	r.addClients(g)
	r.addQueues(g)
	return nil
}

func (r *request) addClients(g *lag.Group) {
	t := newTable("Client", "Queues", "Lag", "Time per message (ms)", "Address", "Language", "Subscriptions")
	t.Empty = "No consumer is online."
	if g.Members == nil {
		t.Empty = "The clients could not be listed. That needs the right Get on the consumer group."
	} else if g.IsConsuming() {
		t.Empty = "Its consumer sends no heartbeats, so it is not listed."
	}
	slices.SortStableFunc(g.Members, func(a, b lag.Member) int { return cmp.Compare(b.Lag, a.Lag) })
	for _, m := range g.Members {
		queues := noFigure
		behind := noFigure
		duration := noFigure
		if !m.Reported {
			queues = unknownCell()
			behind = unknownCell()
		} else if m.Queues > 0 {
			queues = toCell(m.Queues)
			behind = toCell(m.Lag)
		}
		if m.ConsumeMs > 0 {
			duration = toCell(m.ConsumeMs)
		}
		t.add(link(m.ID, href("/client", "group", g.Group, "client", m.ID)), queues, behind, duration,
			m.Addr, m.Language, m.Subscriptions)
	}
	r.addTable("Clients", "clients", t)
}

func (r *request) addQueues(g *lag.Group) {
	queues := slices.DeleteFunc(g.Queues, func(q lag.Queue) bool { return q.Retry && q.Lag == 0 })
	slices.SortStableFunc(queues, func(a, b lag.Queue) int { return cmp.Compare(b.Lag, a.Lag) })
	t := newTable("Topic", "Broker", "Queue", "Offset", "Lag", "Oldest", "In flight", "Client")
	for _, q := range paged(r, t, "page", queues) {
		id := toCell(q.ID)
		offset := toCell(q.Offset)
		age := noFigure
		owner := toCell(strings.Join(q.Owners, ", "))
		if q.ID < 0 {
			id = cell{Label: "All"}
			offset = toCell("–")
		}
		if q.Lag > 0 {
			age = r.durationCell(q.AgeMs)
		}
		switch {
		case g.Orphaned(&q) && q.Lag > 0:
			owner = badge(bad, "No consumer")
		case g.Assigned && len(q.Owners) == 0 && !q.Logical:
			owner = toCell("–")
		case len(q.Owners) == 0:
			owner = unknownCell()
		}
		t.add(topicLink(q.Topic), q.Broker, id, offset, q.Lag, age, q.InFlight, owner)
	}
	r.add(block{Heading: r.T("Queues"), Table: t})
}

func showClient(r *request) error {
	r.Title = r.text("client")
	r.Actions = []cell{action("Consumer group", href("/group", "group", r.text("group")))}
	brokers, err := r.mastersWithNeighbors()
	if err != nil {
		return err
	}
	info, err := r.admin.RunningInfo(r.ctx, brokers, r.text("group"), r.text("client"), true)
	if err != nil {
		return err
	}
	t := newTable("Topic", "Successes per second", "Failures per second", "Duration (ms)")
	for _, topic := range slices.Sorted(maps.Keys(info.StatusTable)) {
		s := info.StatusTable[topic]
		t.add(topicLink(topic), s.ConsumeOKTPS, s.ConsumeFailedTPS, s.ConsumeRT)
	}
	r.addTable("Topics", "page", t)
	r.add(block{Heading: r.T("Thread stacks"), Text: tidyStacks(info.Jstack, r.text("group"))})
	r.addProperties(info.Properties)
	return nil
}
