package mqadmin

import (
	"fmt"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/remoting/body"
)

// topicTable is the answer of one broker group to the request for its topics.
type topicTable struct {
	*body.TopicConfigAndMappingSerializeWrapper
	err error
}

// prepareTopic is Placements.Prepare for a change of a cluster. It reports whether c is to be written.
func (t *tool) prepareTopic(p *adminclient.Placements, b adminclient.Broker, c *body.TopicConfig) (bool, error) {
	if p == nil {
		return true, nil
	}
	kind, err := p.Prepare(b.Name, c)
	if kind != "" {
		t.warnf("the %s topic %q keeps its broker groups, and is not put on %s", kind, c.TopicName, b.Name)
	}
	return kind == "" && err == nil, err
}

// putTopics writes a list of topics to one master, as updateTopic writes a single one.
func (t *tool) putTopics(b adminclient.Broker, topics []body.TopicConfig) error {
	if t.change == nil || len(t.change.Groups()) == 1 {
		return t.client.PutTopics(t.ctx, b.Addr, topics)
	}
	if t.change.tables == nil {
		t.change.tables = map[string]topicTable{}
		for _, other := range adminclient.OnePerName(t.change.Brokers) {
			table, err := t.client.UserTopics(t.ctx, other.Addr, true)
			t.change.tables[other.Name] = topicTable{table, err}
		}
	}
	var prepared []body.TopicConfig
	for _, c := range topics {
		if write, err := t.prepareTopic(t.change.placementsOf(c.TopicName), b, &c); err != nil {
			return err
		} else if write {
			prepared = append(prepared, c)
		}
	}
	return t.client.PutTopics(t.ctx, b.Addr, prepared)
}

// placementsOf looks a topic up in c.tables.
func (c *clusterChange) placementsOf(topic string) *adminclient.Placements {
	p := c.NewPlacements()
	for name, table := range c.tables {
		if table.err != nil {
			if adminclient.Code(table.err) == 0 {
				p.Missing[name] = fmt.Errorf("%s does not answer", name)
				p.Hidden = name
			}
		} else if config, ok := table.TopicConfigTable[topic]; ok {
			p.On[name] = &body.TopicConfigAndQueueMapping{TopicConfig: config}
			if mapping, static := table.TopicQueueMappingDetailMap[topic]; static {
				p.On[name].MappingDetail = &mapping
			}
		}
	}
	return p
}
