package state

import (
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
)

// lmqOffsetTable is the text of lmqConsumerOffset.json. Java looks for the offsets of the groups
// named %LMQ%… in LmqOffsetTable alone, which has one for all queues of a topic.
type lmqOffsetTable struct {
	body.ConsumerOffsetSerializeWrapper
	LmqOffsetTable map[string]int64 `json:"lmqOffsetTable"`
}

// splitOffsetKey splits topic@group. A group may have an @ in its name, as the proxy's broadcasting
// groups do. So may an LMQ, whose group then is taken to have one only if it is named %LMQ%….
func splitOffsetKey(key string) (topic, group string, ok bool) {
	at := strings.IndexByte(key, '@')
	if at < 0 {
		return "", "", false
	}
	if rocketmq.IsLMQ(key) {
		if at = strings.Index(key, "@"+rocketmq.LMQPrefix); at < 0 {
			at = strings.LastIndexByte(key, '@')
		}
	}
	return key[:at], key[at+1:], true
}

// javaOffsetFile returns the content of one of the two files of offsets.
func (t *Tables) javaOffsetFile(name string, more []QueueOffset) any {
	w := lmqOffsetTable{*t.javaOffsetTable(), map[string]int64{}}
	for _, o := range more {
		w.OffsetTable[o.Topic+"@"+o.Group] = map[int32]int64{o.QueueID: o.Offset}
	}
	if name != lmqOffsets {
		return &w.ConsumerOffsetSerializeWrapper
	}
	for key, queues := range w.OffsetTable {
		_, group, _ := splitOffsetKey(key)
		if offset, ok := queues[0]; ok && rocketmq.IsLMQ(group) {
			w.LmqOffsetTable[key] = offset
			delete(queues, 0)
			if len(queues) == 0 {
				delete(w.OffsetTable, key)
			}
		}
	}
	return &w
}
