package handover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/cluster/closing"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting/code"
)

// batches returns the topics to move by their targets, which are joined with commas. Without o.From that is
// one batch. An error about some topics comes with the batches of the others.
func (run *Runner) batches(ctx context.Context, o MoveOptions) (map[string][]string, error) {
	if len(o.From) == 0 {
		return map[string][]string{strings.Join(o.To, ","): o.Topics}, nil
	}
	moves, err := run.Client.Moves(ctx)
	markers, unread := run.Client.KVTable(ctx, closing.Namespace)
	holds, unknown := run.Client.Holds(ctx)
	if err = cmp.Or(err, unread, unknown); err != nil {
		return nil, err
	}
	_, absent := run.mastersOf(ctx, o.From)
	topics := filter(slices.Sorted(maps.Keys(moves)), func(topic string) bool {
		m := moves[topic]
		return overlap(o.From, slices.Concat(m.From, m.Back, m.To, m.Opened))
	})
	if len(topics) == 0 && absent == nil {
		run.Printf("There is no record of a move to or from %q.\n", o.From)
	} else if len(topics) == 0 {
		return nil, fmt.Errorf("the name servers have no record of a move to or from %q", o.From)
	}
	if others := except(o.Ordered, topics); len(others) > 0 {
		return nil, fmt.Errorf("-ordered: %q is none of the topics to move", others[0])
	}
	batches := map[string][]string{}
	for _, topic := range topics {
		last := moves[topic]
		hasMarker := func(name string) bool { return markers[closing.Marker{Topic: topic, Group: name}.Key()] != "" }
		to := strings.Join(except(last.To, o.From), ",")
		switch _, unrouted := run.Client.Route(ctx, topic); {
		case adminclient.Code(unrouted) == code.TopicNotExist && absent == nil:
			run.Printf("%q has been deleted.\n", topic)
			continue
		case overlap(last.To, o.From):
			to = cmp.Or(strings.Join(o.To, ","), strings.Join(except(last.Back, o.From), ","), to)
		case !last.Unfinished() && len(last.Gaps) == 0 && holds[topic] == "" && !slices.ContainsFunc(o.From, hasMarker):
			run.Printf("%q has moved to %s already.\n", topic, to)
			continue
		}
		batches[to] = append(batches[to], topic)
	}
	if homeless := batches[""]; homeless != nil {
		delete(batches, "")
		err = fmt.Errorf("no record says where %q came from; give -to", homeless)
	}
	return batches, err
}

// printWayBack prints the commands that reverse the moves of the plan.
func (m *move) printWayBack(title string) {
	var own, byHand []string
	for _, t := range m.plan.moves {
		if len(t.record.Back) > 0 && !slices.Equal(t.record.Back, m.To) {
			own = append(own, adminclient.MoveCommand([]string{t.name}, t.record.Back))
			byHand = append(byHand, m.plan.linesForApache(t)...)
		}
	}
	m.Section(title, own)
	m.Section("Or with Apache's mqadmin alone, which gives up the order of keys", byHand)
}

// linesForApache reverses a move without a request to its targets. It is empty if a former group is unknown.
func (p *movePlan) linesForApache(t *topicMove) (lines []string) {
	add := func(command, options string, args ...any) {
		line := cmdline.Build("mqadmin %s -n %s", command, strings.Join(p.o.nameServers, ";"))
		lines = append(lines, line.With(options, args...).String())
	}
	for _, name := range t.record.Back {
		c, known := t.configs[name]
		if !known || p.hasFailed(name) {
			return nil
		}
		update := func(perm int32) { // With -o true, mqadmin also writes a fixed list of queues.
			add("updateTopic", "-b %s -t %s -r %d -w %d -p %d -o %v",
				p.groups[name].Addr, t.name, c.ReadQueueNums, c.WriteQueueNums, perm, c.Order && t.record.List != "")
		}
		// A later marker may hide these queues. See settleTargetMarkers.
		add("deleteKvConfig", "-s %s -k %s", closing.Namespace, closing.Marker{Topic: t.name, Group: name}.Key())
		update(rocketmq.PermRead)
		update(c.Perm | rocketmq.PermReadWrite)
	}
	for _, name := range except(t.record.To, t.record.Back) {
		n := closing.Marker{Topic: t.name, Group: name, To: t.record.Back}
		add("updateKvConfig", "-s %s -k %s -v %s", closing.Namespace, n.Key(), n.Value())
	}
	if t.record.List != "" {
		add("updateKvConfig", "-s %s -k %s -v %s", adminclient.OrderNamespace, t.name, t.record.List)
	} else if t.needsList && t.record.Unfinished() {
		add("deleteKvConfig", "-s %s -k %s", adminclient.OrderNamespace, t.name)
	}
	if t.isOrdered() && t.record.Unfinished() {
		add("deleteKvConfig", "-s %s -k %s", routeext.HoldNamespace, t.name)
	}
	add("deleteKvConfig", "-s %s -k %s", adminclient.MoveNamespace, t.name)
	return lines
}
