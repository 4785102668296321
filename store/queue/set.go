package queue

import (
	"cmp"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"weak"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/internal/layout"
)

// Config says where the queues are.
type Config struct {
	Dir      string // consumequeue
	FileSize int64  // bytes, a multiple of UnitSize (mappedFileSizeConsumeQueue)
	// Unclean says that the last process may have failed to sync the files. See vfs.Evict.
	Unclean bool
}

// MaxQueueID bounds queue ids, so that a forged record cannot ask for a huge table.
const MaxQueueID = 1 << 16

// usualQueues is a number of queues that few topics exceed. The ids of a topic can have large gaps.
const usualQueues = 32

// Set holds all queues. Lookups take a read lock and do not allocate.
type Set struct {
	cfg Config
	fs  vfs.FS
	log *zap.Logger

	chunks      sync.Pool               // *chunk
	smallChunks [smallClasses]sync.Pool // *smallChunk

	mu     sync.RWMutex
	topics map[string]*Topic
	// deleted and forgotten hold the topics that have no queues. See forget.go.
	deleted   map[*Topic]int64
	forgotten map[string]weak.Pointer[Topic]

	viewPrefix string // See SetViews.
	view       func(topic string) *Queue

	mender Mender // It may be nil.

	places  atomic.Int64 // See Places.
	readers atomic.Int64 // queues that keep a file open
	// These belong to ReadCached and to CachedAt.
	readerMisses, reportMisses missCount

	dirtyMu sync.Mutex
	dirty   []*Queue // to be flushed, in the order of their first change
	changes changeList

	io      sync.Mutex          // held over I/O by whoever changes files
	touched map[*Queue]struct{} // written since the last sync
	changed map[string]struct{} // directories with new or removed entries since the last sync
	parent  *vfs.Tree           // the folder that holds cfg.Dir; nil before the first Flush
	buf     []byte
	poison  error // a sync has failed
	summary summaryState
	expired []*Queue // These may have files that hold no message.
	// writesBack is set during FlushOldest.
	writesBack bool

	// writing is held for each change of a file. A reader that mends a block holds no other lock of the
	// set, because it may run under io.
	writing sync.Mutex
}

// Topic holds the queues of one topic, by id.
type Topic struct {
	Name string

	live  atomic.Bool // it has queues; changed under mu
	stamp uint64      // Set.io: as in the summary

	mu     sync.RWMutex
	queues []*Queue
	places int // See Places.
}

func readDir(fsys vfs.FS, dir string) ([]fs.DirEntry, error) {
	entries, err := fsys.ReadDir(dir)
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return !e.IsDir() }), layout.IgnoreMissing(err)
}

func (s *Set) perFile() int64 { return s.cfg.FileSize / UnitSize }

func (s *Set) getChunk() *chunk { return s.chunks.Get().(*chunk) }

// Topic returns the queues of a topic, nil if it has none.
func (s *Set) Topic(name string) *Topic {
	s.mu.RLock()
	t := s.topics[name]
	s.mu.RUnlock()
	if t == nil || !t.live.Load() {
		return nil
	}
	return t
}

// Get returns a queue, nil if there is none: a look-up never creates.
func (s *Set) Get(topic string, id int32) *Queue {
	if q := s.viewOf(topic, id); q != nil {
		return q
	}
	if t := s.Topic(topic); t != nil {
		return t.Get(id)
	}
	return nil
}

// Get returns the queue with an id, nil if there is none.
func (t *Topic) Get(id int32) *Queue {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if id < 0 || int(id) >= len(t.queues) || t.queues[id] == nil || t.queues[id].gone {
		return nil
	}
	return t.queues[id]
}

// Places returns the sum of Topic.Places, which the memory of the set follows.
func (s *Set) Places() int64 { return s.places.Load() }

