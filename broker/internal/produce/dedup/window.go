// Package dedup stores a send once although it arrives several times. It has two ways of recognizing one.
//
// A client's own retry is recognized only on topics with the attribute dedup.window.seconds, by its unique
// key and its user. The record of such a send carries a mark, from which every replica derives the same
// Window. The master adds the sends that it has appended and that are not confirmed yet.
// docs/internals/format/transactions.md has the formats.
//
// A repetition by Castor itself is recognized on every topic, because the request says that it is one
// (remoting.Doubt). The master searches its log for the same key, born time, queue and content (search.go).
// It also remembers the repetition, in case the first attempt is still on its way (repeats.go). Nothing is
// stored for this, so other sends pay only for one comparison.
//
// A window outlives retention. The new master of a moved static queue waits one second for the ids
// of the earlier broker group.
//
// A duplicate is never acknowledged before the original is confirmed.
//
// Lock order: Service.searching, repeats.mu, Service.appending, the store's locks, Window.mu.
package dedup

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"sync"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

const (
	// capacity is the number of unexpired messages that a Window remembers, over all topics.
	capacity = 1 << 18
	// An encoded window has entries, and in the second version an answer after each.
	encodingVersion, versionWithAnswers = 1, 2
)

// key holds a hash of the topic, followed by a hash of the unique key.
type key [24]byte

const topicHashSize = 8

type topicHash [topicHashSize]byte

func keyOf(topic, uniqueKey []byte) (k key) {
	nameHash := sha256.Sum256(topic)
	keyHash := sha256.Sum256(uniqueKey)
	copy(k[:topicHashSize], nameHash[:])
	copy(k[topicHashSize:], keyHash[:])
	return k
}

// of returns the key that a sender has for the same topic and unique key. The sender 0 has k itself.
func (k key) of(sender uint32) key {
	tail := k[len(k)-4:]
	binary.BigEndian.PutUint32(tail, binary.BigEndian.Uint32(tail)^sender)
	return k
}

// entry is a key, a log offset and an expiry time. It is kept encoded, so a checkpoint is a copy.
type entry [len(key{}) + 16]byte

func newEntry(k key, offset, storedMs, windowSeconds int64) (e entry) {
	copy(e[:], k[:])
	binary.BigEndian.PutUint64(e[len(k):], uint64(offset))
	binary.BigEndian.PutUint64(e[len(k)+8:], uint64(storedMs+windowSeconds*1000))
	return e
}

func (e entry) key() key         { return key(e[:]) }
func (e entry) topic() topicHash { return topicHash(e[:]) }
func (e entry) offset() int64    { return int64(binary.BigEndian.Uint64(e[len(key{}):])) }
func (e entry) expiresMs() int64 { return int64(binary.BigEndian.Uint64(e[len(key{})+8:])) }

// Window remembers the answers to recent sends, so it needs none of their records. It implements
// projection.State, performs no I/O, and is safe for concurrent use.
//
// Store times stand still after the wall clock is set back, or on a master whose clock is behind
// its predecessor's. Each replica therefore measures windows on its own clock.Steady.
type Window struct {
	capacity int

	mu       sync.Mutex
	time     clock.Steady
	entries  *entryList
	index    map[key]int32 // the slot of each key's newest entry
	applied  int64         // the end of the last marked record
	storedMs int64         // the store time of that record
	pending  map[key]entry // appended in this term and not applied yet; they expire in steady time
	evicted  int64
}

// NewWindow returns an empty window.
func NewWindow() *Window {
	return &Window{capacity: capacity, entries: newEntryList(), index: map[key]int32{}, pending: map[key]entry{}}
}

// start lets the steady time run.
func (w *Window) start(clk clock.Clock) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.time = clock.NewSteady(clk, w.time.Ms())
}

// now returns the steady time, which is at least floorMs.
func (w *Window) now(floorMs int64) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.nowLocked(floorMs)
}

// nowLocked follows the highest time that it was shown, and runs on from there.
func (w *Window) nowLocked(floorMs int64) int64 {
	if ms := w.time.Ms(); ms >= floorMs {
		return ms
	}
	w.time = clock.NewSteady(w.time.Clock, floorMs)
	return floorMs
}

// Level implements projection.State.
func (*Window) Level() format.Level { return format.Level2 }

// IgnoresPlain implements projection.Selective.
func (*Window) IgnoresPlain() bool { return true }

// Apply implements projection.State.
func (w *Window) Apply(at int64, v *message.View) (changed bool, _ error) {
	value, marked := rocketmq.MarkDedup.In(v)
	if !marked {
		if string(v.Topic()) == state.Topic {
			return w.applyState(v.Body())
		}
		return false, nil
	}
	topic := v.Properties().Lookup(message.PropRealTopic) // Set on delayed messages.
	if topic == nil {
		topic = v.Topic()
	}
	windowSeconds, sender := rocketmq.SplitDedupValue(value)
	k := keyOf(topic, v.Properties().Lookup(message.PropUniqueKey)).of(sender)
	w.mu.Lock()
	defer w.mu.Unlock()
	if slot, ok := w.index[k]; ok {
		w.removeLocked(slot)
	}
	w.storedMs = v.StoreTimestamp()
	e := newEntry(k, at, w.storedMs, windowSeconds)
	nowMs := w.nowLocked(w.storedMs)
	w.trimLocked(nowMs)
	deadlineMs := nowMs + e.expiresMs() - w.storedMs
	if own, ok := w.pending[k]; ok && own.offset() == at {
		deadlineMs = max(own.expiresMs(), e.expiresMs()) // The confirmation does not lengthen it.
	}
	w.index[k] = w.entries.add(e, answerOf(v), deadlineMs)
	w.applied = at + int64(v.Size())
	if w.pending[k].offset() <= at {
		delete(w.pending, k)
	}
	return true, nil
}

