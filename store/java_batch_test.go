package store

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/internal/layout"
)

// batchFile returns a file of ten units, of which the first lead to batches of four messages.
func batchFile(used int, firstOffset uint64) string {
	var b []byte
	for i := range uint64(used) {
		b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, 1000*i), 500)
		b = binary.BigEndian.AppendUint64(append(b, make([]byte, 16)...), firstOffset+4*i)
		b = append(binary.BigEndian.AppendUint16(b, 4), 0xFF, 0xFF, 0xFF, 0xFF, 0, 0, 0, 0)
	}
	return string(append(b, make([]byte, 460-len(b))...))
}

func TestExpiredBatchQueueKeepsItsEndThroughTakeOverAndExport(t *testing.T) {
	dir, _ := unpack(t, "java-v5")
	cfg := goldenConfig(dir)
	check.NoError(t, os.Remove(filepath.Join(cfg.CommitLogDir, "00000000000000000000")))
	const queues = "batchconsumequeue/TopicBatchCq/"
	writeFiles(t, dir, queues+"0/00000000000000000000", batchFile(3, 0),
		queues+"1/00000000000000000460", batchFile(10, 40), queues+"1/00000000000000000920", batchFile(0, 0))
	for range 2 {
		s := openStore(t, cfg, vfs.OS{})
		for id, want := range []int64{12, 80} {
			q := s.Queues.Get("TopicBatchCq", int32(id))
			if q == nil || q.Min() != want || q.Max() != want || q.Next != want {
				t.Fatalf("queue %d is %+v, want it empty at %d", id, q, want)
			}
		}
		s.stop()
		check.NoError(t, Export(cfg, vfs.OS{}, zap.NewNop(), filepath.Join(dir, "config")))
		written := check.Must(os.Stat(filepath.Join(dir, queues, "1/00000000000000000000")))
		check.Equal(t, "the size of Java's files", written.Size(), 460)
	}
	s := openStore(t, cfg, vfs.OS{})
	defer s.stop()
	check.Equal(t, "next offset", s.put("TopicBatchCq", 0, "behind", 10).QueueOffset, 12)
}

func TestTruncatedBatchQueueFileStopsATakeOver(t *testing.T) {
	const first, second = "00000000000000000000", "00000000000000000460"
	const queue = "batchconsumequeue/T/0/"
	full := batchFile(10, 0)
	for name, files := range map[string][]string{
		"the only file":          {queue + first, full[:100]},
		"the last file":          {queue + second, full[:92], queue + first, full},
		"beside another's files": {queue + first, full[:92], "batchconsumequeue/U/0/" + first, full},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(t.TempDir(), false)
			writeFiles(t, cfg.Root, append(files, layout.AbortBackup, "")...)
			check.NoError(t, CheckTakeOver(cfg, vfs.OS{})) // No message has expired, so the log has every end.

			writeFiles(t, cfg.CommitLogDir, "00000000000000004096", string(make([]byte, 4096)))
			before := treeOf(t, cfg.Root)
			_, err := Open(cfg, vfs.OS{}, clock.Real{}, zap.NewNop())
			if err == nil || !strings.Contains(err.Error(), files[0]+" is truncated") {
				t.Fatalf("got %v, want a refusal that names %s", err, files[0])
			}
			check.Equal(t, "files", treeOf(t, cfg.Root), before)

			writeFiles(t, cfg.Root, files[0], full, queue+"00000000000000000920", "") // Java creates a file empty.
			check.NoError(t, CheckTakeOver(cfg, vfs.OS{}))
		})
	}
}
