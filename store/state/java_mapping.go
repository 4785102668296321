package state

import (
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/queuemap"
	"github.com/castor-mq/castor/remoting/body"
)

// mappings reads the file of Java's TopicQueueMappingManager, after topics.json.
func (im *importer) mappings(data []byte) error {
	var w body.TopicQueueMappingSerializeWrapper
	if err := fastjson.UnmarshalTrusted(data, &w); err != nil {
		return err
	}
	return im.addMappings(w.TopicQueueMappingInfoMap)
}

func (im *importer) addMappings(table map[string]body.TopicQueueMappingDetail) error {
	for _, name := range slices.Sorted(maps.Keys(table)) {
		m := table[name]
		if !slices.ContainsFunc(im.changes, func(c Change) bool { return c.Kind == KindTopicPut && c.Topic == name }) {
			im.note("the mapping of %q was left out: there is no such topic", name)
			continue
		}
		if err := queuemap.Check(&m); err != nil {
			return fmt.Errorf("static topic %q: %w", name, err)
		}
		m.Topic = name
		im.add(QueueMappingPut(&m))
	}
	return nil
}

func (t *Tables) javaMappingTable() *body.TopicQueueMappingSerializeWrapper {
	w := &body.TopicQueueMappingSerializeWrapper{TopicQueueMappingInfoMap: map[string]body.TopicQueueMappingDetail{}}
	for _, m := range t.QueueMappings() {
		w.TopicQueueMappingInfoMap[m.Topic] = *m
	}
	return w
}

// javaOffsetTable omits the offsets that stand at the start of a later item of a static queue. Here
// they mean that the older items decide, but Java takes the newest item with an offset and would
// skip the older ones.
func (t *Tables) javaOffsetTable() *body.ConsumerOffsetSerializeWrapper {
	w := t.OffsetTable()
	for _, o := range t.AllOffsets() {
		m, static := t.QueueMapping(o.Topic)
		if !static {
			continue
		}
		for _, items := range m.HostedQueues {
			if slices.ContainsFunc(items[1:], func(item body.LogicQueueMappingItem) bool {
				return item.BrokerName == m.BrokerName && item.QueueID == o.QueueID && o.Offset <= item.StartOffset
			}) {
				delete(w.OffsetTable[o.Topic+"@"+o.Group], o.QueueID)
			}
		}
	}
	return w
}
