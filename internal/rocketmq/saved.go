package rocketmq

import (
	"strconv"

	"github.com/castor-mq/castor/message"
)

// A saved message is one that castor site rejoin has taken from a log which its broker group has left behind. Its
// copy keeps the id, and says where the original was stored. That makes the copy recognizable.
const (
	// FlagSaved is set in the system flag of such a copy, whose born time is the original's store time.
	FlagSaved = 1 << 15
	// UnknownOffset is the offset in the Place of a copy that had no room for PropSavedOffset.
	UnknownOffset = -1
)

// Place says when and where in its queue a message was first stored.
type Place struct {
	StoredMs int64 `json:"storedMs"`
	Offset   int64 `json:"offset"`
}

// PlaceOf returns the place of a record, or of its original if it is the copy of a saved message.
func PlaceOf(v *message.View) Place {
	if v.SysFlag()&FlagSaved == 0 {
		return Place{v.StoreTimestamp(), v.QueueOffset()}
	}
	offset, err := strconv.ParseInt(string(v.Properties().Lookup(PropSavedOffset)), 10, 64)
	if err != nil {
		offset = UnknownOffset
	}
	return Place{v.BornTimestamp(), offset}
}

// After reports whether a message was stored later than another.
func (p Place) After(other Place) bool {
	if p.StoredMs != other.StoredMs {
		return p.StoredMs > other.StoredMs
	}
	return p.Offset > other.Offset && other.Offset != UnknownOffset
}

// Mark returns the copy of a saved message that was stored at p. Its born time must be p.StoredMs.
func (p Place) Mark(c Content) Content {
	c.SysFlag = c.SysFlag&SenderFlags | FlagSaved
	marked := append(message.AppendProp(nil, PropSavedOffset, strconv.FormatInt(p.Offset, 10)), c.Properties...)
	const timerBytes = 256 // A broker adds properties to a timer, and cannot do without them.
	if len(marked) <= message.MaxProperties-timerBytes {
		c.Properties = marked
	}
	return c
}
