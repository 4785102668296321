package timer

import (
	"errors"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kinds/timer/index"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/message"
)

// maxListScan bounds the index entries that List examines.
const maxListScan = 1 << 20

// List returns the timers of a topic that are due first. An empty topic means all topics.
func (s *Service) List(topic string) (*adminext.PendingList, error) {
	list := &adminext.PendingList{}
	for name, n := range s.deps.State.Pending() {
		if topic == "" || name == topic {
			list.Total += n
		}
	}
	if list.Total == 0 {
		return list, nil
	}
	var keys []index.Entry
	scanned := 0
	topicHash := hashOf([]byte(topic), nil) >> 16
	err := s.deps.State.index.Scan(index.Key{}, func(e index.Entry) bool {
		scanned++
		if topic == "" || e.Hash>>16 == topicHash {
			keys = append(keys, e)
		}
		return len(keys) < adminext.MaxPending && scanned < maxListScan
	})
	if err != nil {
		return nil, err
	}
	log := storeAccess{log: s.deps.CommitLog}
	for _, k := range keys {
		var f fields
		switch v, err := log.read(k.Phy); {
		case err == nil:
			f = parseFields(v.Properties())
		case errors.Is(err, journal.ErrExpired):
			continue
		default: // A damaged timer is listed without its id.
			f.topic = []byte(s.deps.State.topicOf(k))
		}
		if topic == "" || string(f.topic) == topic {
			list.Messages = append(list.Messages, adminext.Pending{
				Topic: string(f.topic), ID: string(f.uniqueKey), Position: k.Phy, TimeMs: k.DueMs,
			})
		}
	}
	return list, nil
}

// Lookup returns the due time of the timer at a log offset, and reports whether it is pending.
func (s *State) Lookup(phy int64, props message.Props) (dueMs int64, pending bool, err error) {
	k := index.Key{DueMs: parseFields(props).dueMs, Phy: phy}
	err = s.index.Scan(k, func(e index.Entry) bool {
		pending = e.Key == k
		return false
	})
	return k.DueMs, pending, err
}

// Count implements kind.Service.Count.
func (s *Service) Count(topic string) usage.Waiting {
	return usage.Waiting{Timers: s.deps.State.Pending()[topic]}
}
