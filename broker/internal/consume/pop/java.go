package pop

import (
	"slices"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store"
)

// Names in a Java broker's store.
const (
	javaOrderFile     = "consumerOrderInfo.json"
	javaCheckpointTag = "ck"
)

// JavaConverter translates leases from and to the state of a Java broker. It must follow the
// converter of the timers, whose export discards all earlier records of the timer topic.
type JavaConverter struct {
	State                   *State
	ClusterName, BrokerName string
}

// JavaPop identifies a pop from one queue in Java's checkpoints and acks.
type JavaPop struct {
	Group       string `json:"c,alias=consumerGroup"`
	Topic       string `json:"t,alias=topic"`
	QueueID     int32  `json:"q,alias=queueId"`
	StartOffset int64  `json:"so,alias=startOffset"`
	PopTime     int64  `json:"pt,alias=popTime"`
}

// javaCheckpoint is Java's PopCheckPoint.
type javaCheckpoint struct {
	JavaPop
	BrokerName  string  `json:"bn"`
	InvisibleMs int64   `json:"it"`
	Count       int32   `json:"n"`
	Distances   []int64 `json:"d"` // from StartOffset; absent if the offsets are consecutive
	Acked       int32   `json:"bm"`
	Suspended   bool    `json:"sp"`
}

func (c *javaCheckpoint) unacknowledged() (offsets []int64) {
	for i := range min(int(c.Count), rocketmq.MaxPopMessages) {
		distance := int64(i)
		if i < len(c.Distances) {
			distance = c.Distances[i]
		}
		if c.Acked>>i&1 == 0 {
			offsets = append(offsets, c.StartOffset+distance)
		}
	}
	return offsets
}

// javaAck is Java's AckMsg or BatchAckMsg.
type javaAck struct {
	JavaPop
	Offset  int64   `json:"ao,alias=ackOffset"`
	Offsets []int64 `json:"aol,alias=ackOffsetList"`
}

func (a *javaAck) covers(offset int64) bool {
	if len(a.Offsets) == 0 {
		return offset == a.Offset
	}
	return slices.Contains(a.Offsets, offset)
}

// javaOrders is the content of javaOrderFile.
type javaOrders struct {
	Table map[string]map[int32]javaOrder `json:"table,nonnil"` // by "topic@group" and queue id
}

// javaOrder is Java's OrderInfo: the last ordered batch of a queue.
type javaOrder struct {
	Attempt      string          `json:"a,omitempty"`
	Acked        int64           `json:"cm"`
	InvisibleMs  int64           `json:"i"`
	LastUsedMs   int64           `json:"l"`
	Offsets      []int64         `json:"o"` // the first offset, and the others' distances from it
	Redeliveries map[int64]int64 `json:"oc,nonnil"`
	Deadlines    map[int64]int64 `json:"ot,nonnil"`
	PopTime      int64           `json:"popTime"`
}

func (o *javaOrder) offsets() []int64 {
	offsets := slices.Clone(o.Offsets)
	for i := 1; i < len(offsets); i++ {
		offsets[i] += offsets[0]
	}
	return offsets
}

// appendOffline appends a batch to a store that is not running.
func appendOffline(s *store.Store, b *batch) error {
	var records journal.Records
	b.encode(&records)
	return records.Propose(s.ProposeBody, nil)
}
