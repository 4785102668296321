package handover

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/remoting/body"
)

// commitTime covers the 5 s in which a consumer commits its offsets, and two looks at them.
const commitTime = 10 * time.Second

func (m *move) printPlan() {
	p := m.plan
	for _, name := range slices.Sorted(maps.Keys(p.failures)) {
		m.Printf("The move goes on without %s, because %s.\n", name, p.failures[name].reason)
	}
	for _, line := range p.settled {
		m.Printf("%s\n", line)
	}
	for _, t := range p.moves {
		if t.undoes {
			m.Printf("%q stays on %s, and its unfinished move is undone.\n", t.name, p.describe(t, t.record.To))
			continue
		}
		var lines []string
		for _, id := range slices.Sorted(maps.Keys(t.producers)) {
			lines = append(lines, fmt.Sprint("recent producer ", t.producers[id]))
		}
		for _, r := range t.readers {
			if !r.onlyPulls {
				lines = append(lines, fmt.Sprint("consumer group ", r))
			}
		}
		lines = append(lines, t.describeUncommitted()...)
		for _, name := range t.failed {
			lines = append(lines, p.describeFailed(t, name))
		}
		switch {
		case !t.isOrdered() && p.orders[t.name].Unknown != nil:
			lines = append(lines, fmt.Sprint("whether it is ordered is unknown: ", p.orders[t.name].Unknown),
				"its sends are paused only if it turns out to be, or if -ordered names it")
		case !t.isOrdered():
			lines = append(lines, "nothing shows that it is ordered, so its sends go on; if it is, name it in -ordered")
		case m.NoHold || t.record.Drained || t.urgent:
			lines = append(lines, "ordered, because "+t.ordered)
		case t.record.Stage == adminclient.MoveSwitching:
			lines = append(lines, "ordered, because "+t.ordered, "ITS SENDS FAIL until its consumers have caught up")
		default:
			lines = append(lines, "ordered, because "+t.ordered, fmt.Sprintf(
				"ITS SENDS FAIL for up to %v if its consumers keep up; otherwise the pause is undone after %v",
				m.pause(), m.RouteWait+m.Timeout))
		}
		m.Section(fmt.Sprintf("%q moves from %s to %s",
			t.name, p.describe(t, t.record.From), p.describe(t, t.record.To)),
			lines)
	}
	for _, name := range m.To {
		m.Section("To be written to "+name, describeUpdate(p.updates[name]))
	}
	m.Section("What will be different", p.differences)
	m.Section("What keeps the move from starting", p.refusals)
}

// describeUncommitted names the readers whose arrival no broker can show.
func (t *topicMove) describeUncommitted() (lines []string) {
	for _, group := range t.uncommitted {
		addLine(&lines, "%q has pulled %q and committed nothing; if it assigns its queues only once, "+
			"it gets no new message until you restart it", group, t.name)
	}
	return lines
}

// pause returns the time for which the sends of an ordered topic can fail.
func (m *move) pause() time.Duration {
	if m.plan.mayUseApacheProxy() {
		return m.RouteWait + proxyRouteLife
	}
	return m.RouteWait + commitTime
}

func (p *movePlan) describe(t *topicMove, names []string) string {
	var parts []string
	for _, name := range names {
		if g := p.groups[name]; g != nil {
			kind := "Apache 5.x"
			if g.IsCastor {
				kind = "Castor"
			} else if g.isApache4 {
				kind = "Apache 4.x"
			}
			name = fmt.Sprintf("%s (%s, %d queues)", name, kind, t.configs[name].WriteQueueNums)
		}
		parts = append(parts, name)
	}
	return strings.Join(parts, ", ")
}

func describeUpdate(u *adminclient.Update) (lines []string) {
	for _, key := range adminclient.SortedKeys(u.Want) {
		line := key.String()
		if have := u.Have.Values[key]; have != nil {
			fields := adminclient.DifferingFields([]string{u.Have.Name, "the plan"}, []any{have, u.Want[key]})
			line = adminclient.Difference{Key: key, Fields: fields}.String()
		} else if user, ok := u.Want[key].(body.UserInfo); ok && isSuper(user) {
			line += ", a super user; -skip-users leaves it out"
		}
		lines = append(lines, line)
	}
	if len(u.Offsets) > 0 {
		lines = append(lines, fmt.Sprintf("%d offsets, which start consumer groups at the first new message",
			len(u.Offsets)))
	}
	return lines
}

// printWaysOut follows a failure.
func (m *move) printWaysOut(ctx context.Context) {
	holds, _ := m.Client.Holds(ctx) // The failure says if no name server answers.
	for _, t := range m.plan.moves {
		if holds[t.name] != "" {
			m.Printf("THE SENDS OF %q STILL FAIL. With -no-hold they resume at once, in any order.\n", t.name)
		}
	}
	m.printWayBack("Repeat the command to go on, or go back with")
}