// Places returns one more than the highest id of a queue of the topic. It is 0 for a nil topic.
func (t *Topic) Places() int {
	if t == nil {
		return 0
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.places
}

// Queues returns the queues that exist, by id.
func (t *Topic) Queues() []*Queue { return t.appendQueues(nil) }

func (t *Topic) appendQueues(all []*Queue) []*Queue {
	t.mu.RLock()
	defer t.mu.RUnlock()
	all = slices.Grow(all, min(len(t.queues), usualQueues))
	for _, q := range t.queues {
		if q != nil && !q.gone {
			all = append(all, q)
		}
	}
	return all
}

// GetOrCreate returns a queue, making it in memory; its folder is made with its first file. It returns nil for an id or a name
// that cannot be a folder's. topic is kept.
func (s *Set) GetOrCreate(topic string, id int32) *Queue {
	if q := s.Get(topic, id); q != nil {
		return q
	}
	if id < 0 || id >= MaxQueueID || !validName(topic) {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.knownLocked(topic)
	if t == nil {
		t = &Topic{Name: topic}
	}
	s.topics[t.Name] = t
	delete(s.deleted, t)
	delete(s.forgotten, topic)
	t.mu.Lock()
	defer t.mu.Unlock()
	for int(id) >= len(t.queues) {
		t.queues = append(t.queues, nil)
	}
	added := max(0, int(id)+1-t.places)
	t.places += added
	s.places.Add(int64(added))
	if t.queues[id] == nil {
		t.queues[id] = &Queue{Topic: t.Name, ID: id, set: s, topic: t}
	}
	t.queues[id].gone = false
	t.live.Store(true)
	return t.queues[id]
}

// validName tells whether a topic's name can be a folder's. A record with any other has been forged or damaged.
func validName(name string) bool {
	return name != "" && len(name) <= 255 && name != "." && name != ".." && !strings.ContainsAny(name, "/\\\x00")
}

// All returns every queue, by topic and id.
func (s *Set) All() []*Queue {
	var all []*Queue
	for _, name := range s.names() {
		if t := s.Topic(name); t != nil {
			all = t.appendQueues(all)
		}
	}
	return all
}

// unordered yields every queue. It is cheaper than All and holds no lock while it yields.
func (s *Set) unordered(yield func(*Queue) bool) {
	s.mu.RLock()
	topics := slices.AppendSeq(make([]*Topic, 0, len(s.topics)), maps.Values(s.topics))
	s.mu.RUnlock()
	var queues []*Queue
	for _, t := range topics {
		queues = t.appendQueues(queues[:0])
		for _, q := range queues {
			if !yield(q) {
				return
			}
		}
	}
}

// matching returns the queues for which match is true, by topic and id.
func (s *Set) matching(match func(*Queue) bool) (queues []*Queue) {
	for q := range s.unordered {
		if match(q) {
			queues = append(queues, q)
		}
	}
	slices.SortFunc(queues, func(a, b *Queue) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.ID, b.ID))
	})
	return queues
}

// Counters returns the Next of every queue that a topic has or had: somebody may still append through one of a deleted topic.
func (s *Set) Counters(topic string) (next []*int64) {
	s.mu.RLock()
	t := s.knownLocked(topic)
	s.mu.RUnlock()
	if t == nil {
		return nil
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, q := range t.queues {
		if q != nil {
			next = append(next, &q.Next)
		}
	}
	return next
}

// Recount makes Next of every queue its Max, also of those of deleted topics. No append may be under way.
func (s *Set) Recount() {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, t := range s.allKnownLocked() {
		t.mu.RLock()
		for _, q := range t.queues {
			if q != nil {
				q.Next = q.Max()
			}
		}
		t.mu.RUnlock()
	}
}

// Clear empties every queue as if its topic had been deleted; a later Flush deletes the files.
func (s *Set) Clear() {
	for _, name := range s.names() {
		s.Remove(name, 0)
	}
}

// Remove empties a topic's queues and forgets them until one is made again (Q4); a later Flush deletes their files. logEnd is the end
// of the record that deletes the topic.
func (s *Set) Remove(topic string, logEnd int64) {
	t := s.Topic(topic)
	if t == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deleted[t] = unseen
	t.mu.Lock()
	defer t.mu.Unlock()
	t.live.Store(false)
	s.places.Add(-int64(t.places))
	t.places = 0
	for _, q := range t.queues {
		if q != nil && !q.gone {
			q.gone = true
			q.mu.Lock()
			q.emptyLocked(0, logEnd)
			q.mu.Unlock()
		}
	}
}

func (s *Set) addDirty(q *Queue) {
	s.dirtyMu.Lock()
	s.dirty = append(s.dirty, q)
	s.dirtyMu.Unlock()
}

// Close closes the files that are open.
func (s *Set) Close() {
	for q := range s.unordered {
		q.close()
	}
	s.io.Lock()
	defer s.io.Unlock()
	if s.parent != nil {
		s.parent.Close()
	}
}

// names returns the sorted names of all topics, including the deleted ones.
func (s *Set) names() []string {
	s.mu.RLock()
	names := slices.AppendSeq(make([]string, 0, len(s.topics)), maps.Keys(s.topics))
	s.mu.RUnlock()
	slices.Sort(names)
	return names
}
