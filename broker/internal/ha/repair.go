package ha

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/clock"
	"github.com/castor-mq/castor/internal/fastjson"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// repairInterval is the longest time until the repair of a master's log begins.
	repairInterval = time.Second
	// repairRetry is the pause after a failed attempt, each of which reads a segment.
	repairRetry = 5 * time.Second
)

// repair replaces damaged records by those of a slave, since no slave can take this master's place.
func (m *Master) repair(ctx context.Context) error {
	reported := ""
	for clock.Sleep(ctx, clock.Real{}, repairInterval) {
		if !m.cfg.Store.Damaged() {
			continue
		}
		err := m.cfg.Store.Repair(ctx, m.fetchRecords)
		if err == nil || ctx.Err() != nil {
			continue
		}
		if err.Error() != reported {
			reported = err.Error()
			m.cfg.Log.Warn("the damaged log cannot be repaired yet", zap.Error(err))
		}
		clock.Sleep(ctx, clock.Real{}, repairRetry)
	}
	return nil
}

// fetchRecords is a store.FetchFunc that asks each slave in turn.
func (m *Master) fetchRecords(ctx context.Context, offset int64, limit int) ([]byte, error) {
	q, err := m.tailRequest(offset)
	if err != nil {
		return nil, err
	}
	group, err := m.members(ctx)
	for _, id := range slices.Sorted(maps.Keys(group)) {
		if id == 0 {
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
	return nil, errors.Join(errors.New("no slave has an intact copy"), err)
}

// leadingRecords cuts records after the last one that ends within limit bytes, but keeps the first.
// A blank record states the size of the rest of its segment, and is kept with its predecessor.
func leadingRecords(records []byte, limit int) []byte {
	end := 0
	for end+message.BlankSize <= len(records) {
		next := end + int(binary.BigEndian.Uint32(records[end:]))
		if next < end+message.BlankSize || end > 0 && next > limit {
			break
		}
		end = min(next, len(records))
	}
	return records[:end]
}
