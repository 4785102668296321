package replica

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/removal"
)

// The bytes that a replica removes from its log are kept in the folder "truncated" of its store. A
// file is named "<Unix time in ms>-<log offset of its first byte>", and holds them as the log did.

const (
	truncatedDir = "truncated"
	// keepTruncated and maxTruncatedFiles bound the files; the oldest go first.
	keepTruncated     = 72 * time.Hour
	maxTruncatedFiles = 16
	// One file takes at most maxTruncatedBytes, and the free space divided by freeShare. The master's
	// records will need the space of those that are removed, so the copy cannot have it.
	maxTruncatedBytes = 1 << 30
	freeShare         = 8
	truncatedChunk    = 1 << 20
	// expiryInterval is the time between two searches for old files.
	expiryInterval = time.Hour
)

// saveLost has the messages saved that a loss takes from the log. Records beyond the confirm offset count too, because
// a replica learns only with a delay that its master has acknowledged them. A group that acknowledges with one copy
// has chosen to lose the last messages at every failover.
func (k *sink) saveLost(ctx context.Context, l *logs, from int64) {
	if l.LossAccepted && k.role.Rule.Copies != 1 && k.n.cfg.SaveLost != nil {
		k.n.cfg.SaveLost(ctx, from)
	}
}

// keepAside copies the log from an offset to its end. A failure is logged and does not stop the
// truncation, because a replica with a full disk must still be able to follow its master.
func (n *Node) keepAside(from int64) {
	log := n.store.Log
	if from = max(from, log.Min()); from >= log.End() {
		return
	}
	path := n.store.Dir(truncatedDir, fmt.Sprintf("%013d-%020d", n.clock.NowMs(), from))
	size := min(log.End()-from, maxTruncatedBytes)
	if _, free, err := n.fs.Usage(n.store.Dir()); err == nil {
		size = min(size, free/freeShare)
	}
	to, err := n.copyLog(path, from, from+size)
	fields := []zap.Field{zap.String("file", path), zap.Int64("from", from), zap.Int64("logEnd", log.End())}
	if err != nil {
		_ = n.fs.Remove(path)
		n.log.Error("records that are removed from the CommitLog could not be saved to a file; they are removed anyway",
			append(fields, zap.Error(err))...)
	} else {
		n.log.Info("records that are removed from the CommitLog were saved to a file, for up to 72 hours",
			append(fields, zap.Int64("to", to))...)
	}
	n.expireTruncated()
}

// surplus returns an offset from which the log may hold records that the master lacks.
func (n *Node) surplus(l *logs, w *welcome) int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	if own, _ := n.epochs.Floor(w.LastEpoch, l.End); w.Verdict == diverged && own != w.LastEpoch {
		_, start := n.epochs.Floor(own-1, l.End) // The logs part somewhere in that epoch, or earlier.
		return start
	}
	return l.Common
}

// copyLog writes a range of the log to a new file, and returns where the copy ends.
func (n *Node) copyLog(path string, from, to int64) (at int64, err error) {
	if err := n.fs.MkdirAll(filepath.Dir(path)); err != nil {
		return 0, err
	}
	var file vfs.File
	if file, err = n.fs.Create(path); err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	log := n.store.Log
	segment := n.store.Log.SegmentSize()
	var buf []byte
	for at = from; at < to; at += int64(len(buf)) {
		if buf, err = log.AppendRange(buf[:0], at, int(min(to-at, segment-at%segment, truncatedChunk))); err != nil {
			return at, err
		}
		if _, err = file.WriteAt(buf, at-from); err != nil {
			return at, err
		}
	}
	if from >= n.store.Confirmed() { // Unconfirmed records are not worth a sync during a failover.
		return at, nil
	}
	return at, errors.Join(file.SyncData(), n.fs.SyncDir(filepath.Dir(path)), n.fs.SyncDir(n.store.Dir()))
}

// expireTruncated deletes the files that are too old or too many. A file may be the last copy of
// acknowledged messages, so its age does not depend on this machine's clock alone.
func (n *Node) expireTruncated() {
	oldestMs := clock.ExpiryMs(n.clock) - keepTruncated.Milliseconds()
	entries, err := n.fs.ReadDir(n.store.Dir(truncatedDir))
	for i, entry := range entries {
		name := entry.Name()
		text, _, _ := strings.Cut(name, "-")
		ms, notOurs := strconv.ParseInt(text, 10, 64)
		switch {
		case notOurs != nil:
		case ms < oldestMs:
			err = errors.Join(err, n.removeTruncated(name, removal.Expiry))
		case len(entries)-i > maxTruncatedFiles:
			err = errors.Join(err, n.removeTruncated(name, removal.Space))
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		n.log.Warn("old files of truncated CommitLog records could not be deleted", zap.Error(err))
	}
}

func (n *Node) removeTruncated(name string, why removal.Reason) error {
	path := n.store.Dir(truncatedDir, name)
	if err := n.fs.Remove(path); err != nil {
		return err
	}
	n.store.Removals.Record("truncated records", why, "deleted an old file of truncated CommitLog records",
		zap.String("file", path))
	return nil
}
