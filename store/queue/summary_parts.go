package queue

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// A large summary has two parts, so that a save costs no more than the topics in use. The first is the whole
// list. The second lists the topics that have changed since, and has the hash of the first as its token. A
// start that cannot use the second part is left with an outdated summary, and treats it like any other.

const (
	// recentSuffix ends the name of the second part.
	recentSuffix = ".recent"
	// leastSplitBytes is the size from which a summary has two parts.
	leastSplitBytes = 64 << 10
	// manyChanges is the number of changed queues that justifies a summary although the log has not grown.
	manyChanges = 1024
)

// summaryParts describes the files that this process has written.
type summaryParts struct {
	splitFrom int                 // The size from which a summary has two parts. 0 stands for leastSplitBytes.
	whole     [32]byte            // the hash of the first part
	budget    int                 // the bytes that second parts may take until the first is written again
	recent    map[string]struct{} // the topics of the second part
}

// forgetWhole makes the next save write the first part.
func (p *summaryParts) forgetWhole() {
	p.budget = 0
	p.recent = nil
}

// changeList holds the topics whose entries or files may differ from the summary. Set.dirtyMu guards it.
type changeList struct {
	topics map[string]struct{}
	count  int // It counts a queue once for each change.
}

// SummaryBehind reports whether a start after a crash would open many queues that SaveSummary would spare it.
func (s *Set) SummaryBehind() bool {
	s.dirtyMu.Lock()
	defer s.dirtyMu.Unlock()
	return s.changes.count >= manyChanges
}

// noteChanged has the next summary list and stamp the topics of some queues anew.
func (s *Set) noteChanged(queues ...*Queue) {
	if s.summary.path == "" { // It does not change after Open.
		return
	}
	for _, q := range queues {
		s.dirtyMu.Lock() // Dispatch must not wait for a long list.
		if s.changes.topics == nil {
			s.changes.topics = map[string]struct{}{}
		}
		s.changes.topics[q.Topic] = struct{}{}
		s.changes.count++
		s.dirtyMu.Unlock()
	}
}

// takeChanged returns the topics that have changed since the last call, or wait for Flush. The caller holds io.
func (s *Set) takeChanged() map[string]struct{} {
	s.dirtyMu.Lock()
	dirty := s.dirty // It only grows while io is held.
	s.dirtyMu.Unlock()
	s.noteChanged(dirty...)
	s.dirtyMu.Lock()
	defer s.dirtyMu.Unlock()
	topics := s.changes.topics
	s.changes = changeList{}
	return topics
}

// writeChanged writes the second part, or the first when second parts have cost as much as that does.
func (s *Set) writeChanged(changed map[string]struct{}) error {
	p := &s.summary.parts
	s.dropStamps(maps.Keys(changed))
	if p.budget > 0 {
		maps.Copy(p.recent, changed)
		topics, err := s.summarizeTopics(slices.Sorted(maps.Keys(p.recent)))
		if err != nil {
			return err
		}
		data := summary{token: p.whole, synced: s.summary.synced, topics: topics, partial: true}.encode()
		p.budget -= len(data)
		if p.budget > 0 {
			if err := s.fs.WriteFileAtomic(s.summary.path+recentSuffix, data); err != nil {
				return err
			}
			return s.restartWritten(sha256.Sum256(data))
		}
	}
	topics, err := s.summarizeTopics(s.names())
	if err != nil {
		return err
	}
	return s.writeWhole(s.summary.path, summary{token: s.summary.cache, synced: s.summary.synced, topics: topics})
}

// writeWhole writes the first part. It removes the second durably, because a later first part may have the
// hash of an earlier one.
func (s *Set) writeWhole(path string, list summary) error {
	p := &s.summary.parts
	data := list.encode()
	p.forgetWhole()
	if err := s.fs.WriteFileAtomic(path, data); err != nil {
		return err
	}
	if _, err := s.fs.Stat(path + recentSuffix); !errors.Is(err, fs.ErrNotExist) {
		if err := errors.Join(s.fs.Remove(path+recentSuffix), s.fs.SyncDir(filepath.Dir(path))); err != nil {
			return err
		}
	}
	if len(data) < cmp.Or(p.splitFrom, leastSplitBytes) {
		return s.dropWritten()
	}
	p.whole = sha256.Sum256(data)
	p.budget = len(data)
	p.recent = map[string]struct{}{}
	return s.restartWritten(p.whole)
}

// partFile identifies the file of one part.
type partFile struct {
	hash      [32]byte
	writtenNs int64
}

// readSummary joins the two parts, and returns the file of the later one.
func readSummary(fsys vfs.FS, path string) (list summary, last partFile, err error) {
	list, first, err := readPart(fsys, path, false)
	if err != nil {
		return list, partFile{}, err
	}
	recent, second, err := readPart(fsys, path+recentSuffix, true)
	if err != nil || recent.token != first.hash {
		return list, first, nil //nolint:nilerr // The first part then counts only if it is new enough.
	}
	topics := append(recent.topics, list.topics...) // Of two entries of a topic, the first one stays.
	slices.SortStableFunc(topics, func(a, b topicSummary) int { return strings.Compare(a.name, b.name) })
	topics = slices.CompactFunc(topics, func(a, b topicSummary) bool { return a.name == b.name })
	list.topics = slices.DeleteFunc(topics, func(t topicSummary) bool { return len(t.queues) == 0 })
	list.synced = recent.synced
	return list, second, nil
}

func readPart(fsys vfs.FS, path string, partial bool) (list summary, file partFile, err error) {
	info, err := fsys.Stat(path)
	if err != nil {
		return list, file, err
	}
	data, err := fsys.ReadFile(path)
	if err != nil {
		return list, file, err
	}
	if list, err = decodeSummary(data); err == nil && list.partial != partial {
		err = errSummaryDamaged
	}
	return list, partFile{sha256.Sum256(data), info.ModTime().UnixNano()}, err
}
