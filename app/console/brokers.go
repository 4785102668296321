package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
)

var (
	stageLabels = map[string]label{
		adminext.Draining.String(): "Retiring: draining", adminext.Closed.String(): "Retiring: closed",
		adminext.Hidden.String(): "Retiring: hidden",
	}
	debtLabels = map[adminext.DebtKind]label{
		adminext.DebtLag: "Lag", adminext.DebtUnread: "Unread messages", adminext.DebtRetries: "Waiting retries",
		adminext.DebtLeases: "Unacknowledged messages", adminext.DebtTransactions: "Open transactions",
		adminext.DebtDiscarded: "Discarded transactions", adminext.DebtTimers: "Timer messages",
		adminext.DebtDelayed: "Delayed messages", adminext.DebtDeadLetters: "Dead letters",
		adminext.DebtInTransit: "In transit",
	}
)

func showBrokerGroups(r *request) error {
	r.Title = r.T("Broker groups")
	r.RefreshSeconds = 10
	report, states, err := r.readClusterWith(status.Options{Prober: &r.session.prober})
	if report == nil {
		return err
	}
	brokers := leaders(states)
	topics := map[string]int64{}
	retiring := map[string]string{}
	answered := r.eachTopicConfig(brokers, func(b adminclient.Broker, _ *body.TopicConfig, _ bool) { topics[b.Name]++ })
	for _, s := range states {
		retiring[s.Name] = cmp.Or(retiring[s.Name], s.Retirement)
	}
	t := newTable("Broker group", "State", "Reason", "Topics", "Replicas", "Sites", "Cluster")
	for _, g := range paged(r, t, "page", report.Groups) {
		count := topics[g.Name]
		counted := slices.Contains(answered, g.Name)
		lacksClustersTopics := counted && count == 0 && len(topics) > 0
		verdict, cause := report.JudgeGroup(&g)
		state := verdictBadge(verdict)
		reason := r.explain(cause)
		switch {
		case retiring[g.Name] != "":
			state = badge(caution, cmp.Or(stageLabels[retiring[g.Name]], "Retirement"))
		case verdict == status.GroupServing && lacksClustersTopics:
			state = badge(caution, "No topics")
			reason = r.T("To give it the cluster's topics, run: %s",
				asCode(cmdline.Build("castor group add %s", g.Name).String()))
		}
		zones := map[string]bool{}
		for _, replica := range g.Replicas {
			zones[replica.Zone] = true
		}
		delete(zones, "")
		t.add(g.Name, state, prose(reason), countCell(counted, count), r.replicasCell(g),
			cmp.Or(strings.Join(slices.Sorted(maps.Keys(zones)), ", "), "–"), g.Cluster)
	}
	r.add(block{Table: t})
	r.addDebts(slices.DeleteFunc(brokers, func(b adminclient.Broker) bool { return retiring[b.Name] == "" }))
	r.addHolds()
	r.addSites(states)
	return nil
}

// replicasCell counts the replicas that answer, and all. Only the controllers know all those of a group in their mode.
func (p *page) replicasCell(g status.GroupStatus) cell {
	live := 0
	isComplete := !g.ControllerMode
	for _, replica := range g.Replicas {
		isComplete = isComplete || replica.InSync != nil
		if replica.Error == "" {
			live++
		}
	}
	if !isComplete {
		return cell{Text: fmt.Sprint(live, " / ", p.T("Unknown")), Numeric: true}
	}
	return cell{Text: fmt.Sprint(live, " / ", len(g.KnownReplicas())), Numeric: true}
}

// addDebts lists what retiring groups still owe.
func (r *request) addDebts(retiring []adminclient.Broker) {
	for b, report := range askEach(r, retiring, r.admin.Retirement) {
		if report.Trouble != "" {
			r.notify(bad, "Messages are not being handed over.", b.Name+": "+r.sentence(report.Trouble))
		}
		t := newTable("Kind", "Topic", "Consumer group", "Messages", "Waited for")
		t.Empty = "Nothing was found, but the log changed during the count."
		if report.Exact {
			t.Empty = "Nothing is left on it."
		}
		for _, d := range paged(r, t, "debts", report.Debts) {
			topic := toCell("–")
			group := toCell("–")
			waited := label("Yes")
			if d.Topic != "" {
				topic = topicLink(d.Topic)
			}
			if d.Group != "" {
				group = groupLink(d.Group)
			}
			if report.Retirement.Excuses(d) {
				waited = "No"
			}
			t.add(cell{Label: cmp.Or(debtLabels[d.Kind], "Unknown")}, topic, group, d.Count, cell{Label: waited})
		}
		r.add(block{Heading: r.T("What is left on %s", b.Name), Table: t})
	}
}

// addHolds lists the topics whose sends fail until a group has been added or retired.
func (r *request) addHolds() {
	holds, err := r.admin.Holds(r.ctx)
	r.warn(err)
	if len(holds) == 0 {
		return
	}
	t := newTable("Topic", "Held until this command ends")
	for _, topic := range slices.Sorted(maps.Keys(holds)) {
		t.add(topicLink(topic), prose(asCode(fmt.Sprint(adminclient.HoldCommand(holds[topic])))))
	}
	r.addTable("Held sends", "holds", t)
}

func (r *request) addSites(states []*brokerState) {
	type site struct{ replicas, masters, inSync, unknown int64 }
	sites := map[string]site{}
	for _, s := range states {
		z := sites[s.replica.Zone]
		z.replicas++
		if s.replica.Error == "" && s.replica.Master {
			z.masters++
		}
		isInSet := s.replica.InSync != nil && *s.replica.InSync
		isInSync := s.replica.Master || isInSet
		if s.replica.Error == "" && isInSync {
			z.inSync++
		} else if s.replica.Error == "" && s.replica.InSync == nil { // Only controllers know it.
			z.unknown++
		}
		sites[s.replica.Zone] = z
	}
	t := newTable("Site", "Replicas", "In sync", "Masters")
	t.Empty = "No broker has a brokerZone."
	for _, name := range slices.Sorted(maps.Keys(sites)) {
		z := sites[name]
		if name != "" {
			t.add(name, z.replicas, leastCell(z.unknown == 0, z.inSync), z.masters)
		} else if len(sites) > 1 { // A replica that is down does not give its zone.
			t.add(cell{Label: "None, or down"}, z.replicas, leastCell(z.unknown == 0, z.inSync), z.masters)
		}
	}
	r.addTable("Sites", "sites", t)
}
