package dedup

import (
	"encoding/binary"
	"net/netip"
	"strconv"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

// Original is what the first send of a message was answered with.
type Original struct {
	Phy, QueueOffset int64
	// QueueID is the queue that the message was sent to, also if it was held back.
	QueueID   int32
	StoreHost netip.AddrPort
	// DueMs is the due time of a timer, and 0 for other messages.
	DueMs int64
}

func originalOf(v *message.View) Original {
	o := Original{Phy: v.PhyOffset(), QueueOffset: v.QueueOffset(), QueueID: v.QueueID(), StoreHost: v.StoreHost()}
	if text := v.Properties().Lookup(message.PropRealQueueID); text != nil {
		if id, err := strconv.ParseInt(string(text), 10, 32); err == nil {
			o.QueueID = int32(id)
		}
	}
	if string(v.Topic()) == rocketmq.TimerTopic {
		if outMs, err := strconv.ParseInt(string(v.Properties().Lookup(message.PropTimerOutMs)), 10, 64); err == nil {
			o.DueMs = outMs + 1
		}
	}
	return o
}

// answer is an Original without its log offset. It is kept encoded, so that it holds no pointer:
// flags (1), queue id (4), queue offset (8), due time (8), and the store host's address (16) and
// port (2). It is zero if it is unknown.
type answer [39]byte

// The flags of an answer.
const (
	// answerKnown is set in every answer.
	answerKnown = 1 << iota
	// answerSaved means that the answer is part of checkpoints. Only a record with a seal sets it.
	// That proves format level 4, below which the checkpoints must stay readable by earlier
	// releases.
	answerSaved
	answerIPv4
)

func answerOf(v *message.View) (a answer) {
	o := originalOf(v)
	a[0] = answerKnown
	if v.Sealed() {
		a[0] |= answerSaved
	}
	if o.StoreHost.Addr().Is4() {
		a[0] |= answerIPv4
	}
	binary.BigEndian.PutUint32(a[1:], uint32(o.QueueID))
	binary.BigEndian.PutUint64(a[5:], uint64(o.QueueOffset))
	binary.BigEndian.PutUint64(a[13:], uint64(o.DueMs))
	*(*[16]byte)(a[21:]) = o.StoreHost.Addr().As16()
	binary.BigEndian.PutUint16(a[37:], o.StoreHost.Port())
	return a
}

func (a *answer) known() bool { return a[0]&answerKnown != 0 }
func (a *answer) saved() bool { return a[0]&answerSaved != 0 }

func (a *answer) original(phy int64) *Original {
	addr := netip.AddrFrom16([16]byte(a[21:]))
	if a[0]&answerIPv4 != 0 {
		addr = addr.Unmap()
	}
	return &Original{
		Phy: phy, QueueID: int32(binary.BigEndian.Uint32(a[1:])), QueueOffset: int64(binary.BigEndian.Uint64(a[5:])),
		DueMs:     int64(binary.BigEndian.Uint64(a[13:])),
		StoreHost: netip.AddrPortFrom(addr, binary.BigEndian.Uint16(a[37:])),
	}
}
