package queue

import (
	"errors"
	"io/fs"
	"slices"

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
	// Cache identifies the page cache that holds unsynced writes, and is zero if that is unknown. SaveSummary
	// writes it as the token.
	Cache [32]byte
	// Synced is the log offset up to which the queues are known to be durable. A summary without the
	// token counts only if it reaches that far, and never if Synced is 0.
	Synced int64
	// CutAt is the log offset, at least Synced, from which a start dispatches the records again.
	CutAt int64
}

// summaryState is what a set knows of its summary. Set.io guards it.
type summaryState struct {
	path   string
	cache  [32]byte
	synced int64 // It lists the units of all records below this log offset.
	stale  bool  // The file is missing, or was ignored.
	lost   bool  // Open has found no intact file.
	wrong  bool  // Open has found none that counts.

	parts   summaryParts
	written writtenList
}

// SummaryLost reports whether Open has found no intact summary.
func (s *Set) SummaryLost() bool { return s.summary.lost }

// SummaryWrong reports whether the summary was missing or damaged at Open, or did not count for
// any other reason. Nothing then shows that the files still hold all their units.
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
func (s *Set) summarizeBeforeFlush(dirty []*Queue) error {
	shrinks := func(q *Queue) bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		losesUnits := q.wipe || q.stale > q.written
		return q.listed && losesUnits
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
	err := s.writeChanged(s.takeChanged())
	s.summary.stale = false
	if err == nil {
		return nil
	}
	s.summary.parts.forgetWhole()
	s.log.Debug("the summary of the consume queues cannot be written", zap.Error(err))
	err = layout.IgnoreMissing(s.fs.Remove(s.summary.path))
	s.summary.stale = err != nil
	return err
}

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
	s.dropStamps(slices.Values(names))
	topics, err := s.summarizeTopics(names)
	if err != nil {
		return err
	}
	return s.writeWhole(file.Path, summary{token: file.Token, synced: file.Synced, topics: topics})
}

// summarizeTopics lists topics, and stamps those that have no stamp. A deleted topic has no queues.
func (s *Set) summarizeTopics(names []string) ([]topicSummary, error) {
	tree := vfs.OpenTree(s.fs, s.cfg.Dir)
	defer tree.Close()
	topics := make([]topicSummary, len(names))
	return topics, forEach(len(names), ioWorkers, func(i int) error {
		topics[i].name = names[i]
		t := s.Topic(names[i])
		if t == nil {
			return nil
		}
		queues, unlisted, err := t.summarize()
		if err != nil {
			return err
		}
		topics[i].queues = queues
		if t.stamp == noStamp {
			t.stamp = s.newStamp(tree, t, topics[i], unlisted)
		}
		topics[i].stamp = t.stamp
		return nil
	})
}

