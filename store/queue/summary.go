package queue

import (
	"encoding/binary"
	"errors"
	"hash/crc64"
	"io/fs"
	"math"
	"slices"
	"strconv"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/internal/layout"
)

// The summary lists the bounds and the checksums of all queues. A start needs it to notice that files
// have lost units, and to know the next offset of a queue whose messages have all expired.
//
// Invariant: the files durably hold what the summary lists. So it is written after a sync, and before
// any unit or file is removed.

// SummaryFile names the summary. The zero value names none.
type SummaryFile struct {
	Path string
	// Token identifies the state of a store that was stopped cleanly, and is zero otherwise. A summary
	// with the same token is exact, so the token must change whenever a broker has used the queues.
	Token [32]byte
	// Synced is the log offset up to which the queues are known to be durable. A summary without the
	// token counts only if it reaches that far, and never if Synced is 0.
	Synced int64
	// CutAt is the log offset, at least Synced, from which a start dispatches the records again.
	CutAt int64
}

// summaryState is what a set knows of its summary. Set.io guards it.
type summaryState struct {
	path   string
	synced int64 // It lists the units of all records below this log offset.
	stale  bool  // The file is missing, or was ignored.
	lost   bool  // Open has found no intact file.
	wrong  bool  // Open has found none that reaches SummaryFile.Synced.
}

// SummaryLost reports whether Open has found no intact summary.
func (s *Set) SummaryLost() bool { return s.summary.lost }

// SummaryWrong reports whether the summary was missing or damaged at Open, or did not reach
// SummaryFile.Synced. Nothing then shows that the files still hold all their units.
func (s *Set) SummaryWrong() bool { return s.summary.wrong }

// SaveSummary writes the summary that a start after a crash needs. Flush must have written the units
// of all records below a log offset.
func (s *Set) SaveSummary(synced int64) error {
	s.io.Lock()
	defer s.io.Unlock()
	s.summary.synced = synced
	return s.saveSummary()
}

// summarizeBeforeFlush replaces a summary that lists units which Flush is about to remove.
func (s *Set) summarizeBeforeFlush() error {
	s.dirtyMu.Lock()
	dirty := s.dirty // It only grows while io is held.
	s.dirtyMu.Unlock()
	shrinks := func(q *Queue) bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		return q.listed && (q.wipe || q.stale > q.written)
	}
	if s.summary.stale || slices.ContainsFunc(dirty, shrinks) {
		return s.saveSummary()
	}
	return nil
}

// saveSummary syncs the queues and lists them. If it cannot write the summary, as on a full disk, it
// removes the old one instead. The caller holds io.
func (s *Set) saveSummary() error {
	if s.summary.path == "" || s.poison != nil {
		return s.poison
	}
	for q := range s.touched {
		q.mu.Lock()
		unsynced := q.synced < q.written
		q.mu.Unlock()
		if unsynced {
			if err := s.sync(); err != nil {
				return err
			}
			break
		}
	}
	var list summary
	var err error
	for _, name := range s.names() {
		if t := s.Topic(name); t != nil && err == nil {
			list.topics = append(list.topics, topicSummary{name: name})
			list.topics[len(list.topics)-1].queues, _, err = t.summarize()
		}
	}
	if err == nil {
		list.synced = s.summary.synced
		err = s.fs.WriteFileAtomic(s.summary.path, list.encode())
	}
	s.summary.stale = false
	if err == nil {
		return nil
	}
	s.log.Debug("the summary of the consume queues cannot be written", zap.Error(err))
	err = layout.IgnoreMissing(s.fs.Remove(s.summary.path))
	s.summary.stale = err != nil
	return err
}

// noStamp is the stamp of a topic whose files must be read.
const noStamp = 0

var stampTable = crc64.MakeTable(crc64.ECMA)

// WriteSummary writes the summary for OpenWithSummary, provided that all queues are synced.
// No unit may be added during or after the call.
func (s *Set) WriteSummary(file SummaryFile) error {
	s.io.Lock()
	defer s.io.Unlock()
	s.dirtyMu.Lock()
	pending := len(s.dirty)
	s.dirtyMu.Unlock()
	if s.poison != nil || pending > 0 || len(s.touched) > 0 {
		return nil
	}
	names := s.names()
	tree := vfs.OpenTree(s.fs, s.cfg.Dir)
	defer tree.Close()
	topics := make([]topicSummary, len(names))
	err := forEach(len(names), ioWorkers, func(i int) (err error) {
		if t := s.Topic(names[i]); t != nil {
			topics[i], err = s.summarizeWithStamp(tree, t)
		}
		return err
	})
	if err != nil {
		return err
	}
	return s.fs.WriteFileAtomic(file.Path, summary{file.Token, file.Synced, topics}.encode())
}

// summarize lists the written units of the queues that have or had a message, and names the others.
func (t *Topic) summarize() (list []queueSummary, unlisted []int32, err error) {
	for _, q := range t.Queues() {
		e := q.summarize()
		if e.Max > 0 && e.Last.Size <= 0 {
			if e.Last, err = q.unitOnDisk(e.Max - 1); err != nil {
				return nil, nil, q.wrap(err)
			}
		}
		q.listed = e.valid()
		if q.listed {
			list = append(list, e)
		} else {
			unlisted = append(unlisted, q.ID)
		}
	}
	return list, unlisted, nil
}

