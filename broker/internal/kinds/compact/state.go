package compact

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/state"
)

// batchOps bounds a slice of pending ops, so that Apply never copies many of them.
const batchOps = 4096

// QueueStats describes a queue as of the last checkpoint.
type QueueStats struct {
	// Horizon is the offset below which readers get only survivors.
	Horizon int64
	// End follows the offset of the last message.
	End int64
	// Survivors includes Markers. Bytes is the size of their records.
	Survivors, Markers, Bytes int64
}

// topic is a compacted topic. One that is deleted and created again has another id.
type topic struct {
	name string
	// id is a log offset within the record that has started the topic.
	id int64

	// The following fields are guarded by State.mu.
	status status
	// complete is false until the file has all adopted survivors.
	complete bool
	queues   map[int32]QueueStats
	// size estimates the space that the survivors take in a file without free pages.
	size int64
}

// State implements projection.Projection and projection.Compactor.
type State struct {
	// GivesUp reports a damaged record, and decides whether its message is lost. While it is nil, none is.
	// It is set before the store runs.
	GivesUp func(at int64, cause error) bool

	log  projection.Log
	file file
	// maxRows is the number of survivors that a transaction changes at most.
	maxRows int

	// inUse spares readers the lock while no topic is compacted.
	inUse atomic.Bool
	mu    sync.RWMutex
	// topics follows the log at once, ahead of the file. Apply reads it without the lock.
	topics map[string]*topic
	// size is the sum of the sizes of the topics.
	size int64
	// unsaved is the most that the pending and captured ops can add to size. It is 0 only without
	// ops.
	unsaved atomic.Int64

	// pending holds the ops since the last capture. Only Apply and captures use it.
	pending [][]op
	// lastAt is the log offset of the last record that has added an op.
	lastAt int64
	// captured holds the ops that are not in the file yet. Captures and their writes use it in turn.
	captured [][]op
	// capturedBytes is their part of unsaved.
	capturedBytes int64
	// flushed means that ops have been written since the last successful checkpoint. The store does
	// not know of those writes, and would not notice their loss, so the next checkpoint must write
	// too.
	flushed bool
}

// NewState returns a projection that has no file until a topic is compacted.
func NewState() *State { return &State{maxRows: transactionRows, topics: map[string]*topic{}} }

// Name implements projection.Projection.
func (*State) Name() string { return projection.CompactorName }

// Level implements projection.Projection.
func (*State) Level() format.Level { return format.Level3 }

// SetLog implements projection.Compactor.
func (s *State) SetLog(log projection.Log) { s.log = log }

// SetDistrust implements projection.Compactor.
func (s *State) SetDistrust(f func(path string, cause error) error) { s.file.distrust = f }

// Apply implements projection.Projection.
func (s *State) Apply(at int64, v *message.View) error {
	if string(v.Topic()) == state.Topic {
		return s.applyChanges(at, v)
	}
	t := s.topics[string(v.Topic())]
	if t == nil {
		return nil
	}
	if kind := v.SysFlag() & message.FlagTransactionMask; kind != message.FlagPrepared && kind != message.FlagRollback {
		s.addMessage(op{kind: opPut, topic: t, at: at}, v)
	}
	return nil
}

// addMessage completes and adds the op of a message. As in Java, one without a key does not survive.
func (s *State) addMessage(o op, v *message.View) {
	if key := rocketmq.CompactionKey(v.Properties()); key != nil && v.QueueID() >= 0 && v.QueueOffset() >= 0 {
		o.queueID = v.QueueID()
		o.offset = v.QueueOffset()
		o.key = hashKey(key)
		o.size = int32(v.Size())
		s.add(o)
	}
}

func (s *State) add(o op) {
	if n := len(s.pending); n == 0 || len(s.pending[n-1]) == batchOps {
		s.pending = append(s.pending, nil)
	}
	last := &s.pending[len(s.pending)-1]
	*last = append(*last, o)
	s.lastAt = o.at
	s.unsaved.Add(int64(o.size) + rowBytes)
}

func (s *State) applyChanges(at int64, v *message.View) error {
	id := at
	return state.Each(v.Body(), func(c state.Change) error {
		id++
		switch t := s.topics[c.Topic]; {
		case c.Kind == state.KindCompactionStart:
			s.start(at, id, c.Topic, ready)
		case c.Kind == state.KindCompactionOp:
			return s.applyDecision(at, id, v, c.Topic, c.Data)
		case t == nil:
		case c.Kind == state.KindTopicDelete, c.Kind == state.KindDeletedBefore,
			c.Kind == state.KindTopicPut && !rocketmq.IsCompacted(c.TopicConfig.Attributes): // Java has replaced it.
			s.remove(at, t)
		case c.Kind == state.KindEmptiedPut:
			s.add(op{kind: opEmpty, topic: t, at: at, queueID: c.QueueID, offset: c.Offset})
		}
		return nil
	})
}

func (s *State) applyDecision(at, id int64, v *message.View, name, data string) error {
	d, err := parseDecision([]byte(data))
	switch t := s.topics[name]; {
	case err != nil:
		return fmt.Errorf("decode the compaction record [%.32x] of %s at log offset %d: %w", data, name, at, err)
	case d.verb == verbBegin:
		s.start(at, id, name, adopting)
	case t == nil || t.id != d.topicID:
	case d.verb == verbStatus:
		s.mu.Lock()
		t.status = d.status
		s.mu.Unlock()
		s.add(op{kind: opStatus, topic: t, at: at, status: d.status})
	case d.verb == verbCompact:
		s.add(op{kind: opHorizon, topic: t, at: at, queueID: d.queueID, offset: d.horizon})
		s.add(op{kind: opDropMarkers, topic: t, at: at, queueID: d.queueID, offset: d.dropBelow})
	case d.verb == verbAdopt:
		within := bytes.Index(v.Bytes(), d.records)
		for rest := d.records; len(rest) > 0; {
			var adopted message.View
			if err := adopted.Parse(rest); err != nil {
				return fmt.Errorf("decode a message of compacted topic %s at log offset %d: %w",
					name, at+int64(within), err)
			}
			s.addMessage(op{kind: opAdopt, topic: t, at: at, within: int32(within)}, &adopted)
			rest = rest[adopted.Size():]
			within += adopted.Size()
		}
	}
	return nil
}

func (s *State) start(at, id int64, name string, st status) {
	if old := s.topics[name]; old != nil {
		s.add(op{kind: opDeleteTopic, topic: old, at: at})
	}
	t := &topic{name: strings.Clone(name), id: id, status: st, complete: st == ready, queues: map[int32]QueueStats{}}
	s.add(op{kind: opStatus, topic: t, at: at, status: st})
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.topics[t.name]; old != nil {
		s.size -= old.size
	}
	s.topics[t.name] = t
	s.inUse.Store(true)
}

func (s *State) remove(at int64, t *topic) {
	s.add(op{kind: opDeleteTopic, topic: t, at: at})
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.topics, t.name)
	s.size -= t.size
	s.inUse.Store(len(s.topics) > 0)
}

// replaceTopics forgets what was applied since the last checkpoint.
func (s *State) replaceTopics(topics map[string]*topic) {
	s.pending = nil
	s.captured = nil
	s.capturedBytes = 0
	s.flushed = false
	s.unsaved.Store(0)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.topics = topics
	s.measureLocked()
	s.inUse.Store(len(topics) > 0)
}

// Missing implements projection.Watcher.
func (s *State) Missing() string { return s.file.Missing() }
