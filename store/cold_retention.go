package store

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"

	"github.com/castor-mq/castor/internal/vfs"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/queue"
)

// unknownUnit stands for the last message of a queue when only the queue's end is known. It lies
// below every record that could be restored from cold storage.
var unknownUnit = queue.Unit{Phy: 0, Size: message.FixedSize}

// MinPhyOffset returns the first log offset that is on the local disk or in cold storage.
func (s *Store) MinPhyOffset() int64 {
	local := s.Log.Min()
	if c := s.cold.catalog.load(); c.Active {
		return min(local, c.Start)
	}
	return local
}

// releaseLocal returns the offset, at most to, below which cold storage allows local segments to be
// deleted. It first checks their objects, and makes everything durable that a restart needs to find
// them there.
func (s *Store) releaseLocal(to int64, force bool) (int64, error) {
	c, resets := s.coldSnapshot()
	if c.Active {
		to = s.checkObjects(c, min(to, c.End), force)
	} else if s.coldInUse(c) && (!force || s.isMaster()) { // A replica's master may never upload.
		return 0, nil
	}
	if c.Version == 0 || to <= s.Log.Min() {
		return to, nil
	}
	ends, at := s.encodeQueueEnds(), s.Confirmed()
	err := s.saveForDeletion()
	saved := s.kept().hard
	if saved >= at {
		return to, s.updateCold(resets, func() error { return s.writeQueueEnds(ends) })
	}
	if !vfs.NoSpace(err) {
		return 0, err
	}
	// On a full disk, the segments that an earlier checkpoint covers make room for the next one.
	to = min(to, s.segmentBase(saved))
	if s.saveCatalog() == nil {
		saved = at
	}
	for _, segment := range c.From(s.Log.Min()) {
		if segment.AddedAt >= saved {
			to = min(to, segment.Base)
		}
	}
	return to, s.fs.RemoveAll(s.Dir(coldDir, queueEndsFile))
}

// saveCatalog checkpoints only the catalog, which can draw on the reserve of a full disk.
func (s *Store) saveCatalog() (err error) {
	s.saving.Lock()
	defer s.saving.Unlock()
	p := s.catalogProjection()
	var write func() error
	s.exclusive(func() {
		if err = s.dead(); err == nil {
			write = p.Checkpoint(max(s.Dispatched(), p.from))
		}
	})
	if write == nil {
		return err
	}
	if err := s.syncLogTo(s.Dispatched()); err != nil {
		return err
	}
	return write()
}

func (s *Store) isMaster() bool {
	s.role.Lock()
	defer s.role.Unlock()
	return s.master
}

// dropExpired removes the queue units and index files of messages that are in neither tier.
func (s *Store) dropExpired() error {
	s.cold.mu.Lock()
	defer s.cold.mu.Unlock()
	oldest := s.MinPhyOffset()
	if err := s.amendColdLocked(func(p *coldProgress) { p.QueuesFrom = max(p.QueuesFrom, oldest) }); err != nil {
		return err
	}
	from := max(s.cold.queuesFrom.Load(), oldest)
	s.cold.queuesFrom.Store(from)
	err := s.Queues.CorrectMin(from)
	if s.Index != nil {
		err = errors.Join(err, s.Index.RemoveBefore(oldest))
	}
	x := s.cold.index.Load()
	if x == nil {
		return err
	}
	if _, last := x.Range(); last < oldest {
		return errors.Join(err, s.dropColdIndex())
	}
	return errors.Join(err, x.RemoveBefore(oldest))
}

// encodeQueueEnds lists the end of every queue, in the form of a snapshot's first section. Without
// it, a lost queue whose messages are all cold would hand out their offsets again.
func (s *Store) encodeQueueEnds() []byte {
	var data bytes.Buffer
	out := &sumWriter{w: bufio.NewWriter(&data)}
	out.write(binary.BigEndian.AppendUint64([]byte(snapshotMagic), 0))
	for _, q := range s.Queues.All() {
		if top := q.Max(); top > 0 {
			out.write(appendQueue(nil, q, top, unknownUnit))
		}
	}
	out.endQueues()
	_ = out.w.Flush() // A buffer takes every write.
	return data.Bytes()
}

// writeQueueEnds leaves no file on a full disk, where it must not hold up the deletion of segments.
func (s *Store) writeQueueEnds(ends []byte) error {
	path := s.Dir(coldDir, queueEndsFile)
	if err := s.fs.WriteFileAtomic(path, ends); !vfs.NoSpace(err) {
		return err
	}
	return s.fs.RemoveAll(path)
}

// coldQueuesLost reports whether the folder of the queues is gone in a store with cold storage.
func (s *Store) coldQueuesLost() bool {
	if s.cold.catalog.load().Version == 0 {
		return false
	}
	topics, _ := s.fs.ReadDir(s.Dir("consumequeue"))
	return len(topics) == 0
}

// resetQueues empties the queues for a replay of the local log. Their cold part is restored later.
func (s *Store) resetQueues() error {
	s.cold.mu.Lock()
	defer s.cold.mu.Unlock()
	local := s.Log.Min()
	s.cold.queuesFrom.Store(local)
	if err := s.amendColdLocked(func(p *coldProgress) { p.QueuesFrom = local }); err != nil {
		return err
	}
	if err := s.Queues.Reset(local); err != nil || s.cold.catalog.load().Version == 0 {
		return err
	}
	path := s.Dir(coldDir, queueEndsFile)
	data, err := s.fs.ReadFile(path)
	if err == nil {
		err = s.presetQueueEnds(data)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}

func (s *Store) presetQueueEnds(data []byte) error {
	in, _, err := beginSnapshot(bytes.NewReader(data))
	if err != nil {
		return err
	}
	return in.queues(func(topic string, id int32, top int64, last queue.Unit) error {
		if q := s.Queues.Get(topic, id); q != nil && q.Max() >= top {
			return nil
		}
		return s.Queues.Preset(topic, id, top, last)
	})
}
