package mqadmin

import (
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/remoting/body"
)

// mqadmin sends the requests of Apache's tool, and scripts rely on their success. It therefore
// prints the planner's refusals as warnings, and leaves invalid definitions to the brokers.

// maxFindings bounds the warnings about one change.
const maxFindings = 20

// request adds a request for one broker group, unless the topic must stay off that.
func (t *tool) request(w *change.TopicRequests, g *planner.Group, c body.TopicConfig) {
	if kind := w.Add(g, c); kind != "" {
		t.warnf("the %s topic %q keeps its broker groups, and is not put on %s", kind, c.TopicName, g.Name)
	}
}

// writeTopics sends the requests, and calls sent for each master that has taken them. If one has,
// it prints the findings of the plan.
func (t *tool) writeTopics(
	w *change.TopicRequests, plan *planner.Plan, sent func(*planner.Group, []body.TopicConfig), cases ...change.Case,
) error {
	change.Mqadmin.Review(plan, cases...)
	w.Sent = sent
	written := false
	editor := t.editor()
	editor.Done = func(adminclient.Broker) { written = true }
	err := editor.PutTopics(t.ctx, w, plan)
	if written {
		t.warnOfPlan(plan)
	}
	return err
}

// warnOfGroups prints the findings about consumer groups that a master has taken. have may be nil.
func (t *tool) warnOfGroups(
	b adminclient.Broker, have map[string]body.SubscriptionGroupConfig, requests ...body.SubscriptionGroupConfig,
) {
	var present planner.Cluster
	var wanted planner.Change
	g := present.Add(b, have)
	for _, c := range requests {
		wanted.PutGroup(g, c)
	}
	t.warnOfPlan(present.Plan(wanted))
}

// warnOfPlan prints the findings that the command has not printed yet.
func (t *tool) warnOfPlan(plan *planner.Plan) {
	change.Mqadmin.Review(plan)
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
