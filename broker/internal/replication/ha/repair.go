package ha

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// fetchRecords is a store.FetchFunc that asks each slave in turn.
func (m *Master) fetchRecords(ctx context.Context, offset int64, limit int) ([]byte, error) {
	q, err := m.tailRequest(offset)
	if err != nil {
		return nil, err
	}
	group, err := m.members(ctx)
	for _, id := range slices.Sorted(maps.Keys(group)) {
		// Without preceding bytes to compare, only a slave that follows is known to have this history.
		_, follows := m.node.Status().Acked[id]
		mayDiffer := offset < m.cfg.Store.Log.Min() && !follows
		if id == 0 || mayDiffer {
			continue
		}
		records, failure := m.callSlave(ctx, group[id], code.FetchLogTail, fastjson.Marshal(&q))
		if records = leadingRecords(records, limit); failure == nil && len(records) > 0 {
			if failure = m.cfg.Store.Log.VerifyRecords(records, offset); failure == nil {
				return records, nil
			}
		}
		err = errors.Join(err, failure)
	}
	return nil, errors.Join(errors.New("no slave has an intact copy of the damaged record"), err)
}

// leadingRecords cuts records after the last one that ends within limit bytes, but keeps the first.
// A blank record states the size of the rest of its segment, and is kept with its predecessor.
func leadingRecords(records []byte, limit int) []byte {
	end := 0
	for end+message.BlankSize <= len(records) {
		next := end + int(binary.BigEndian.Uint32(records[end:]))
		overLimit := end > 0 && next > limit
		if next < end+message.BlankSize || overLimit {
			break
		}
		end = min(next, len(records))
	}
	return records[:end]
}
