package mqadmin

import (
	"cmp"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/admin/planner"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
)

// mqadmin sends the requests of Apache's tool, and scripts rely on their success. It therefore
// prints the planner's refusals as warnings, and leaves invalid definitions to the brokers.

// maxFindings bounds the warnings about one change.
const maxFindings = 20

// topicWrites is a change of topics on the selected masters.
type topicWrites struct {
	*planner.Cluster
	change  planner.Change
	spreads bool // It goes to all broker groups, and there are several.

	// These are by the name of a broker group.
	requests map[string][]body.TopicConfig
	failures map[string]error
}

// readTopics begins a change of one topic, or of any if the name is empty.
func (t *tool) readTopics(name string) *topicWrites {
	w := &topicWrites{requests: map[string][]body.TopicConfig{}, failures: map[string]error{}}
	var brokers, missing []adminclient.Broker
	if t.change != nil {
		brokers = adminclient.OnePerName(t.change.Brokers)
		missing = t.change.Missing
		w.spreads = len(t.change.Groups()) > 1
	} else {
		brokers = []adminclient.Broker{{Addr: t.opts.text("b")}}
	}
	if name == "" {
		w.Cluster = planner.ReadTopics(t.ctx, t.client, brokers, missing)
	} else {
		w.Cluster = planner.ReadTopic(t.ctx, t.client, brokers, missing, name)
	}
	return w
}

// request adds a request for one broker group, unless the topic must stay off that.
func (t *tool) request(w *topicWrites, g *planner.Group, c body.TopicConfig) {
	if g.Masterless() != nil {
		return
	}
	if w.spreads {
		kind, err := w.Spread(g, &c)
		if err != nil {
			w.failures[g.Name] = cmp.Or(w.failures[g.Name], err)
			return
		}
		if kind != "" {
			t.warnf("the %s topic %q keeps its broker groups, and is not put on %s", kind, c.TopicName, g.Name)
			return
		}
	}
	w.requests[g.Name] = append(w.requests[g.Name], c)
	if !strings.HasPrefix(c.TopicName, rocketmq.LMQPrefix) { // Brokers change no LMQ.
		w.change.PutTopic(g, c)
	}
}

// writeTopics calls put with the requests for each master. If one has taken them, it prints the
// findings of the plan.
func (t *tool) writeTopics(
	w *topicWrites, plan *planner.Plan, put func(*planner.Group, []body.TopicConfig) error,
) error {
	if w.spreads && plan.Refuses(planner.MovesValues) { // Only the brokers that hold keys would refuse.
		plan.Refusals = slices.DeleteFunc(plan.Refusals, func(f planner.Finding) bool {
			return f.Rule != planner.MovesValues
		})
		t.change.judged = true
		return plan.Err()
	}
	written := false
	err := t.changeMasters(func(b adminclient.Broker) error {
		g := w.Group(cmp.Or(b.Name, b.Addr))
		err := w.failures[g.Name]
		if err == nil {
			err = put(g, w.requests[g.Name])
		}
		written = written || err == nil
		return err
	})
	if written {
		t.warnOfPlan(plan)
	}
	return err
}

// brokerRefusesValues reports whether one of Castor's brokers would refuse a change because it holds
// keys of a compacted topic itself.
func (w *topicWrites) brokerRefusesValues(plan *planner.Plan) bool {
	for _, f := range plan.Refusals {
		for name, u := range plan.Updates {
			if g := w.Group(name); f.Rule == planner.MovesValues && g.Castor && u.Want[f.Key] != nil {
				if holds, _ := w.HasMessages(g, f.Key.Name, 0); holds {
					return true
				}
			}
		}
	}
	return false
}

// warnOfGroups prints the findings about consumer groups that a master has taken. have may be nil.
func (t *tool) warnOfGroups(
	b adminclient.Broker, have map[string]body.SubscriptionGroupConfig, requests ...body.SubscriptionGroupConfig,
) {
	var present planner.Cluster
	var change planner.Change
	g := present.Add(b, have)
	for _, c := range requests {
		change.PutGroup(g, c)
	}
	t.warnOfPlan(present.Plan(change))
}

// warnOfPlan prints the findings that the command has not printed yet.
func (t *tool) warnOfPlan(plan *planner.Plan) {
	plan.Ignore(planner.Invalid, planner.Unsupported, planner.StaticQueues)
	for _, f := range plan.Findings() {
		text := f.String()
		if len(t.findings) > maxFindings || slices.Contains(t.findings, text) {
			continue
		}
		t.findings = append(t.findings, text)
		if len(t.findings) > maxFindings {
			text = "further warnings are left out"
		}
		t.warnf("warning: %s", text)
	}
}
