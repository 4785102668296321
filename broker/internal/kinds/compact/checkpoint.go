package compact

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/projection"
)

const (
	// A transaction keeps its changes in memory, so it ends after this many survivors.
	transactionRows = 16 << 10
	// rowBytes is what a survivor takes besides its record: keys, headers and checksums in five
	// buckets.
	rowBytes = 180

	// recordOffsetAt is where a record states its own log offset.
	recordOffsetAt = 28
	// noLogOffset is stated by an adopted record that has none. It gets that of its copy in the log.
	noLogOffset = -1
)

// Open implements projection.Projection.
func (s *State) Open(fsys vfs.FS, dir string) (applied int64, _ error) {
	return s.load(func(read func(tables) error) error { return s.file.open(fsys, dir, read) })
}

// load replaces the topics with those that a view of the file shows.
func (s *State) load(view func(func(tables) error) error) (applied int64, _ error) {
	topics := map[string]*topic{}
	err := view(func(tx tables) (err error) {
		applied, err = tx.load(topics)
		return err
	})
	if err == nil {
		s.replaceTopics(topics)
	}
	return applied, err
}

// Close implements projection.Projection. Until the next Open, reads of survivors fail.
func (s *State) Close() error { return s.file.Close() }

// Checkpoint implements projection.Projection.
//
// A checkpoint copies messages from the log into the file. They may be more than one transaction can
// hold in memory, so it takes several, and a crash or a full disk can stop it after any of them.
//
// The invariant is that a replay of the log from the applied offset of the file yields the right
// content. So the ops are written in log order, and each transaction stores as its applied offset the
// record of the first op that it has not finished. Only the last one stores that of the checkpoint.
// A replay may thus repeat some ops of one record, which changes nothing.
//
// A message that a later op replaces or removes is never copied. Between two transactions the file
// may therefore hold an older survivor of a key than its offset implies. That is safe, because the
// replay includes the later op, and retention deletes a segment only after a whole checkpoint has
// passed it. The log is synced before the file is written, so a power loss cannot take that op away.
func (s *State) Checkpoint(applied int64) func() error {
	s.capture()
	if len(s.captured) == 0 && !s.file.shrinkDue && !s.flushed {
		return nil
	}
	return func() (err error) {
		var written int64
		if len(s.captured) > 0 {
			written, err = s.flush(applied)
		} else { // The store takes a file for outdated unless it has the offset of the last write.
			err = s.file.update(func(tables) (int64, error) { return applied, nil })
		}
		if err == nil {
			s.flushed = false
			_, live := s.sizes("")
			s.file.shrink(live, written, applied)
		}
		return err
	}
}

func (s *State) capture() {
	s.captured = append(s.captured, s.pending...)
	s.pending = nil
	s.capturedBytes = s.unsaved.Load()
}

// flush writes the captured ops, and returns the size of the messages among them. After a failure
// the rest stays captured.
func (s *State) flush(applied int64) (written int64, _ error) {
	ops := withoutReplaced(slices.Concat(s.captured...))
	for maxRows := s.maxRows; len(ops) > 0; {
		s.captured = [][]op{ops}
		s.flushed = true
		w := writer{state: s, maxRows: maxRows, queues: map[queueRef]*queueTables{}}
		done := 0
		err := s.file.update(func(tx tables) (_ int64, err error) {
			w.tables = tx
			done, err = w.applySome(ops)
			if err != nil {
				return 0, err
			}
			if done < len(ops) {
				return ops[done].at, w.putStats()
			}
			return applied, w.putStats()
		})
		switch {
		case errors.Is(err, projection.ErrAwaitsRepair):
			s.reportDamage(ops[done+1:])
			return written, err
		case err != nil && w.rows > 1 && !errors.Is(err, vfs.ErrSyncFailed) && slices.ContainsFunc(ops, op.frees):
			// On a full disk a smaller transaction may fit. It is tried only on the way to a removal, because
			// new keys would use up the last pages, which that removal needs.
			maxRows = w.rows / 2
			continue
		case err != nil:
			return written, err
		}
		w.publish()
		maxRows = min(maxRows+maxRows/8+1, s.maxRows)
		ops = ops[done:]
		written += int64(w.bytes)
	}
	s.unsaved.Add(-s.capturedBytes)
	s.captured = nil
	s.capturedBytes = 0
	return written, nil
}

type queueRef struct {
	topic *topic
	id    int32
}

// writer applies ops in one transaction.
type writer struct {
	tables
	state       *State
	queues      map[queueRef]*queueTables
	completed   []*topic
	bytes, rows int
	maxRows     int
}

func (w *writer) full() bool { return w.bytes >= tablefile.TransactionBytes || w.rows >= w.maxRows }

// applySome returns the number of ops that it has finished. It may have begun the next one.
func (w *writer) applySome(ops []op) (done int, _ error) {
	for ; done < len(ops) && !w.full(); done++ {
		if finished, err := w.apply(&ops[done]); err != nil || !finished {
			return done, err
		}
	}
	return done, nil
}

