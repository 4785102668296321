package compact

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

// tables are the buckets of the file within one transaction. Numbers in keys are big-endian, and a
// queue is the id of its topic followed by its own.
type tables struct {
	topics  *table // topic id → status, name
	queues  *table // queue → QueueStats
	records *table // log offset → the record of a survivor
	offsets *table // queue, queue offset → log offset
	keys    *table // queue, keyHash → queue offset
	markers *table // queue, queue offset → store time of a survivor that is a deletion marker

	meta  *tablefile.Bucket // the applied offset and the seal
	tally *tally
	// sealed means that the rows have checksums. generation is 0 otherwise.
	sealed     bool
	generation uint64
}

// tableNames follows the fields of tables. Snapshots refer to a table by its place here.
var tableNames = []string{"topics", "queues", "records", "offsets", "keys", "markers"}

// content returns the tables in the order of their places.
func (t tables) content() []*table {
	return []*table{t.topics, t.queues, t.records, t.offsets, t.keys, t.markers}
}

const queueKeySize = 8 + 4

func number(n int64) []byte { return tablefile.Numbers(n) }

func queueKey(topicID int64, queueID int32) []byte {
	return slices.Clip(binary.BigEndian.AppendUint32(number(topicID), uint32(queueID)))
}

func withOffset(queue []byte, offset int64) []byte {
	return binary.BigEndian.AppendUint64(queue[:queueKeySize:queueKeySize], uint64(max(offset, 0)))
}

func withKey(queue []byte, key keyHash) []byte {
	return append(queue[:queueKeySize:queueKeySize], key[:]...)
}

func offsetOf(key []byte) int64 { return tablefile.Number(key[queueKeySize:]) }

func (q *QueueStats) encode() []byte {
	return codec.AppendInts(nil, q.Horizon, q.End, q.Survivors, q.Markers, q.Bytes)
}

func decodeStats(queue, data []byte) (QueueStats, error) {
	r := codec.NewReader(data, state.ErrMalformed)
	q := QueueStats{r.Int(), r.Int(), r.Int(), r.Int(), r.Int()}
	if err := r.Finish(); err != nil {
		return q, tablefile.Damagedf("the statistics of queue [%.12x] are [%.64x]: %w", queue, data, err)
	}
	return q, nil
}

// load adds the stored topics to a map, and returns the applied offset.
func (t tables) load(topics map[string]*topic) (applied int64, _ error) {
	err := t.topics.scan(nil, nil, func(id, row []byte) (bool, error) {
		if len(id) != 8 || len(row) == 0 || status(row[0]) > exported {
			return false, tablefile.Damagedf("the status and name of topic [%.12x] are %.256q", id, row)
		}
		st := status(row[0])
		loaded := &topic{
			name: string(row[1:]), id: tablefile.Number(id), status: st, complete: st != adopting,
			queues: map[int32]QueueStats{},
		}
		topics[loaded.name] = loaded
		return true, t.queues.scan(id, id, func(k, data []byte) (_ bool, err error) {
			loaded.queues[int32(binary.BigEndian.Uint32(k[len(id):]))], err = decodeStats(k, data)
			return true, err
		})
	})
	if err != nil {
		return 0, err
	}
	return tablefile.Applied(t.meta)
}

// record parses the survivor at a log offset into v, if there is one.
func (t tables) record(phy []byte, v *message.View) (found bool, _ error) {
	record, err := t.records.get(phy)
	switch {
	case err != nil || record == nil:
		return false, err
	case t.sealed:
		return true, v.Parse(record)
	}
	return true, verifyRecord(phy, record, v)
}

// recordOf is record for a row of offsets, whose survivor must exist.
func (t tables) recordOf(slot, phy []byte, v *message.View) error {
	found, err := t.record(phy, v)
	if err != nil {
		return err
	}
	if !found || v.QueueOffset() != offsetOf(slot) {
		return t.offsets.damaged(slot)
	}
	return nil
}

// queueTables changes the rows of one queue, and keeps its statistics.
type queueTables struct {
	tables
	queue []byte
	stats QueueStats
}

