package planner

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
)

func sameQueues(a, b body.TopicConfig) bool {
	return a.ReadQueueNums == b.ReadQueueNums && a.WriteQueueNums == b.WriteQueueNums
}

// checkQueues checks the queues and the permission of a topic on one broker group.
func (p *planning) checkQueues(g *Group, want body.TopicConfig) {
	name := p.key.Name
	have, _ := g.Topic(name)
	if sameQueues(have, want) && have.Perm == want.Perm {
		return
	}
	if g.Static[name] && !sameQueues(have, want) {
		p.refuse(StaticQueues, say("it is a static topic, whose queues mqadmin updateStaticTopic changes"))
		return
	}
	here := []string{"placement", g.Name}
	if want.WriteQueueNums > want.ReadQueueNums {
		p.refuse(UnreadQueues, say("consumers would read only %d queues of %d on %s, so messages would be stranded",
			want.ReadQueueNums, want.WriteQueueNums, g.Name), here...)
	}
	if command := p.Holds[name]; command != "" {
		command = adminclient.HoldCommand(command)
		p.refuse(Held, say("%s holds the sends of the topic; finish that first", command), here...)
	}
	if g.Retiring {
		p.refuse(Retiring, say("%s is being retired; finish or cancel that first", g.Name), here...)
	}
	if p.UseUnknown != nil && p.HasTopic(name) {
		p.refuse(Unchecked, say("its use cannot be checked: %v", p.UseUnknown))
	}
	// checkKeysStay has the advice for this case.
	movesValues := rocketmq.IsCompacted(have.Attributes) && want.WriteQueueNums != have.WriteQueueNums
	if want.ReadQueueNums < have.ReadQueueNums && !movesValues && p.hasMessages(g, want.ReadQueueNums) {
		p.refuse(HidesQueues, say("fewer read queues on %s would strand messages; use castor topic update with "+
			"-write-queues %d, wait a minute and until there is no lag, and then with -queues %d -force",
			g.Name, want.ReadQueueNums, want.ReadQueueNums), here...)
	}
}

// hasMessages is Cluster.HasMessages for the current topic. Queues that cannot be read count as
// having messages, and get a warning.
func (p *planning) hasMessages(g *Group, first int32) bool {
	if g.Values[p.key] == nil {
		return false
	}
	found, err := p.HasMessages(g, p.key.Name, first)
	if err != nil {
		p.result.Warnings = append(p.result.Warnings, Finding{Rule: Unchecked, Key: p.key,
			Text: say("the queues of %s cannot be read, and may have messages: %v", g.Name, err)})
	}
	return found || err != nil
}

// anyPerm makes writeQueues count queues whether or not they take sends.
const anyPerm = 0

// writeQueues returns the current topic's numbers of write queues, before or after the change as view
// says. It has only the broker groups on which the topic has such queues, and all bits of perm.
func (p *planning) writeQueues(view func(*Group, adminclient.Key) any, perm int32) map[string]int32 {
	queues := map[string]int32{}
	for _, g := range p.Groups {
		if t, _ := view(g, p.key).(body.TopicConfig); t.WriteQueueNums > 0 && t.Perm&perm == perm {
			queues[g.Name] = t.WriteQueueNums
		}
	}
	return queues
}

// orderList returns the fixed list that the current topic will have.
func (p *planning) orderList() (list string, changes bool) {
	have := p.OrderLists[p.key.Name]
	if want, given := p.change.OrderLists[p.key.Name]; given {
		return want, want != have
	}
	return have, false
}

func (p *planning) checkOrderList() {
	const field = "orderList"
	list, changes := p.orderList()
	old := p.writeQueues(before, anyPerm)
	queues := p.writeQueues(p.after, anyPerm)
	isUnchanged := !changes && maps.Equal(old, queues)
	if list == "" || isUnchanged {
		return
	}
	listed := map[string]int32{}
	for item := range strings.SplitSeq(strings.TrimSuffix(list, ";"), ";") { // As producers read it.
		group, count, _ := strings.Cut(item, ":")
		n, err := strconv.ParseUint(count, 10, 31)
		listed[group] = int32(n)
		if err != nil {
			p.refuse(ExceedsList, say("%q is not broker:queues; separate several with semicolons", schema.Clip(item)),
				field)
		} else if p.Group(group) != nil && int32(n) > queues[group] {
			p.refuse(ExceedsList, say("it would have only %d write queues on %s, and its fixed list of queues has %d",
				queues[group], group, n), field)
		}
	}
	for group, n := range queues {
		if !changes && n > old[group] && n > listed[group] {
			p.refuse(OutdatesList,
				say("its fixed list lacks the new queues; change orderList too, or use mqadmin updateTopic --keep"),
				field)
		}
	}
}

