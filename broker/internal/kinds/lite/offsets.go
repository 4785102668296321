package lite

import (
	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

// Offsets lets the ordinary requests for offsets reach those of lite groups. It implements
// offset.Keeper.
type Offsets struct {
	Table *lmq.Table
	Meta  *meta.Catalog
}

// Keeps implements offset.Keeper.
func (o Offsets) Keeps(k offset.Key) bool {
	parent, _, ok := rocketmq.SplitLiteQueue(k.Topic)
	return ok && k.QueueID == 0 && meta.LiteGroupOf(o.Meta.Group(k.Group)).Parent == parent
}

// Offset implements offset.Keeper.
func (o Offsets) Offset(k offset.Key) (int64, bool) {
	parent, name, _ := rocketmq.SplitLiteQueue(k.Topic)
	p := o.Table.Progress(lmq.GroupKey{Group: k.Group, Parent: parent}, name)
	return max(p.Offset, 0), p.Offset != lmq.NoOffset
}

// Put implements offset.Keeper.
func (Offsets) Put(k offset.Key, to int64) state.Change {
	parent, name, _ := rocketmq.SplitLiteQueue(k.Topic)
	op := lmq.Op{Kind: lmq.Seek, GroupKey: lmq.GroupKey{Group: k.Group, Parent: parent}}
	op.Items = []lmq.Item{{Name: name, Offset: to}}
	return op.Change()
}

// Admit implements offset.Keeper. The offsets of new queues fit beside a table that is at its limit.
func (o Offsets) Admit() error {
	if limit := limits.Ceiling(o.Table.Limit()); o.Table.Size() >= int64(limit) {
		return code.New(code.SystemBusy, "the broker has no memory for more than %d offsets in lite topics", limit)
	}
	return nil
}
