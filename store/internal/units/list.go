package units

import (
	"errors"
	"math"

	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/queue"
)

var errMalformedList = errors.New("malformed list of consume queue entries")

// List encodes consecutive units of a queue for state.QueueUnits. Each is three zigzag varints: the
// distance of its log offset from that of the unit before, its size, and its tags.
type List struct {
	Data    []byte
	lastPhy int64
}

// Add appends a unit.
func (l *List) Add(u queue.Unit) {
	l.Data = codec.AppendInts(l.Data, u.Phy-l.lastPhy, int64(u.Size), u.Tags)
	l.lastPhy = u.Phy
}

// DecodeList returns the units of List.Data. They are in log order, and lie below a log offset.
func DecodeList(data []byte, below int64) (list []queue.Unit, _ error) {
	r := codec.NewReader(data, errMalformedList)
	for phy := int64(0); r.Len() > 0 && r.Err() == nil; {
		phy += r.UpTo(max(below-phy, 0))
		size := r.UpTo(min(below-phy, math.MaxInt32-1))
		r.Require(size >= message.FixedSize, "size")
		list = append(list, queue.Unit{Phy: phy, Size: int32(size), Tags: r.Int()})
	}
	if err := r.Finish(); err != nil {
		return nil, err
	}
	return list, nil
}