// summarize lists the written units of the queues that have or had a message, and names the others.
func (t *Topic) summarize() (list []queueSummary, unlisted []int32, err error) {
	queues := t.Queues()
	list = make([]queueSummary, 0, len(queues))
	for _, q := range queues {
		e := q.summarize()
		if e.Max > 0 && e.Last.Size <= 0 {
			e.Last, err = q.lastListed(e)
			if err != nil {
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

// lastListed reads the last unit of an entry. If the file has lost it, the file is mended. The queue
// would otherwise be left out of the summary, and a start would not notice that loss.
func (q *Queue) lastListed(e queueSummary) (Unit, error) {
	u, err := q.unitOnDisk(e.Max - 1)
	if err != nil || u.Size > 0 {
		return u, err
	}
	u, err = q.At(e.Max - 1)
	if errors.Is(err, ErrRange) { // The message has expired, or its topic was deleted meanwhile.
		return Unit{}, nil
	}
	return u, err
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
		e.Max = q.written
		e.Last = q.lastWritten
		if q.written > q.memBase {
			e.Last = readUnit(q.memoryLocked(q.written - 1))
		}
	}
	if e.Max == q.written {
		e.sums = blockSums{q.sums.first, slices.Clone(q.sums.sums)}
	}
	return e
}

// restoreSummary creates the topics whose files are unchanged, and returns the others. Unless the
// summary is exact, the files of those may hold further units.
func (s *Set) restoreSummary(file SummaryFile, folders []fs.DirEntry) (changed []topicSummary, exact bool) {
	if file.Path == "" {
		return nil, false
	}
	list, last, err := readSummary(s.fs, file.Path)
	exact = file.Token != [32]byte{} && list.token == file.Token
	s.summary = summaryState{path: file.Path, cache: file.Cache, synced: file.Synced, lost: err != nil}
	s.readWritten(last.hash)
	reachesSynced := file.Synced > 0 && list.synced >= file.Synced
	if err == nil && !exact && !reachesSynced {
		err = errSummaryStale
	}
	if err != nil {
		s.summary.stale = true
		s.summary.wrong = true
		if !errors.Is(err, fs.ErrNotExist) {
			s.log.Info("the summary of the consume queues is ignored; this start reads every queue",
				zap.String("path", file.Path), zap.Error(err))
		}
		return nil, false
	}
	topics := list.topics
	sameCache := file.Cache != [32]byte{} && list.token == file.Cache
	if !exact && !sameCache { // After a power loss, a file may have new units and its old time.
		return topics, false
	}
	needsCut := func(e queueSummary) bool { return !exact && e.Min < e.Max && e.Last.Phy >= file.CutAt }
	tree := vfs.OpenTree(s.fs, s.cfg.Dir)
	defer tree.Close()
	isListTrue := sameCache && s.isWrittenListTrue(tree, topics, folders)
	isUnchanged := func(t topicSummary) bool {
		if isListTrue {
			return s.summary.written.isUnwritten(t)
		}
		return t.stamp != noStamp && t.stamp == s.stamp(tree, t, last.writtenNs)
	}
	restored := make([]*Topic, len(topics))
	_ = forEach(len(topics), ioWorkers, func(i int) error { // Loading a topic reports its errors.
		t := topics[i]
		if !slices.ContainsFunc(t.queues, needsCut) && isUnchanged(t) {
			restored[i] = s.restoreTopic(t)
		}
		return nil
	})
	if !isListTrue { // The next start must not believe it either, so the first write removes it.
		s.summary.written.topics = nil
	}
	for i, t := range topics {
		if restored[i] != nil {
			s.topics[t.name] = restored[i]
		} else {
			changed = append(changed, t)
		}
	}
	return changed, exact
}

func (s *Set) restoreTopic(t topicSummary) *Topic {
	topic := &Topic{Name: t.name, stamp: t.stamp, queues: make([]*Queue, t.queues[len(t.queues)-1].ID+1)}
	topic.live.Store(true)
	topic.places = len(topic.queues)
	s.places.Add(int64(topic.places))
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
	_ = forEach(len(topics), ioWorkers, func(i int) error { // It leaves the entries that the files do not hold.
		t := &topics[i]
		t.queues = slices.DeleteFunc(t.queues, func(e queueSummary) bool {
			q := s.GetOrCreate(t.name, e.ID)
			q.listed = true
			return q.adopt(e, exact, cutAt)
		})
		return nil
	})
	var lost []*Queue
	for _, t := range topics {
		for _, e := range t.queues {
			q := s.GetOrCreate(t.name, e.ID)
			q.sums = blockSums{}
			q.setBounds(e.Min, e.Max)
			q.last = e.Last
			q.odd = true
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
	s.log.Warn("consume queue files were deleted or damaged; they are rebuilt from the commit log",
		zap.Int("queues", len(lost)), zap.String("first", lost[0].dir()))
	_, err := s.Flush(true, 0)
	return layout.IgnoreNoSpace(err) // On a full disk the units stay pending.
}

// adopt takes over the checksums of a loaded queue, and reports whether its files hold what is listed.
// After a crash it also cuts the queue back, because the checksums show if damage misleads that cut.
func (q *Queue) adopt(e queueSummary, exact bool, cutAt int64) bool {
	last := q.last
	err := error(nil)
	if !exact && q.Max() > e.Max {
		last, err = q.unitOnDisk(e.Max - 1)
	}
	hasUnlisted := exact && q.Max() > e.Max
	if err != nil || q.odd || q.Min() > e.Min || q.Max() < e.Max || hasUnlisted || last != e.Last {
		return false
	}
	q.Cut(e.Max)
	q.last = e.Last
	q.sums = e.sums
	q.firstPhy = min(q.firstPhy, e.FirstPhy)
	return exact || q.truncate(cutAt) == nil
}
