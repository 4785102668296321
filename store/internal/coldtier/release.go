package coldtier

import (
	"context"
	"fmt"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/snapshot"
)

// MinPhyOffset returns the first log offset that is local, in cold storage, or lacking here and
// unexpired in the group.
func (t *Tier) MinPhyOffset() int64 {
	oldest := min(t.Log.Min(), t.OwedFrom())
	if c := t.Catalog(); c.Active {
		return min(oldest, c.Start)
	}
	return oldest
}

// Release returns the offset, at most to, below which cold storage allows local segments to be
// deleted. It first checks their objects, and makes everything durable that a restart needs to find
// them there. force says that the disk is short of space.
//
// A segment that is not uploaded stays even then, with two exceptions for a follower. It deletes
// the segments that its master no longer lists, which have expired. And it does not wait for a
// catalog that no master has activated.
func (t *Tier) Release(to int64, force bool) (int64, error) {
	c, resets := t.Current()
	if c.Active {
		end := c.End
		needsRoom := func() bool { return force || t.Log.Full() }
		if end <= t.Log.Min() && needsRoom() {
			end, _ = t.masterStart(context.Background())
		}
		to = t.checkObjects(c, min(to, end), force)
	} else if t.inUse(c) {
		// Cold storage is configured, but no master has activated it yet. Only a follower that must
		// make room deletes, because its master may never upload.
		if !force || t.Log.IsMaster() {
			return 0, nil
		}
	}
	if c.Version == 0 || to <= t.Log.Min() { // There is no catalog, or nothing to delete.
		return to, nil
	}
	// A restart finds a deleted segment only through the saved catalog. The catalog comes from
	// confirmed records, so a checkpoint at the confirm offset includes all of c.
	ends := snapshot.EncodeQueueEnds(t.Queues)
	confirmed := t.Log.Confirmed.Load()
	err := t.SaveForDeletion()
	saved := t.Saved().Hard
	if saved >= confirmed {
		return to, t.update(resets, func() error { return t.writeQueueEnds(ends) })
	}
	if !vfs.NoSpace(err) {
		return 0, err
	}
	// On a full disk, the segments that an earlier checkpoint covers make room for the next one.
	// Of those, only the ones that the saved catalog lists may go.
	to = min(to, t.Log.SegmentBase(saved))
	catalogSaved := saved
	if t.saveCatalog() == nil {
		catalogSaved = confirmed
	}
	for _, segment := range c.From(t.Log.Min()) {
		if segment.AddedAt >= catalogSaved {
			to = min(to, segment.Base)
		}
	}
	return to, t.RemoveAll(layout.ColdDir, queueEndsFile) // It is outdated, and cannot be rewritten.
}

// writeQueueEnds leaves no file on a full disk, where it must not hold up the deletion of segments.
func (t *Tier) writeQueueEnds(ends []byte) error {
	path := t.Path(layout.ColdDir, queueEndsFile)
	if err := t.FS.WriteFileAtomic(path, ends); !vfs.NoSpace(err) {
		return err
	}
	return t.FS.RemoveAll(path)
}

// QueuesLost reports whether the folder of the queues is gone in a store with cold storage.
func (t *Tier) QueuesLost() bool {
	if !t.everUsed() {
		return false
	}
	topics, _ := t.FS.ReadDir(t.Path(layout.QueuesDir))
	return len(topics) == 0
}

// ResetQueues empties the queues for a replay of the local log. Their cold part is restored later.
func (t *Tier) ResetQueues() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	local := t.Log.Min()
	t.queuesFrom.Store(local)
	if err := t.amendLocked(func(p *progress) { p.QueuesFrom = local }); err != nil {
		return err
	}
	if err := t.Queues.Reset(local); err != nil || !t.everUsed() {
		return err
	}
	path := t.Path(layout.ColdDir, queueEndsFile)
	data, err := t.FS.ReadFile(path)
	if err == nil {
		err = snapshot.PresetQueueEnds(t.Queues, data)
	}
	if layout.IgnoreMissing(err) != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}
