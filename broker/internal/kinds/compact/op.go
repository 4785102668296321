package compact

import (
	"crypto/sha256"
	"fmt"

	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/store/state"
)

// keyHash stands for a key, which can have 32 KiB.
type keyHash [16]byte

func hashKey(key []byte) keyHash {
	sum := sha256.Sum256(key)
	return keyHash(sum[:])
}

// status is the stage of a topic. It is stored.
type status byte

const (
	// adopting means that survivors from before the topic's start are still being appended.
	adopting status = iota
	ready
	// exported means that a Java broker may have changed the topic, in its own files too.
	exported
)

// verb begins the data of a state.CompactionOp. It is stored.
type verb int64

const (
	// verbBegin replaces the topic with an empty one that is adopting.
	verbBegin verb = iota + 1
	// verbAdopt is followed by whole records.
	verbAdopt
	// verbStatus is followed by a status.
	verbStatus
	// verbCompact is followed by a queue, its horizon, and the offset below which its markers go.
	verbCompact
)

// decision is the content of a state.CompactionOp.
type decision struct {
	verb verb
	// topicID is the topic that was meant. A decision does not apply to a later one of the same name.
	topicID int64

	records            []byte
	status             status
	queueID            int32
	horizon, dropBelow int64
}

func (d decision) change(topic string) state.Change {
	data := codec.AppendInts(nil, int64(d.verb), d.topicID)
	switch d.verb {
	case verbAdopt:
		data = append(data, d.records...)
	case verbStatus:
		data = codec.AppendInts(data, int64(d.status))
	case verbCompact:
		data = codec.AppendInts(data, int64(d.queueID), d.horizon, d.dropBelow)
	}
	return state.CompactionOp(topic, string(data))
}

func parseDecision(data []byte) (d decision, _ error) {
	r := codec.NewReader(data, state.ErrMalformed)
	d.verb = verb(r.Int())
	d.topicID = r.Int()
	switch d.verb {
	case verbBegin:
	case verbAdopt:
		d.records = r.Bytes(uint64(r.Len()))
	case verbStatus:
		d.status = status(r.UpTo(int64(exported)))
	case verbCompact:
		d.queueID = int32(r.Int())
		d.horizon = r.Int()
		d.dropBelow = r.Int()
	default:
		return d, fmt.Errorf("compaction record of kind %d: %w", d.verb, state.ErrNewer)
	}
	return d, r.Finish()
}

// opKind says what an op does to the file.
type opKind uint8

const (
	// opPut makes a message the survivor of its key.
	opPut opKind = iota
	// opAdopt is opPut, unless the key has a survivor at that offset or a later one.
	opAdopt
	opStatus
	opDeleteTopic
	// opEmpty removes the survivors of a queue below an offset.
	opEmpty
	opHorizon
	// opDropMarkers removes the deletion markers of a queue below an offset.
	opDropMarkers
)

// op is a change of the file that waits for the next checkpoint. Repeating the ops of one record
// changes nothing, so a transaction may end between them.
type op struct {
	topic   *topic
	at      int64 // The log offset of the record that has caused the op.
	offset  int64
	key     keyHash
	queueID int32
	// The message lies in the log at at+within, and has this size.
	within, size int32
	kind         opKind
	status       status
}

func (o op) frees() bool { return o.kind == opDeleteTopic || o.kind == opEmpty }

// withoutReplaced removes the puts whose key has a later one, and those that a later op empties or
// deletes with their topic. It reuses ops.
func withoutReplaced(ops []op) []op {
	type slot struct {
		queueRef
		key keyHash
	}
	seen := map[slot]struct{}{}
	emptied := map[queueRef]int64{}
	deleted := map[*topic]bool{}
	kept := len(ops)
	for i := len(ops) - 1; i >= 0; i-- {
		o := &ops[i]
		switch q := (queueRef{o.topic, o.queueID}); o.kind {
		case opDeleteTopic:
			deleted[o.topic] = true
		case opEmpty:
			emptied[q] = max(emptied[q], o.offset)
		case opPut:
			if _, replaced := seen[slot{q, o.key}]; replaced || deleted[o.topic] || o.offset < emptied[q] {
				continue
			}
			seen[slot{q, o.key}] = struct{}{}
		}
		kept--
		ops[kept] = ops[i]
	}
	return ops[kept:]
}
