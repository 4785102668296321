package derived

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io/fs"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/queue"
)

const queueSummaryFile = "castor.queues"

// MarkClean says that nothing has to be recovered, to this broker and to Java's.
func (d *Files) MarkClean() error {
	c := d.Checkpoint.Last
	c.Clean = true
	if err := d.Checkpoint.Write(c, true); err != nil {
		return err
	}
	if err := d.writeJavaCheckpoint(); err != nil {
		return err
	}
	if err := d.RemoveFile(layout.AbortFile); err != nil {
		return err
	}
	if err := d.SyncRoot(); err != nil {
		return err
	}
	d.writeQueueSummary()
	return nil
}

// writeJavaCheckpoint writes the file that a Java broker starts from (StoreCheckpoint): the time of
// the last record as the time up to which log, queues and index are flushed, and the end of what
// the queues hold.
func (d *Files) writeJavaCheckpoint() error {
	last := d.Log.LastStoreTime()
	end := d.Log.Dispatched.Load()
	b := make([]byte, 4096)
	for i, v := range []int64{last, last, last, 0, end, end} {
		binary.BigEndian.PutUint64(b[8*i:], uint64(v))
	}
	return d.ReserveFS().WriteFileAtomic(d.Path(layout.JavaCheckpointFile), b)
}

// QueueSummary names the summary of the queues. Only this release keeps it up to date while it runs.
func (d *Files) QueueSummary() queue.SummaryFile {
	c := &d.Checkpoint.Last
	file := queue.SummaryFile{Path: d.Path(queueSummaryFile), Token: d.cleanToken(), CutAt: max(c.Hard, d.Log.Min())}
	if id := d.Checkpoint.CacheID(); id != "" {
		file.Cache = sha256.Sum256([]byte(id))
	}
	if c.SegmentSize > 0 && !c.Importing && !d.LastUsedByJava() {
		file.Synced = c.Hard
	}
	return file
}

// cleanToken identifies the last clean shutdown, and is zero if the store was used since. Every
// release of Castor changes its checkpoint at the start. A Java broker leaves an abort file or changes
// its own checkpoint.
func (d *Files) cleanToken() (token [32]byte) {
	if !d.Checkpoint.Last.Clean {
		return token
	}
	for _, name := range []string{layout.AbortFile, layout.AbortBackup} {
		if err := d.StatFile(name); !errors.Is(err, fs.ErrNotExist) {
			return token
		}
	}
	java, err := d.ReadFile(layout.JavaCheckpointFile)
	if err != nil {
		return token
	}
	checkpoints := append(d.Checkpoint.Last.Encode(), java...)
	return sha256.Sum256(binary.BigEndian.AppendUint64(checkpoints, uint64(d.Log.Min())))
}

// writeQueueSummary is the last step of a clean shutdown. A failure only slows the next start.
func (d *Files) writeQueueSummary() {
	if file := d.QueueSummary(); file.Token != [32]byte{} {
		if err := d.Queues.WriteSummary(file); err != nil {
			d.Logger.Warn("the summary of the consume queues was not written; the next start is slower, "+
				"because it reads every queue",
				zap.Error(err))
		}
	}
}
