package mqadmin

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
)

// topicImport is the part of an export that the selected masters lack.
type topicImport struct {
	*change.TopicRequests
	masters []adminclient.Broker
	queues  map[string]map[string]int32 // The write queues of ordered topics without a list, by broker name.
	lists   map[string]string           // The fixed queue lists of the export.

	system, present []string // The topics that are left out.
	divided         bool     // Some topic has no placement that fits the cluster.
}

// importTopics creates the topics of an export. One that exists stays as it is, since fewer queues would
// strand messages, and other queues or broker groups would move keys.
func (t *tool) importTopics(e *exported) error {
	p, err := t.planImport(e)
	if err != nil {
		return err
	}
	if len(p.lists)+len(p.queues) > 0 {
		if err := t.client.CheckRightToOrderLists(t.ctx); err != nil {
			return err
		}
	}
	if p.divided {
		t.warnOfShares(e)
	}
	if len(p.system) > 0 {
		t.warnf("%d system topics are skipped, the first being %q", len(p.system), p.system[0])
	}
	if len(p.present) > 0 {
		t.warnf("%d topics exist and stay as they are, the first being %q; castor apply changes topics",
			len(p.present), p.present[0])
	}
	t.warnOfPlan(p.ReadAndPlan(t.ctx, t.client, p.Wanted))
	refused := refusals{}
	put := func(b adminclient.Broker, form func(body.TopicConfig) body.TopicConfig) error {
		var list []body.TopicConfig
		for _, c := range p.Requests[cmp.Or(b.Name, b.Addr)] {
			if _, bad := refused[c.TopicName]; !bad {
				list = append(list, form(c))
			}
		}
		return putSeparately(list, refused, func(c body.TopicConfig) string { return c.TopicName },
			func(part []body.TopicConfig) error { return t.client.PutTopics(t.ctx, b.Addr, part) })
	}
	err = adminclient.ForEach(p.masters, func(b adminclient.Broker) error { return put(b, adminclient.Placeholder) })
	if err == nil {
		err = t.importOrderLists(p, refused)
	}
	if err != nil {
		return err
	}
	err = t.importTable("topic", len(e.Topics)+len(e.Static), func(b adminclient.Broker) error {
		return put(b, func(c body.TopicConfig) body.TopicConfig {
			c.Attributes = nil // The placeholder has them.
			return c
		})
	})
	return cmp.Or(err, refused.err("topic"))
}

func (t *tool) importOrderLists(p *topicImport, refused refusals) (err error) {
	for topic, list := range p.lists {
		if _, bad := refused[topic]; !bad && err == nil {
			err = t.client.PutKV(t.ctx, adminclient.OrderNamespace, topic, list)
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(p.queues)) {
		if _, bad := refused[topic]; !bad && err == nil {
			err = t.putOrderConf(topic, p.queues[topic])
		}
	}
	return err
}

func (t *tool) planImport(e *exported) (*topicImport, error) {
	if t.change != nil { // A missing group may have any of the topics.
		if err := t.change.RequireAll(adminclient.PerGroup); err != nil {
			t.change.judged = true
			return nil, err
		}
	}
	w := t.editor().ReadTopics(t.ctx, "")
	p := &topicImport{TopicRequests: w, queues: map[string]map[string]int32{}, lists: map[string]string{}}
	for _, g := range w.Groups {
		if err := g.Unread[adminclient.KindTopic]; err != nil {
			return nil, err
		}
		p.masters = append(p.masters, g.Broker)
	}
	brokers := append(e.origins(), p.masters...)
	for _, name := range slices.Sorted(maps.Keys(e.Topics)) {
		if adminclient.IsSystemTopic(name, brokers) && !rocketmq.IsGroupTopic(name) {
			p.system = append(p.system, name)
		} else {
			p.add(e, name)
		}
	}
	return p, nil
}

// origins returns the names of brokers and clusters that a store's topics.json shows, which are also topics.
func (e *exported) origins() (list []adminclient.Broker) {
	for name := range e.Topics {
		if broker, ok := strings.CutPrefix(name, rocketmq.MemberPrefix); ok {
			list = append(list, adminclient.Broker{Name: broker})
		} else if cluster, ok := strings.CutSuffix(name, rocketmq.ReplySuffix); ok &&
			e.Topics[cluster].Perm&rocketmq.PermInherit != 0 {
			list = append(list, adminclient.Broker{Cluster: cluster})
		}
	}
	return list
}

// add plans one topic. If a master has it, only the placeholders of an interrupted import are filled.
func (p *topicImport) add(e *exported, key string) {
	sum := e.Topics[key]
	placement := e.Placements[key]
	name := cmp.Or(sum.TopicName, key)
	sum.ReadQueueNums = e.share(sum.ReadQueueNums)
	sum.WriteQueueNums = e.share(sum.WriteQueueNums)
	fits := len(placement) > 0
	for group := range placement {
		fits = fits && adminclient.IndexOf(p.masters, group) >= 0
	}
	queues := map[string]int32{}
	for _, g := range p.Unopened(name) {
		c, placed := placement[g.Name]
		if !fits {
			c = sum
			placed = true
		}
		if placed {
			c.TopicName = name
			queues[g.Name] = c.WriteQueueNums
			p.Requests[g.Name] = append(p.Requests[g.Name], c)
			p.Wanted.PutTopic(g, c)
			p.divided = p.divided || !fits
		}
	}
	list := e.OrderLists[key]
	isOrdered := sum.Order || list != ""
	switch {
	case p.HasTopic(name):
		p.present = append(p.present, name)
	case fits && list != "":
		p.lists[name] = list
	case !fits && isOrdered:
		p.queues[name] = queues
	}
}
