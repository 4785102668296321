package offset

import (
	"errors"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// fromEnds lets a group begin every queue at its end, also a young one, as it does if it starts at a time.
const fromEnds = body.ConsumeFromTimestamp

// Starter says where a consumer group without offsets begins to read. It stands apart from Service
// because the registry of sessions asks it, and Service needs that registry.
type Starter struct {
	Store     Store
	Queues    *queue.Set
	CommitLog *commitlog.Log
	Config    func() *conf.Broker
	// FirstKept is unread.Service.FirstKept, or nil.
	FirstKept func(topic string) map[int32]int64
}

// FirstOffsets returns where a group would start the queues of a topic if it began to read now.
func (s Starter) FirstOffsets(topic string, from body.ConsumeFromWhere) state.Starts {
	queues := s.Queues.Topic(topic)
	if queues == nil {
		return ""
	}
	skipsRecent := from == fromEnds || s.Config().StartNewGroupsAtEnd
	offsets := map[int32]int64{}
	for _, q := range queues.Queues() {
		low, _ := s.Store.MinOffset(q)
		end := q.Max()
		isRecent, _ := startsAtZero(s.Store, s.CommitLog, q, false) // A message that is not in memory counts as old.
		if from == body.ConsumeFromFirstOffset {
			offsets[q.ID] = low
		} else if skipsRecent || !isRecent {
			offsets[q.ID] = end
		}
	}
	if from != fromEnds {
		lowerToKept(s.FirstKept, topic, offsets)
	}
	return state.EncodeStarts(offsets)
}

// startsAtZero implements Service.StartsAtZero.
func startsAtZero(store Store, log *commitlog.Log, q *queue.Queue, mayBlock bool) (bool, error) {
	if q == nil || q.Max() == 0 {
		return true, nil
	}
	low, err := store.MinOffset(q)
	if cold.IgnoreBadObject(err) != nil && store.Dispatched()-log.Min() <= recentBytes {
		return false, err
	} else if low > 0 {
		return false, nil
	}
	read := q.ReadCached
	if mayBlock {
		read = q.Read
	}
	var first [1]queue.Unit
	switch _, err := read(0, first[:]); {
	case errors.Is(err, vfs.ErrWouldBlock):
		return false, brokerapi.ErrColdRead
	case errors.Is(err, queue.ErrRange): // The message has just expired.
		return false, nil
	case err != nil:
		return false, err
	}
	return store.Dispatched()-first[0].Phy <= recentBytes, nil
}

// lowerToKept lets a new group start at the messages that keep.unread keeps. The first group would
// otherwise release all that was kept for it. firstKept may be nil.
func lowerToKept(firstKept func(topic string) map[int32]int64, topic string, offsets map[int32]int64) {
	if firstKept == nil {
		return
	}
	for id, first := range firstKept(topic) {
		offsets[id] = min(offsets[id], first)
	}
}
