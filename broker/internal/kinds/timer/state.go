package timer

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kinds/timer/index"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

// State is the set of pending timers. It implements projection.Projection and projection.Pinner.
type State struct {
	index       index.Index
	segmentSize int64
	wake        lifecycle.Signal // signalled when a timer is added that is due before wakeBeforeMs
	bytes       atomic.Int64     // a copy of summary.bytes, for sends

	mu             sync.Mutex
	summary        *summary
	changes, saved uint64    // records applied, in all and at the last durable checkpoint
	deletions      uint64    // counts the changes that have added to summary.Deleted
	leastAdded     index.Key // since takeLeastAdded
	wakeBeforeMs   int64
	traffic        map[string]*Traffic // by topic
}

// NewState returns the projection for a log with the given segment size.
func NewState(segmentSize int64) *State {
	s := &State{segmentSize: max(segmentSize, 1), wake: lifecycle.NewSignal(), traffic: map[string]*Traffic{}}
	s.reset(newSummary(s.segmentSize))
	return s
}

func (s *State) reset(sum *summary) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.summary = sum
	s.saved = s.changes
	s.leastAdded = index.End
	for _, r := range sum.Regions {
		sum.bytes += r.pendingBytes()
	}
	for _, h := range sum.Owners {
		if h != nil {
			sum.ownedBytes += h.Bytes
		}
	}
	s.bytes.Store(sum.bytes)
}

// pressure returns limits.Pressure for the bytes of pending timers. Timers whose owner is unknown
// count as the caller's.
func (s *State) pressure(owner limits.Owner) int64 {
	key := owner.Key()
	s.mu.Lock()
	defer s.mu.Unlock()
	sum := s.summary
	return limits.Pressure(sum.bytes, max(sum.bytes-sum.ownedBytes+sum.owned(key).Bytes, 0))
}

// Name implements projection.Projection.
func (*State) Name() string { return "timers" }

// Open implements projection.Projection.
func (s *State) Open(fsys vfs.FS, dir string) (applied int64, err error) {
	sum := newSummary(s.segmentSize)
	if err := s.index.Open(fsys, dir, sum); err != nil {
		return 0, err
	}
	s.reset(sum)
	return sum.Applied, nil
}

// Level implements projection.Projection.
func (*State) Level() format.Level { return format.Level2 }

// IgnoresPlain implements projection.Selective.
func (*State) IgnoresPlain() bool { return true }

// Apply implements projection.Projection.
func (s *State) Apply(at int64, v *message.View) error {
	origin, ok := originOf(v)
	if !ok {
		if s.bytes.Load() == 0 {
			return nil
		}
		return journal.EachDeletedTopic(v, func(topic string) { s.deleteTopic(at, topic) })
	}
	var buf [48]byte
	f := parseFields(v.Properties())
	owner := appendOwner(buf[:0], v, &f)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changes++
	switch string(v.Topic()) {
	case rocketmq.TimerTopic:
		s.addLocked(at, weightOf(v, &f), &f)
		s.summary.addOwned(owner, 1, weightOf(v, &f))
		if origin == rocketmq.NoOrigin {
			s.trafficLocked(f.topic).observe(f.outMs - v.StoreTimestamp())
		} else if d := s.summary.Deleted[string(f.topic)]; d.covers(origin) {
			s.markLocked(string(f.topic), deletion{d.Offset, append(d.Copies, at)})
		}
	case state.Topic:
	case rocketmq.OutboxTopic: // A recall must fail as if the message had been delivered.
		s.summary.LatestDeliveredMs = max(s.summary.LatestDeliveredMs, f.dueMs)
	default:
		s.summary.LatestDeliveredMs = max(s.summary.LatestDeliveredMs, f.dueMs)
		s.trafficLocked(f.topic).Delivered++
	}
	if origin >= s.summary.FirstOffset {
		s.index.Remove(index.Key{DueMs: f.dueMs, Phy: origin})
		s.summary.remove(origin, weightOf(v, &f), f.topic)
		s.summary.addOwned(owner, -1, weightOf(v, &f))
	}
	s.bytes.Store(s.summary.bytes)
	return nil
}

// deleteTopic marks the pending timers of a topic, which the master then cancels.
func (s *State) deleteTopic(at int64, topic string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.summary.Topics[topic] != nil {
		s.changes++
		s.markLocked(strings.Clone(topic), deletion{Offset: at})
	}
}

func (s *State) markLocked(topic string, d deletion) {
	s.summary.Deleted[topic] = d
	s.deletions++
}

// orphaned reports whether the topic of the timer at a log offset was deleted after it was sent.
func (s *State) orphaned(topic []byte, phy int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.summary.Deleted[string(topic)].covers(phy)
}