// applyState forgets the messages of deleted topics, which a new topic of that name does not have.
func (w *Window) applyState(body []byte) (changed bool, _ error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.entries.Len() == 0 {
		return false, nil
	}
	err := state.Each(body, func(c state.Change) error {
		if c.Kind != state.KindTopicDelete {
			return nil
		}
		k := keyOf([]byte(c.Topic), nil)
		for topic := topicHash(k[:]); w.entries.topics[topic] != nil; changed = true {
			w.removeLocked(w.entries.topics[topic].oldest)
		}
		return nil
	})
	return changed, err
}

// trimLocked drops expired entries, and makes room for one more.
//
// All replicas must have the same checkpoints, which hold the entries that have not expired in
// store time. So the steady time decides only how long the others stay, and those are the first to
// make room.
func (w *Window) trimLocked(nowMs int64) {
	for w.entries.Len() > 0 {
		slot := w.entries.soonest()
		full := w.entries.Len() >= w.capacity
		n := &w.entries.nodes[slot]
		mayGo := full || n.deadlineMs <= nowMs
		switch {
		case n.expiresMs() <= w.storedMs && mayGo:
			w.removeLocked(slot)
		case full:
			slot = w.entries.oldestOfLargest()
			if w.entries.nodes[slot].deadlineMs > nowMs {
				w.evicted++
			}
			w.removeLocked(slot)
		default:
			return
		}
	}
}

func (w *Window) removeLocked(slot int32) {
	if k := w.entries.nodes[slot].key(); w.index[k] == slot {
		delete(w.index, k)
	}
	w.entries.remove(slot)
}

// find returns the log offset of the message with a key, if it is within its window. The wall clock
// counts only if it is ahead of the steady time, as it is after a restart.
func (w *Window) find(k key, wallMs int64) (offset int64, found bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	nowMs := w.nowLocked(wallMs)
	if e, ok := w.pending[k]; ok {
		return e.offset(), nowMs < e.expiresMs()
	}
	slot, ok := w.index[k]
	n := &w.entries.nodes[slot]
	return n.offset(), ok && nowMs < n.deadlineMs
}

// original returns the answer to the send at a log offset, or nil if the window does not have it.
func (w *Window) original(k key, offset int64) *Original {
	w.mu.Lock()
	defer w.mu.Unlock()
	if n := &w.entries.nodes[w.index[k]]; n.answer.known() && n.offset() == offset {
		return n.answer.original(offset)
	}
	return nil
}

// appended notes a record that the master has appended. It may have been applied already.
func (w *Window) appended(e entry) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if e.offset() >= w.applied {
		w.pending[e.key()] = e
	}
}

// beginTerm drops the pending records of earlier terms, which are either applied or lost.
func (w *Window) beginTerm() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.pending)
}

// Encode implements projection.State.
func (w *Window) Encode(dst []byte) []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.entries.Len() == 0 {
		return dst
	}
	version := byte(encodingVersion)
	for n := range w.entries.all() {
		if n.expiresMs() > w.storedMs && n.answer.saved() {
			version = versionWithAnswers
			break
		}
	}
	dst = append(slices.Grow(dst, 1+w.entries.Len()*rowSize(version)), version)
	for n := range w.entries.all() {
		if n.expiresMs() <= w.storedMs {
			continue
		}
		dst = append(dst, n.entry[:]...)
		if n.answer.saved() {
			dst = append(dst, n.answer[:]...)
		} else if version == versionWithAnswers {
			dst = append(dst, make([]byte, len(answer{}))...)
		}
	}
	return dst
}

func rowSize(version byte) int {
	if version == versionWithAnswers {
		return len(entry{}) + len(answer{})
	}
	return len(entry{})
}

// Digest implements projection.Digester, and has no result. Each replica drops an expired entry at a time
// of its own, and a clock that is set back makes that entry count again where it has stayed. Healthy
// replicas can therefore differ until the window has passed.
func (*Window) Digest() func() (uint64, error) { return nil }

// Decode implements projection.State.
func (w *Window) Decode(data []byte) error {
	entries := newEntryList()
	index := map[key]int32{}
	if len(data) > 0 {
		size := rowSize(data[0])
		isKnownVersion := data[0] == encodingVersion || data[0] == versionWithAnswers
		if !isKnownVersion || (len(data)-1)%size != 0 {
			return errors.New("the deduplication window is malformed or has an unknown version")
		}
		for b := range slices.Chunk(data[1:], size) {
			var a answer
			copy(a[:], b[len(entry{}):])
			index[entry(b).key()] = entries.add(entry(b), a, entry(b).expiresMs())
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.entries = entries
	w.index = index
	w.applied = 0
	w.storedMs = math.MinInt64
	w.time = clock.NewSteady(w.time.Clock, 0) // The deadlines are store times, of which the steady time may be ahead.
	return nil
}
