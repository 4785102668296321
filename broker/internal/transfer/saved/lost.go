package saved

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/savedfile"
)

// freeShare limits the saved records to a part of the free space. Their lines are larger than they are, and the
// master's records need the room too.
const freeShare = 8

var errNoRoom = errors.New("they would take too much of the free space")

// Lost saves the messages that a replica drops after an accepted loss, for castor site resend.
type Lost struct {
	FS         vfs.FS
	Dir        string // The store's folder.
	BrokerName string
	DelayOf    func(level int) time.Duration
	CommitLog  savedfile.Log
	Files      *savedfile.List
	Log        *zap.Logger
}

// Save writes the messages from an offset on to files. A failure raises the same alert, and does not stop the
// replica: the operator has accepted the loss, and a replica with a full disk must still be able to follow its master.
func (l *Lost) Save(ctx context.Context, from int64) {
	tail := savedfile.NewTail(l.FS, l.Dir, l.BrokerName, l.DelayOf)
	_, free, err := l.FS.Usage(l.Dir)
	if err == nil && l.CommitLog.End()-max(from, l.CommitLog.Min()) > free/freeShare {
		err = errNoRoom
	}
	if err == nil {
		// A new master or a stop must not end this early, because the records are dropped afterwards.
		err = tail.Save(context.WithoutCancel(ctx), l.CommitLog, from)
	}
	switch paths := tail.Paths(); {
	case err != nil:
		l.Log.Error("the messages that this replica drops after a loss could not be saved for castor site resend",
			zap.Int64("from", from), zap.Error(err))
		_ = l.Files.NoteFailure(tail.Sent.Path, err) // List.Run reports the disk.
	case paths != nil:
		l.Log.Warn("this replica has saved messages that the master lacks; castor site resend sends them",
			zap.Strings("files", paths), zap.Int("unreadable", tail.Damaged))
		_ = l.Files.Refresh() // The list in memory is right, and List.Run reports the disk.
	}
}
