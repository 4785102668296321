package groupcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/static"
)

// staticMove is the remapping of one static topic. Its keys keep their queues, so it needs no hold.
type staticMove struct {
	topic        string
	groups       []string
	moved, total int // Numbers of queues.
}

func (m staticMove) String() string {
	return fmt.Sprintf("%q: %d of %d queues", m.topic, m.moved, m.total)
}

// planStatic gives the target a share of each static topic, by the rules for other Topics: one that
// only some of the sources lead needs -spread.
func (p *addPlan) planStatic(sources []*adminclient.Settings, o addOptions) {
	topics, err := static.TopicsIn(append(slices.Clone(p.others), p.target))
	if err != nil {
		p.impossible = append(p.impossible, err.Error())
	}
	for _, t := range topics {
		m := staticMove{topic: t.Name, groups: append(t.Leaders, p.target.Name), total: len(t.Layout.Queues)}
		want, err := t.Layout.Spread(m.groups)
		if err == nil {
			m.moved = t.Layout.Moves(want)
		}
		leadsNone := func(g *adminclient.Settings) bool { return !slices.Contains(t.Leaders, g.Name) }
		partial := leadsNone(p.target) && slices.ContainsFunc(sources, leadsNone)
		isSettled := m.moved == 0 && !t.Unfinished
		switch {
		case slices.Contains(o.skip, t.Name) || isSettled:
		case partial && !slices.Contains(o.spread, t.Name) && !slices.Contains(o.spread, "*"):
			p.partial = append(p.partial, fmt.Sprintf("static topic %q: only on %q", t.Name, t.Leaders))
		case p.isApache:
			p.impossible = append(p.impossible,
				fmt.Sprintf("static topic %q: %s runs Apache RocketMQ", t.Name, p.target.Name))
		default:
			p.static = append(p.static, m)
		}
	}
}

func (p *addPlan) staticLines() (lines []string) {
	for _, m := range p.static {
		lines = append(lines, m.String())
	}
	return lines
}

func (t *tool) remapStatic(ctx context.Context, moves []staticMove) error {
	for _, m := range moves {
		moved, err := static.Remap(ctx, t.client, m.topic, m.groups)
		if err != nil {
			return fmt.Errorf("remap the static topic %q: %w", m.topic, err)
		}
		t.printf("%d queues of %q have moved.\n", moved, m.topic)
	}
	return nil
}