// orphans returns a test that holds for every orphaned timer and few others, or nil if there is
// none. The version changes when further timers are orphaned.
func (s *State) orphans() (mayBeOrphaned func(index.Entry) bool, version uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.summary.Deleted) == 0 {
		return nil, s.deletions
	}
	byHash := map[uint32][]deletion{}
	for topic, d := range s.summary.Deleted {
		hash := hashOf([]byte(topic), nil) >> 16
		byHash[hash] = append(byHash[hash], d)
	}
	return func(e index.Entry) bool {
		return slices.ContainsFunc(byHash[e.Hash>>16], func(d deletion) bool { return d.covers(e.Phy) })
	}, s.deletions
}

func (s *State) addLocked(at, weight int64, f *fields) {
	k := index.Key{DueMs: f.dueMs, Phy: at}
	s.index.Add(index.Entry{Key: k, Hash: hashOf(f.topic, f.uniqueKey), Era: f.era})
	s.summary.add(at, weight, f.topic)
	s.leastAdded = s.leastAdded.Min(k)
	s.signalLocked()
}

// Checkpoint implements projection.Projection.
func (s *State) Checkpoint(applied int64) func() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changes == s.saved {
		return nil
	}
	s.summary.Applied = applied
	changes := s.changes
	write := s.index.Checkpoint(s.summary.encode())
	return func() error {
		if err := write(); err != nil {
			return err
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.saved = changes
		return nil
	}
}

// Snapshot implements projection.Projection. It writes the summary as one line, and then the index.
func (s *State) Snapshot() func(io.Writer) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.summary.FirstOffset == math.MaxInt64 && s.summary.LatestDeliveredMs == 0 {
		return nil
	}
	line := append(s.summary.encode(), '\n')
	writeIndex := s.index.Snapshot()
	return func(w io.Writer) error {
		if _, err := w.Write(line); err != nil {
			return err
		}
		return writeIndex(w)
	}
}

// Install implements projection.Projection.
func (s *State) Install(r io.Reader, applied int64) error {
	if r == nil {
		r = strings.NewReader("{}\n")
	}
	in := bufio.NewReader(r)
	sum := newSummary(s.segmentSize)
	line, err := in.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, sum)
	}
	if err == nil {
		err = sum.validate()
	}
	if err != nil {
		return fmt.Errorf("read the summary in the snapshot of the timer messages: %w", err)
	}
	sum.Applied = applied
	if err := s.index.Install(in, sum); err != nil {
		return err
	}
	s.reset(sum)
	return nil
}

// Digest implements projection.Digester. It leaves out the summary, which earlier releases kept in other ways.
func (s *State) Digest() func() (uint64, error) { return s.index.Digest() }

// Missing implements projection.Watcher.
func (s *State) Missing() string { return s.index.Missing() }

// Pinned implements projection.Pinner.
func (s *State) Pinned() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.summary.pin()
}

// Close implements projection.Projection.
func (s *State) Close() error { return s.index.Close() }

// takeLeastAdded returns the least key that was added since the previous call, or index.End.
func (s *State) takeLeastAdded() index.Key {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.leastAdded
	s.leastAdded = index.End
	s.wakeBeforeMs = 0
	return k
}

// wakeBefore requests a signal for timers, added since takeLeastAdded, that are due before a time.
func (s *State) wakeBefore(dueMs int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wakeBeforeMs = dueMs
	s.signalLocked()
}

func (s *State) signalLocked() {
	if s.leastAdded.DueMs < s.wakeBeforeMs {
		s.wakeBeforeMs = 0
		s.wake.Send()
	}
}

func (s *State) latestDeliveredMs() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.summary.LatestDeliveredMs
}

// topicOf returns a topic with pending timers that fits an entry's hash, or "".
func (s *State) topicOf(e index.Entry) (topic string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name := range s.summary.Topics {
		if hashOf([]byte(name), nil)>>16 == e.Hash>>16 {
			topic = max(topic, name)
		}
	}
	return topic
}

// footprint describes the part of the log that pending timers occupy.
type footprint struct {
	count int64
	// bytes is an estimate. It includes the end of each segment, where a further timer does not fit.
	bytes    int64
	everUsed bool
}

func (s *State) footprint() footprint {
	s.mu.Lock()
	defer s.mu.Unlock()
	sum := s.summary
	f := footprint{everUsed: sum.FirstOffset != math.MaxInt64}
	for _, r := range sum.Regions {
		f.count += r.Pending
		f.bytes += r.pendingBytes() + r.averageSize()
	}
	return f
}
