package applycmd

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// plan is what remains to be done for a file. It checks only the values that the cluster does not have
// yet, because a store that came from Apache RocketMQ may hold some that Castor would refuse.
type plan struct {
	*survey
	*file
	prune bool

	change    planner.Change
	writes    *planner.Plan
	newLists  map[string]string // The queue lists to write. An empty one is deleted.
	newStatic []body.TopicConfig
	deletions []adminclient.Key

	changes, kept, remarks report
	// uncompared lists the passwords that are written because the brokers do not show theirs.
	uncompared report
}

// report holds lines for the operator, each with the broker groups that it is true of.
type report struct {
	lines  []string
	groups map[string][]string
}

// add adds a line for a broker group, or for the cluster if g is nil.
func (r *report) add(g *brokerGroup, format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	names, seen := r.groups[line]
	if !seen {
		r.lines = append(r.lines, line)
	}
	if g != nil && !slices.Contains(names, g.Name) {
		names = append(names, g.Name)
	}
	r.groups = with(r.groups, line, names)
}

// text returns the lines under a title, or "". It names the broker groups unless they are all.
func (r *report) text(title string, all int) string {
	if len(r.lines) == 0 {
		return ""
	}
	var text strings.Builder
	for _, line := range r.lines {
		if names := r.groups[line]; len(names) > 0 && len(names) < all {
			line += " (on " + strings.Join(names, ", ") + ")"
		}
		text.WriteString("  " + line + "\n")
	}
	return title + ":\n" + text.String()
}

// newPlan compares a file with the cluster. Its error lists every refusal.
func newPlan(s *survey, f *file, prune bool) (*plan, error) {
	p := &plan{survey: s, file: f, prune: prune, newLists: map[string]string{}}
	for _, note := range s.notes {
		p.remarks.add(nil, "%s", note)
	}
	p.planUsers()
	p.planQuotas()
	p.planTopics()
	p.planGroups()
	p.planWrites()
	return p, f.err()
}

// planWrites gives the wanted definitions to the planner, and finds the lines of its refusals.
func (p *plan) planWrites() {
	present := planner.Cluster{Holds: p.holds, OrderLists: p.orderLists, Questions: p.questions}
	for _, g := range p.groups {
		present.Groups = append(present.Groups, &g.Group)
	}
	p.change.OrderLists = p.newLists
	p.writes = present.Plan(p.change)
	change.Castor.Review(p.writes)
	for _, f := range p.writes.Refusals {
		at := top.in(topicsSection).in(f.Key.Name)
		if f.Key.Kind == adminclient.KindGroup {
			at = top.in(groupsSection).in(f.Key.Name)
		}
		for _, field := range f.Path {
			at = at.in(field)
		}
		p.refuse(at, "%v", f)
	}
	for _, f := range p.writes.Warnings {
		p.remarks.add(nil, "%v", f)
	}
}

// unitLabels has the units of the attributes whose names lack them.
var unitLabels = map[string]string{
	"attributes." + schema.Reserve: " (hours)", "attributes." + schema.LiteExpiration: " (minutes)",
}

// want plans to write a setting, unless the broker group has it. A new one is shown as it differs from
// usual. It reports whether there is a change.
func (p *plan) want(g *brokerGroup, key adminclient.Key, value, usual any) bool {
	have := g.Values[key]
	sign := "~"
	if have == nil {
		have = usual
		sign = "+"
	} else if bytes.Equal(fastjson.Marshal(have), fastjson.Marshal(value)) { // Most of a file is unchanged.
		return false
	}
	before := adminclient.Fields(have)
	after := adminclient.Fields(value)
	var parts []string
	for _, field := range sortedKeys(after) {
		label := field + unitLabels[field]
		old, had := before[field]
		isUnusual := sign == "+" && old != after[field]
		if !had || isUnusual {
			parts = append(parts, label+" "+after[field])
		} else if old != after[field] {
			parts = append(parts, label+" "+old+" -> "+after[field])
		}
	}
	for _, field := range sortedKeys(before) {
		if _, stays := after[field]; !stays {
			parts = append(parts, "remove "+field+" "+before[field])
		}
	}
	if len(parts) == 0 && sign == "~" {
		return false
	}
	p.change.Set(g.Name, key, value)
	p.changes.add(g, "%s", strings.TrimSuffix(fmt.Sprintf("%s %s: %s", sign, key, strings.Join(parts, ", ")), ": "))
	return true
}

// after returns a setting as it will be after the updates, or nil.
func (p *plan) after(g *brokerGroup, key adminclient.Key) any {
	if value := p.change.Want[g.Name][key]; value != nil {
		return value
	}
	return g.Values[key]
}

// removes decides about something that the file does not list. It reports whether that is to go.
func (p *plan) removes(g *brokerGroup, what any) bool {
	if !p.prune {
		p.kept.add(g, "%v", what)
	}
	return p.prune
}

// deleteUnlisted plans the deletion of an entry that the file does not list, and says what is lost with it.
func (p *plan) deleteUnlisted(key adminclient.Key, loss string) {
	if p.removes(nil, key) {
		p.deletions = append(p.deletions, key)
		p.changes.add(nil, "- %s, %s", key, loss)
	}
}

// merge returns the attributes or limits of the file, together with the others that stay.
func merge[V any](p *plan, g *brokerGroup, key adminclient.Key, have, listed map[string]V) map[string]V {
	all := map[string]V{}
	maps.Copy(all, listed)
	for _, name := range sortedKeys(have) {
		if _, ok := listed[name]; !ok && !p.removes(g, fmt.Sprintf("%s: %q", key, name)) {
			all[name] = have[name]
		}
	}
	return all
}

// check refuses a value for which a validation has returned an error. It reports whether there is none.
func (p *plan) check(at place, what any, err error) bool {
	if refusal, ok := errors.AsType[*code.Error](err); ok {
		p.refuse(at, "%.400v: %s", what, refusal.Remark)
	} else if err != nil {
		p.refuse(at, "%.400v: %v", what, err)
	}
	return err == nil
}

// checkGroupName reports whether the cluster has a broker group, and refuses the name otherwise.
func (p *plan) checkGroupName(at place, name string) bool {
	if p.group(name) == nil {
		p.refuse(at, "the cluster has no broker group %q%s", clip(name), hint(name, p.groupNames()))
	}
	return p.group(name) != nil
}
