package queue

import (
	"encoding/binary"
	"errors"
	"hash/crc64"
	"io/fs"
	"iter"
	"math"
	"slices"
	"strconv"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// A stamp lets a start take a topic from the summary without opening its files. It stands for the files as
// they were when they held exactly what the summary lists. Any later write changes a modification time.

// noStamp is the stamp of a topic whose files must be read.
const noStamp = 0

var stampTable = crc64.MakeTable(crc64.ECMA)

// newStamp returns the stamp of a topic that has just been listed. The topic gets none if it is not settled,
// or has files of a queue that is not listed. The caller has held io since before the listing.
func (s *Set) newStamp(tree *vfs.Tree, topic *Topic, t topicSummary, unlisted []int32) uint64 {
	hasFiles := func(id int32) bool {
		_, _, err := tree.Stat(t.name + "/" + strconv.Itoa(int(id)))
		return !errors.Is(err, fs.ErrNotExist)
	}
	if !topic.settled() || slices.ContainsFunc(unlisted, hasFiles) {
		return noStamp
	}
	return s.stamp(tree, t, math.MaxInt64)
}

// dropStamps has the next summary stamp some topics anew. The caller holds io.
func (s *Set) dropStamps(names iter.Seq[string]) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for name := range names {
		if t := s.knownLocked(name); t != nil {
			t.stamp = noStamp
		}
	}
}

// settled reports whether the files of all queues, including the deleted ones, need no change.
func (t *Topic) settled() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return !slices.ContainsFunc(t.queues, func(q *Queue) bool {
		if q == nil {
			return false
		}
		q.mu.Lock()
		defer q.mu.Unlock()
		return q.dirty || q.odd
	})
}

// stamp hashes the modification times of a topic's folder and files. It returns noStamp if a file
// is missing, has a wrong size or is not older than beforeNs. The last rule covers a change within
// the same tick of the file system's clock as the last write.
func (s *Set) stamp(tree *vfs.Tree, t topicSummary, beforeNs int64) uint64 {
	_, modified, err := tree.Stat(t.name)
	if err != nil || modified >= beforeNs {
		return noStamp
	}
	times := binary.BigEndian.AppendUint64(make([]byte, 0, 256), uint64(modified))
	per := s.perFile()
	name := make([]byte, 0, 256)
	for _, e := range t.queues {
		for first := min(e.Min, e.Max-1) / per * per; first <= e.Max; first += per {
			size, modified, err := tree.Stat(string(appendFileName(name, t.name, e.ID, first)))
			if first == e.Max && errors.Is(err, fs.ErrNotExist) { // A full file has no successor yet.
				break
			}
			if err != nil || size != s.cfg.FileSize || modified >= beforeNs {
				return noStamp
			}
			times = binary.BigEndian.AppendUint64(times, uint64(modified))
		}
	}
	return crc64.Checksum(times, stampTable)
}
