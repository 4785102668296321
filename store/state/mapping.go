package state

import (
	"maps"
	"slices"
	"sync/atomic"

	"github.com/castor-mq/castor/remoting/body"
)

// QueueMappingPut sets the queue mapping of a static topic. It needs format level 3.
func QueueMappingPut(detail *body.TopicQueueMappingDetail) Change {
	return Change{Kind: KindQueueMappingPut, Topic: detail.Topic, QueueMapping: detail}
}

// QueueMapping returns the mapping of a static topic, which must not be modified. It takes no lock.
func (t *Tables) QueueMapping(topic string) (*body.TopicQueueMappingDetail, bool) {
	detail, ok := t.mappings.load()[topic]
	return detail, ok
}

// QueueMappings returns the mappings of all static topics by name.
func (t *Tables) QueueMappings() (list []*body.TopicQueueMappingDetail) {
	all := t.mappings.load()
	for _, topic := range slices.Sorted(maps.Keys(all)) {
		list = append(list, all[topic])
	}
	return list
}

// CarriedPut sets how far the outbox of a static topic's queue has been sent to the queue's owner.
// Unless it is empty, receiver is the group that may have further messages. It needs format level 3.
func CarriedPut(topic string, queueID int32, offset int64, receiver string) Change {
	return Change{Kind: KindCarriedPut, Topic: topic, QueueID: queueID, Offset: offset, Group: receiver}
}

type carried struct {
	offset   int64
	receiver string
}

// Carried returns the values of the last CarriedPut, or zero values.
func (t *Tables) Carried(topic string, queueID int32) (offset int64, receiver string) {
	c, _ := getRow(&t.carried, key{first: topic, queueID: queueID})
	return c.offset, c.receiver
}

// mappingTable is copied for each change, because every send and pull consults it. Tables.mu orders
// the writers.
type mappingTable struct {
	rows atomic.Pointer[map[string]*body.TopicQueueMappingDetail]
}

func (t *mappingTable) load() map[string]*body.TopicQueueMappingDetail {
	if rows := t.rows.Load(); rows != nil {
		return *rows
	}
	return nil
}

func (t *mappingTable) set(k key, detail *body.TopicQueueMappingDetail) {
	rows := map[string]*body.TopicQueueMappingDetail{}
	maps.Copy(rows, t.load())
	rows[k.first] = detail
	t.rows.Store(&rows)
}

func (t *mappingTable) remove(k key) bool {
	if t.load()[k.first] == nil {
		return false
	}
	rows := maps.Clone(t.load())
	delete(rows, k.first)
	t.rows.Store(&rows)
	return true
}

func (t *mappingTable) take(o rows) { t.rows.Store(o.(*mappingTable).rows.Load()) }

func (t *mappingTable) keys(first, _ string) (keys []key) {
	for _, topic := range slices.Sorted(maps.Keys(t.load())) {
		if first == "" || first == topic {
			keys = append(keys, key{first: topic})
		}
	}
	return keys
}

// MappingItems returns the number of items in the mappings of all static topics.
func (t *Tables) MappingItems() (n int64) {
	for _, detail := range t.mappings.load() {
		for _, items := range detail.HostedQueues {
			n += int64(1 + len(items))
		}
	}
	return n
}
