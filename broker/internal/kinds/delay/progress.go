package delay

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

// progressRowSize is the encoded size of a level (i32) and a log offset (i64).
const progressRowSize = 12

// Progress derives from the delivered copies how far each level has got. It is ahead of the level's
// cursor if a crash kept copies but lost the state record after them. It implements
// projection.State, and the zero value is ready to use.
type Progress struct {
	mu   sync.Mutex
	next map[int32]int64 // by level: messages below this log offset have been delivered
}

// Level implements projection.State.
func (*Progress) Level() format.Level { return format.Level2 }

// IgnoresPlain implements projection.Selective.
func (*Progress) IgnoresPlain() bool { return true }

// Apply implements projection.State.
func (p *Progress) Apply(_ int64, v *message.View) (changed bool, _ error) {
	origin, ok := rocketmq.MarkDelay.In(v)
	if !ok {
		return false, nil
	}
	level, _ := strconv.ParseInt(string(v.Properties().Lookup(message.PropDelay)), 10, 32) // Set by batch.Add.
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next == nil {
		p.next = map[int32]int64{}
	}
	p.next[int32(level)] = origin + 1
	return true, nil
}

// Encode implements projection.State.
func (p *Progress) Encode(dst []byte) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, level := range slices.Sorted(maps.Keys(p.next)) {
		dst = binary.BigEndian.AppendUint32(dst, uint32(level))
		dst = binary.BigEndian.AppendUint64(dst, uint64(p.next[level]))
	}
	return dst
}

// Decode implements projection.State.
func (p *Progress) Decode(data []byte) error {
	if len(data)%progressRowSize != 0 {
		return errors.New("the store cannot be loaded: the saved delivery progress of the delay levels is truncated")
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next = map[int32]int64{}
	for row := range slices.Chunk(data, progressRowSize) {
		p.next[int32(binary.BigEndian.Uint32(row))] = int64(binary.BigEndian.Uint64(row[4:]))
	}
	return nil
}

func (p *Progress) deliveredBelow(level int32) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.next[level]
}