func (w *writer) apply(o *op) (finished bool, _ error) {
	switch o.kind {
	case opStatus:
		if o.status != adopting {
			w.completed = append(w.completed, o.topic)
		}
		return true, w.topics.put(number(o.topic.id), append([]byte{byte(o.status)}, o.topic.name...))
	case opDeleteTopic:
		return w.deleteTopic(o.topic)
	}
	q := w.queue(o.topic, o.queueID)
	switch o.kind {
	case opHorizon:
		q.stats.Horizon = max(q.stats.Horizon, o.offset)
		return true, nil
	case opEmpty:
		q.stats.End = max(q.stats.End, o.offset) // The puts below it may have been left out.
		return w.removeListed(q, w.offsets, o.offset)
	case opDropMarkers:
		return w.removeListed(q, w.markers, o.offset)
	}
	return true, w.put(q, o)
}

func (w *writer) queue(t *topic, id int32) *queueTables {
	q := w.queues[queueRef{t, id}]
	if q == nil {
		// Only publish changes the statistics in memory, so they are those of the file and need no
		// lock.
		q = &queueTables{tables: w.tables, queue: queueKey(t.id, id), stats: t.queues[id]}
		w.queues[queueRef{t, id}] = q
	}
	return q
}

func (w *writer) put(q *queueTables, o *op) error {
	if o.kind == opAdopt {
		if latest, err := q.survivorOf(o.key); err != nil || latest >= o.offset {
			return err
		}
	}
	if o.kind == opPut || o.offset >= q.stats.End {
		q.stats.End = o.offset + 1
	}
	w.rows++
	var v message.View
	if lost, err := w.state.readMessage(o, &v); err != nil {
		return err
	} else if lost { // The older value must not return: the message may have deleted it.
		return q.removeKey(o.key)
	}
	w.bytes += v.Size()
	return q.put(o.key, &v)
}

// readMessage reads the message of an op from the log, unless its record is damaged.
func (s *State) readMessage(o *op, v *message.View) (lost bool, _ error) {
	err := s.readIntact(o, v)
	if err == nil {
		return false, nil
	}
	if s.GivesUp != nil && s.GivesUp(o.at, err) {
		return true, nil
	}
	key := "its key"
	if len(v.Bytes()) > 0 && hashKey(rocketmq.CompactionKey(v.Properties())) == o.key {
		key = fmt.Sprintf("the key %.100q", rocketmq.CompactionKey(v.Properties()))
	}
	return false, fmt.Errorf("%w: offset %d of %s-%d, at %d in the log: %w; if no replica has it, send %s again or "+
		"empty the topic", projection.ErrAwaitsRepair, o.offset, o.topic.name, o.queueID, o.at, err, key)
}

func (s *State) readIntact(o *op, v *message.View) error {
	at := o.at + int64(o.within)
	record, err := s.log.AppendRange(make([]byte, 0, o.size), at, int(o.size))
	if err == nil {
		err = v.Parse(record)
	}
	if err != nil {
		return err
	}
	// Only a seal covers these fields, and the rows of other keys depend on them.
	if v.QueueOffset() != o.offset || hashKey(rocketmq.CompactionKey(v.Properties())) != o.key {
		return errors.New("the message cannot be compacted: its queue offset or key has changed on disk")
	}
	if o.kind == opAdopt && v.PhyOffset() == noLogOffset {
		binary.BigEndian.PutUint64(record[recordOffsetAt:], uint64(at))
	} else if o.kind == opAdopt {
		at = v.PhyOffset()
	}
	return v.Verify(at)
}

// reportDamage reads the messages of ops, so that all damaged ones wait for a repair at the same time.
func (s *State) reportDamage(ops []op) {
	for i := range ops {
		if o := &ops[i]; o.kind == opPut || o.kind == opAdopt {
			_, _ = s.readMessage(o, new(message.View))
		}
	}
}

// removeListed removes the survivors that a bucket lists below an offset, as far as there is room.
func (w *writer) removeListed(q *queueTables, rows *table, below int64) (finished bool, _ error) {
	offsets, err := q.listed(rows, below, w.maxRows-w.rows)
	if err != nil {
		return false, err
	}
	for _, offset := range offsets {
		if err := q.remove(offset); err != nil {
			return false, err
		}
		w.rows++
	}
	return w.rows < w.maxRows, nil
}

// deleteTopic removes the row of the topic last, so that a replay finds it and goes on.
func (w *writer) deleteTopic(t *topic) (finished bool, _ error) {
	ids := slices.Sorted(maps.Keys(t.queues))
	for ref := range w.queues {
		if ref.topic == t && !slices.Contains(ids, ref.id) {
			ids = append(ids, ref.id)
		}
	}
	for _, id := range ids {
		q := w.queue(t, id)
		if finished, err := w.removeListed(q, w.offsets, math.MaxInt64); err != nil || !finished {
			return false, err
		}
		delete(w.queues, queueRef{t, id})
		if err := w.tables.queues.delete(q.queue); err != nil {
			return false, err
		}
	}
	return true, w.topics.delete(number(t.id))
}

func (w *writer) putStats() error {
	for _, q := range w.queues {
		if err := w.tables.queues.put(q.queue, q.stats.encode()); err != nil {
			return err
		}
	}
	return nil
}

// publish shows readers what the transaction has committed.
func (w *writer) publish() {
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	for ref, q := range w.queues {
		ref.topic.queues[ref.id] = q.stats
	}
	for _, t := range w.completed {
		t.complete = true
	}
	w.state.measureLocked()
}