// checkKeysStay refuses a change of the queues that producers choose from, while an ordered topic
// has messages. A producer maps each sharding key to a position in its list of writable queues. So
// another number of queues moves keys, and so do another set of writable broker groups and another
// fixed list. Stopping or resuming all sends moves no key.
func (p *planning) checkKeysStay() {
	reason := p.ordered[p.key.Name]
	if p.OrderLists[p.key.Name] != "" {
		reason = cmp.Or(reason, HasFixedList)
	}
	writableBefore := p.writeQueues(before, rocketmq.PermWrite)
	writableAfter := p.writeQueues(p.after, rocketmq.PermWrite)
	_, changesList := p.orderList()
	sameNumbers := maps.Equal(p.writeQueues(before, anyPerm), p.writeQueues(p.after, anyPerm))
	stopsOrResumesAll := len(writableBefore) == 0 || len(writableAfter) == 0
	sameWritable := stopsOrResumesAll || maps.Equal(writableBefore, writableAfter)
	keysStay := sameNumbers && sameWritable && !changesList
	if !keysStay && reason == "" && p.HasTopic(p.key.Name) {
		p.moving = append(p.moving, p.key.Name) // checkUse asks whether its clients rely on the order.
	}
	if keysStay || reason == "" || !slices.ContainsFunc(p.Groups, func(g *Group) bool { return p.hasMessages(g, 0) }) {
		return
	}
	isCompacted := func(g *Group) bool {
		t, _ := g.Topic(p.key.Name)
		return rocketmq.IsCompacted(t.Attributes)
	}
	sameGroups := maps.EqualFunc(writableBefore, writableAfter, func(int32, int32) bool { return true })
	changesOnlyNumbers := sameGroups && p.OrderLists[p.key.Name] == "" && !changesList
	// All three refuse. They differ in the command that can make such a change safely.
	switch {
	case !sameNumbers && slices.ContainsFunc(p.Groups, isCompacted):
		p.refuse(MovesValues, say("it is compacted and holds keys, which must stay in their queues; "+
			"keep its write queues, or empty the topic first"))
	case changesOnlyNumbers:
		p.refuse(MovesKeys, say("sharding keys of the topic would move to other queues, and %v; stop the producers, "+
			"wait until there is no lag, and use castor topic update with -force", Clause(reason)))
	default:
		p.refuse(MovesKeys, say("sharding keys of the topic would move to other queues, and %v; "+
			"use castor group add or retire, or stop the producers, wait until there is no lag, "+
			"and use mqadmin updateTopic --keep", Clause(reason)))
	}
}

// checkUse refuses to move the keys of a topic that is not defined as ordered, but that its clients
// use in order. It warns if that is unknown.
func (p *planning) checkUse(all []*adminclient.Settings) {
	if p.orders == nil || len(p.moving) == 0 {
		return
	}
	orders := p.orders(OrderQuery{Groups: all, Topics: p.moving})
	for _, topic := range p.moving {
		f := Finding{Rule: MovesKeys, Key: adminclient.TopicKey(topic)}
		switch order := orders[topic]; {
		case order.Reason != "":
			f.Text = say("sharding keys of the topic would move to other queues, and %v; stop the producers, "+
				"wait until there is no lag, and use castor topic update with -force", Clause(order.Reason))
			p.result.Refusals = append(p.result.Refusals, f)
		case order.Unknown != nil:
			f.Text = say("sharding keys of the topic move to other queues, and whether it is ordered is unknown: %v",
				order.Unknown)
			p.result.Warnings = append(p.result.Warnings, f)
		}
	}
}

// drawsSends reports whether the change can take sends away from another cluster that has the current
// topic too. It does if the topic opens for sends here, or if its fixed list of queues changes in the
// entries of broker groups that are not ours.
func (p *planning) drawsSends() bool {
	list, _ := p.orderList()
	isOwn := func(name string) bool { return p.Group(name) != nil }
	opens := slices.ContainsFunc(p.Groups, func(g *Group) bool {
		have, _ := g.Topic(p.key.Name)
		want, _ := p.after(g, p.key).(body.TopicConfig)
		gained := want.Perm &^ have.Perm
		return gained&rocketmq.PermWrite != 0
	})
	return opens || adminclient.Unlist(list, isOwn) != adminclient.Unlist(p.OrderLists[p.key.Name], isOwn)
}

// checkCluster refuses to draw the sends of another cluster's topic, which only a move may do.
func (p *planning) checkCluster(drawsSends bool) {
	if drawsSends && p.checkOwn != nil {
		if err := p.checkOwn(p.key.Name); err != nil {
			p.refuse(OtherCluster, say("%v", err))
		}
	}
}
