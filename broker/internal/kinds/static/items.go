package static

import (
	"slices"

	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Items are the stretches of one logical queue, oldest first. The group of the last one owns the
// queue. The last one is undecided while its LogicOffset is negative.
type Items []Item

func (l Items) last() Item { return l[len(l)-1] }

// decided returns the items that consumers may read.
func (l Items) decided() Items {
	if l.last().LogicOffset < 0 {
		return l[:len(l)-1]
	}
	return l
}

// find returns the index of the decided item that holds a logical offset, or 0 for an earlier one.
func (l Items) find(offset int64) int {
	i := len(l.decided()) - 1
	for i > 0 && offset < l[i].LogicOffset {
		i--
	}
	return i
}

// olderGroups returns the other groups that have owned the queue.
func (l Items) olderGroups() (groups []string) {
	for _, item := range l {
		if name := item.BrokerName; name != l.last().BrokerName && !slices.Contains(groups, name) {
			groups = append(groups, name)
		}
	}
	return groups
}

// clamp moves a physical offset into an item.
func clamp(item Item, offset int64) int64 {
	if item.EndOffset >= 0 {
		offset = min(offset, item.EndOffset)
	}
	return max(offset, item.StartOffset)
}

// logical translates a physical offset. The result is -1 in an undecided item.
func logical(item Item, offset int64) int64 {
	if item.LogicOffset < 0 {
		return -1
	}
	return item.LogicOffset + clamp(item, offset) - item.StartOffset
}

// physical translates a logical offset. One that precedes the item yields its start.
func physical(item Item, offset int64) int64 {
	return clamp(item, item.StartOffset+max(offset, item.LogicOffset)-item.LogicOffset)
}

// Shift translates the answer to a request that was served from a physical queue. The zero value
// changes nothing.
type Shift struct {
	active     bool
	keepOffset bool // The offset is not one of the item's queue.
	onlyFinds  bool // The item has ended, and a send only looks for its earlier attempt.
	first      bool // No item precedes this one.
	queueID    int32
	item       Item
}

// Offset translates a physical offset.
func (s *Shift) Offset(offset int64) int64 {
	if !s.active || s.keepOffset {
		return offset
	}
	return logical(s.item, offset)
}

// Sent translates the answer to a send.
func (s *Shift) Sent(h *header.SendMessageResponse) {
	if s.active && h.QueueOffset < 0 {
		h.QueueID = s.queueID
		h.QueueOffset = foreignOffset(h.QueueOffset)
	} else if s.active {
		h.QueueID = s.queueID
		h.QueueOffset = s.Offset(h.QueueOffset)
	}
}

// Pulled translates the answer to a pull, and returns its code.
func (s *Shift) Pulled(rc code.Response, remark string, h *header.PullMessageResponse) code.Response {
	if !s.active {
		return rc
	}
	h.NextBeginOffset = s.Offset(h.NextBeginOffset)
	h.MinOffset = s.Offset(h.MinOffset)
	h.MaxOffset = s.Offset(h.MaxOffset)
	h.OffsetDelta = header.Some(s.item.LogicOffset - s.item.StartOffset)
	// After PULL_OFFSET_MOVED a client drops the messages of older items that it has not processed.
	if rc == code.PullOffsetMoved && remark == remarkTooSmall && !s.first {
		return code.PullRetryImmediately
	}
	return rc
}

// The remarks that tell the causes of PULL_OFFSET_MOVED apart (Java: GetMessageStatus).
const (
	remarkTooSmall = "OFFSET_TOO_SMALL"
	remarkReset    = "OFFSET_RESET"
)

// position returns the logical offset at which a consumer group continues, given its physical
// offsets. An offset at the start of an item only says that the group consumes the queue, so the
// older items decide.
func (l Items) position(committed func(Item) (int64, bool, error)) (offset int64, found bool, _ error) {
	for _, item := range slices.Backward(l) {
		at, ok, err := committed(item)
		if err != nil {
			return 0, false, err
		}
		if !ok {
			at = item.StartOffset
		}
		if found = found || ok; item.LogicOffset < 0 {
			continue
		}
		if offset = logical(item, at); at > item.StartOffset {
			break
		}
	}
	return offset, found, nil
}