// survivorOf returns the offset of a key's survivor, or -1.
func (t *queueTables) survivorOf(key keyHash) (int64, error) {
	row := withKey(t.queue, key)
	offset := t.keys.rows.Get(row)
	if offset == nil {
		return -1, nil
	}
	phy, err := t.offsets.get(withOffset(t.queue, tablefile.Number(offset)))
	if err != nil || phy == nil { // The removal of a damaged record can leave the row of its key.
		return -1, err
	}
	// A changed row must not remove the survivor of another key. A damaged record proves nothing
	// about the row, and may be replaced.
	if stated, ok := t.keyAt(phy); !ok || stated != key {
		if _, err := t.record(phy, new(message.View)); err == nil {
			return -1, t.keys.damaged(row)
		}
	}
	return tablefile.Number(offset), nil
}

// keyAt returns the key of a record that has not been checked.
func (t tables) keyAt(phy []byte) (key keyHash, ok bool) {
	var v message.View
	if v.Parse(t.records.rows.Get(phy)) != nil {
		return key, false
	}
	return hashKey(rocketmq.CompactionKey(v.Properties())), true
}

// put makes v the survivor of its key. The transaction keeps the bytes of v.
func (t *queueTables) put(key keyHash, v *message.View) error {
	old, err := t.survivorOf(key)
	if err == nil && old >= 0 {
		err = t.removeRecord(old)
	}
	if err != nil {
		return err
	}
	if err := t.remove(v.QueueOffset()); err != nil { // Only a damaged log repeats an offset.
		return err
	}
	slot := withOffset(t.queue, v.QueueOffset())
	phy := number(v.PhyOffset())
	t.stats.Survivors++
	t.stats.Bytes += int64(v.Size())
	err = errors.Join(t.records.put(phy, v.Bytes()), t.offsets.put(slot, phy),
		t.keys.put(withKey(t.queue, key), number(v.QueueOffset())))
	if err == nil && rocketmq.IsDeletion(v) {
		t.stats.Markers++
		err = t.markers.put(slot, number(v.StoreTimestamp()))
	}
	return err
}

// removeKey removes a key with its survivor, if it has one.
func (t *queueTables) removeKey(key keyHash) error {
	old, err := t.survivorOf(key)
	if err != nil || old < 0 {
		return err
	}
	return errors.Join(t.removeRecord(old), t.keys.delete(withKey(t.queue, key)))
}

// remove removes the survivor at an offset with its key, if there is one.
func (t *queueTables) remove(offset int64) error {
	phy, err := t.offsets.get(withOffset(t.queue, offset))
	if err != nil || phy == nil {
		return err
	}
	// A damaged record must not keep a topic from being deleted, but it may state another's key.
	if key, ok := t.keyAt(phy); ok && bytes.Equal(t.keys.rows.Get(withKey(t.queue, key)), number(offset)) {
		if err := t.keys.delete(withKey(t.queue, key)); err != nil {
			return err
		}
	}
	return t.removeRecord(offset)
}

// removeRecord is remove, but leaves the row of the key.
func (t *queueTables) removeRecord(offset int64) error {
	slot := withOffset(t.queue, offset)
	phy, err := t.offsets.get(slot)
	if err != nil || phy == nil {
		return err
	}
	t.stats.Survivors--
	t.stats.Bytes -= int64(len(t.records.rows.Get(phy)))
	if t.stats.Markers > 0 {
		marker, err := t.markers.get(slot)
		if marker != nil {
			t.stats.Markers--
			err = t.markers.delete(slot)
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(t.records.delete(phy), t.offsets.delete(slot))
}

// listed returns up to limit offsets below an offset that have a row in offsets or in markers.
func (t *queueTables) listed(rows *table, below int64, limit int) (offsets []int64, _ error) {
	err := rows.scan(t.queue, t.queue, func(slot, _ []byte) (bool, error) {
		if offsetOf(slot) >= below || len(offsets) >= limit {
			return false, nil
		}
		offsets = append(offsets, offsetOf(slot))
		return true, nil
	})
	return offsets, err
}