// summarize returns an entry whose last unit has size 0 if it is not in memory.
func (q *Queue) summarize() queueSummary {
	q.mu.Lock()
	defer q.mu.Unlock()
	e := queueSummary{ID: q.ID, Min: q.Min(), Max: q.Max(), FirstPhy: q.firstPhy, Last: q.last}
	switch {
	case e.Min == e.Max: // The log cannot restore this end, so it is listed before it is written.
	case q.wipe || q.written < e.Min:
		return queueSummary{}
	case q.written < e.Max:
		e.Max, e.Last = q.written, Unit{}
		if q.written > q.memBase {
			e.Last = readUnit(q.memoryLocked(q.written - 1))
		}
	}
	if e.Max == q.written {
		e.sums = blockSums{q.sums.first, slices.Clone(q.sums.sums)}
	}
	return e
}

// summarizeWithStamp gives a topic no stamp if it has files of a queue that is not listed.
func (s *Set) summarizeWithStamp(tree *vfs.Tree, topic *Topic) (t topicSummary, err error) {
	var unlisted []int32
	t.name = topic.Name
	t.queues, unlisted, err = topic.summarize()
	hasFiles := func(id int32) bool {
		_, _, err := tree.Stat(t.name + "/" + strconv.Itoa(int(id)))
		return !errors.Is(err, fs.ErrNotExist)
	}
	if err == nil && !slices.ContainsFunc(unlisted, hasFiles) {
		t.stamp = s.stamp(tree, t, math.MaxInt64)
	}
	return t, err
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
	per, name := s.perFile(), make([]byte, 0, 256)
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

// restoreSummary creates the topics whose files are unchanged, and returns the others. Unless the
// summary is exact, the files may hold further units.
func (s *Set) restoreSummary(file SummaryFile) (changed []topicSummary, exact bool) {
	if file.Path == "" {
		return nil, false
	}
	list, writtenNs, err := readSummary(s.fs, file.Path)
	exact = file.Token != [32]byte{} && list.token == file.Token
	s.summary = summaryState{path: file.Path, synced: file.Synced, lost: err != nil}
	if err == nil && !exact && (file.Synced <= 0 || list.synced < file.Synced) {
		err = errSummaryStale
	}
	if err != nil {
		s.summary.stale, s.summary.wrong = true, file.Synced > 0
		if !errors.Is(err, fs.ErrNotExist) {
			s.log.Info("the summary of the consume queues is ignored", zap.String("path", file.Path), zap.Error(err))
		}
		return nil, false
	}
	topics := list.topics
	if !exact {
		return topics, false
	}
	tree := vfs.OpenTree(s.fs, s.cfg.Dir)
	defer tree.Close()
	restored := make([]*Topic, len(topics))
	_ = forEach(len(topics), ioWorkers, func(i int) error { // Loading a topic reports its errors.
		if t := topics[i]; t.stamp != noStamp && t.stamp == s.stamp(tree, t, writtenNs) {
			restored[i] = s.restoreTopic(t)
		}
		return nil
	})
	for i, t := range topics {
		if restored[i] != nil {
			s.topics[t.name] = restored[i]
		} else {
			changed = append(changed, t)
		}
	}
	return changed, true
}

func readSummary(fsys vfs.FS, path string) (list summary, writtenNs int64, err error) {
	info, err := fsys.Stat(path)
	if err != nil {
		return list, 0, err
	}
	data, err := fsys.ReadFile(path)
	if err != nil {
		return list, 0, err
	}
	list, err = decodeSummary(data)
	return list, info.ModTime().UnixNano(), err
}

func (s *Set) restoreTopic(t topicSummary) *Topic {
	topic := &Topic{Name: t.name, queues: make([]*Queue, t.queues[len(t.queues)-1].ID+1)}
	topic.live.Store(true)
	for _, e := range t.queues {
		q := &Queue{Topic: t.name, ID: e.ID, set: s, firstPhy: e.FirstPhy, last: e.Last, sums: e.sums, listed: true}
		q.topic = topic
		q.setBounds(e.Min, e.Max)
		topic.queues[e.ID] = q
	}
	return topic
}

// findLosses compares loaded queues with their summary. A queue that has lost units takes its end
// from the summary and becomes odd. The log cannot restore the offset of an expired queue, so its
// file is written again at once, while the summary is still valid.
func (s *Set) findLosses(topics []topicSummary, exact bool, cutAt int64) error {
	var lost []*Queue
	for _, t := range topics {
		for _, e := range t.queues {
			q := s.GetOrCreate(t.name, e.ID)
			q.listed = true
			if q.adopt(e, exact, cutAt) {
				continue
			}
			q.sums = blockSums{}
			q.setBounds(e.Min, e.Max)
			q.last, q.odd = e.Last, true
			lost = append(lost, q)
			if e.Min == e.Max {
				if err := s.Preset(t.name, e.ID, e.Max, e.Last); err != nil {
					return err
				}
			}
		}
	}
	if len(lost) == 0 {
		return nil
	}
	s.log.Warn("consume queue files were deleted or damaged",
		zap.Int("queues", len(lost)), zap.String("first", lost[0].dir()))
	_, err := s.Flush(true, 0)
	return layout.IgnoreNoSpace(err) // On a full disk the units stay pending.
}

// adopt takes over the checksums of a loaded queue, and reports whether its files hold what is listed.
// After a crash it also cuts the queue back, because the checksums show if damage misleads that cut.
func (q *Queue) adopt(e queueSummary, exact bool, cutAt int64) bool {
	last, err := q.last, error(nil)
	if !exact && q.Max() > e.Max {
		last, err = q.unitOnDisk(e.Max - 1)
	}
	if err != nil || q.odd || q.Min() > e.Min || q.Max() < e.Max || exact && q.Max() > e.Max || last != e.Last {
		return false
	}
	q.Cut(e.Max)
	q.last, q.sums, q.firstPhy = e.Last, e.sums, min(q.firstPhy, e.FirstPhy)
	return exact || q.truncate(cutAt) == nil
}
