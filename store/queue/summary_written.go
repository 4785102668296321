package queue

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"slices"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/internal/layout"
)

// The stamps of a large store take seconds to check, because the kernel has long forgotten the files of idle
// queues. So a summary that may have two parts also has a list of the topics that were written after it. A
// start after a kill takes the other topics from the summary. Damage to their files is found by the checksums,
// as it is while the broker runs.
//
// Invariant: if the list is intact and has the hash of the summary's last part as its token, it names every
// topic that Flush or Prepend has begun to write since. It is never synced, so it counts only in its page cache.

const (
	// writtenSuffix ends the name of the list.
	writtenSuffix = ".written"
	// sampledTopics is the number of stamps that a start checks to notice files that were replaced as a whole.
	sampledTopics = 128
)

// writtenList describes that file.
type writtenList struct {
	token  [32]byte
	topics map[string]struct{} // It is nil unless the file counts.
	absent bool                // The file is known not to exist.
}

// readWritten takes over the list of an earlier process, if it belongs to the part with this hash.
func (s *Set) readWritten(lastPart [32]byte) {
	list, _, err := readPart(s.fs, s.summary.path+writtenSuffix, true)
	w := &s.summary.written
	w.absent = errors.Is(err, fs.ErrNotExist)
	if err != nil || list.token != lastPart {
		return
	}
	w.token = lastPart
	w.topics = map[string]struct{}{}
	for _, t := range list.topics {
		w.topics[t.name] = struct{}{}
	}
}

// restartWritten begins an empty list for the part of the summary that has just been written.
func (s *Set) restartWritten(lastPart [32]byte) error {
	w := &s.summary.written
	w.token = lastPart
	w.topics = map[string]struct{}{}
	return s.saveWritten()
}

// noteWriting must succeed before the files of some queues change. The caller holds io.
func (s *Set) noteWriting(queues ...*Queue) error {
	w := &s.summary.written
	if len(queues) == 0 || s.summary.path == "" {
		return nil
	}
	if w.topics == nil {
		return s.dropWritten()
	}
	before := len(w.topics)
	for _, q := range queues {
		w.topics[q.Topic] = struct{}{}
	}
	if len(w.topics) == before {
		return nil
	}
	return s.saveWritten()
}

// saveWritten removes the list if it cannot write it, as on a full disk.
func (s *Set) saveWritten() error {
	w := &s.summary.written
	list := summary{token: w.token, partial: true}
	for _, name := range slices.Sorted(maps.Keys(w.topics)) {
		list.topics = append(list.topics, topicSummary{name: name})
	}
	w.absent = false
	f, err := s.fs.Create(s.summary.path + writtenSuffix)
	if err == nil {
		_, err = f.WriteAt(list.encode(), 0)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return s.dropWritten()
	}
	return nil
}

// dropWritten makes a start check all stamps, until the next summary.
func (s *Set) dropWritten() error {
	w := &s.summary.written
	w.topics = nil
	if w.absent {
		return nil
	}
	if err := layout.IgnoreMissing(s.fs.Remove(s.summary.path + writtenSuffix)); err != nil {
		return fmt.Errorf("cannot save the consume queues: remove the outdated list of changed topics: %w", err)
	}
	w.absent = true
	return nil
}

// lacks reports whether noteWriting has work to do for a queue.
func (w *writtenList) lacks(q *Queue) bool {
	_, listed := w.topics[q.Topic]
	return !listed
}

// isUnwritten reports whether the list vouches for the stamp of a topic.
func (w *writtenList) isUnwritten(t topicSummary) bool {
	_, written := w.topics[t.name]
	return w.topics != nil && !written && t.stamp != noStamp
}

// isWrittenListTrue compares the list with the folders that exist, and with a sample of the stamps.
func (s *Set) isWrittenListTrue(tree *vfs.Tree, topics []topicSummary, folders []fs.DirEntry) bool {
	if s.summary.written.topics == nil {
		return false
	}
	exists := make(map[string]bool, len(folders))
	for _, folder := range folders {
		exists[folder.Name()] = true
	}
	stride := 1 + len(topics)/sampledTopics
	for i, t := range topics {
		if !s.summary.written.isUnwritten(t) {
			continue
		}
		if !exists[t.name] {
			return false
		}
		if isSampled := i%stride == 0; isSampled && t.stamp != s.stamp(tree, t, math.MaxInt64) {
			return false
		}
	}
	return true
}
