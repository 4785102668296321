package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq/unsupported"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/internal/layout"
)

// writeFiles takes paths below dir and contents in turn.
func writeFiles(t *testing.T, dir string, files ...string) {
	for i := 0; i < len(files); i += 2 {
		path := filepath.Join(dir, files[i])
		noErrors(t, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(files[i+1]), 0o644))
	}
}

func treeOf(t *testing.T, dir string) string {
	var text strings.Builder
	check.NoError(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		info := check.Must(e.Info())
		fmt.Fprintln(&text, path, info.Size(), info.Mode(), info.ModTime())
		return err
	}))
	return text.String()
}

func TestTakeOverThatWouldHideDataChangesNothing(t *testing.T) {
	for _, c := range []struct{ feature, name, path, content string }{
		{"tiered store", `topic "T"`, "config/tieredStoreMetadata.json", `{"topicMetadataTable":{"T":{"topicId":1}}}`},
		{"tiered store", "tieredStoreMetadata.json", "config/tieredStoreMetadata.json", "{"},
		{"consume queues in RocksDB", "consumequeue", "consumequeue/000011.sst", "x"},
		{"metadata in RocksDB", "config/topics", "config/topics/000004.log", "x"},
		{"users in RocksDB", "config/acls", "config/acls/000004.log", "x"},
		{"timers or transactions", "rocksdbstore", "rocksdbstore/000004.log", "x"},
		{"POP state", "kvStore", "kvStore/000011.sst", "x"},
	} {
		cfg := testConfig(t.TempDir(), false)
		writeFiles(t, cfg.Root, layout.AbortFile, "4711", c.path, c.content)
		before := treeOf(t, cfg.Root)
		_, err := Open(cfg, vfs.OS{}, clock.Real{}, zap.NewNop())
		for _, part := range []string{c.feature, c.name, "takeOverDespiteLosses=true"} {
			if !errors.Is(err, unsupported.ErrLosses) || !strings.Contains(err.Error(), part) {
				t.Errorf("%s: want %s in %v", c.path, part, err)
			}
		}
		check.Equal(t, "files", treeOf(t, cfg.Root), before)
	}
}

func TestWhatEveryJavaBrokerWritesIsNoLoss(t *testing.T) {
	cfg := testConfig(t.TempDir(), false)
	writeFiles(t, cfg.Root, layout.AbortBackup, "",
		"rocksdbstore/000004.log", "", "rocksdbstore/CURRENT", "MANIFEST-000005",
		"compaction/position-checkpoint", "{}", "consumequeue/%LMQ%ordinary/0/00000000000000000000", "x",
		"consumequeue/app.log/0/00000000000000000000", "x", "config/topics.json", `{"topicConfigTable":{
			"%LMQ%ordinary":{"attributes":{"cleanup.policy":"DELETE","queue.type":"BatchCQ","message.type":"FIFO"}}}}`)
	check.NoError(t, CheckTakeOver(cfg, vfs.OS{}))
}

func TestStoreThatWasTakenOverOnlyWarns(t *testing.T) {
	dir, want := unpack(t, "java-v5")
	want.Queues = append(want.Queues, goldenQueue{Topic: "TopicBatchCq", Max: 9})
	writeFiles(t, dir, "checkpoint", "", layout.AbortBackup, "",
		"config/tieredStoreMetadata.json", `{"topicMetadataTable":{"Tiered":{"topicId":1}}}`)
	cfg := goldenConfig(dir)
	for range 2 {
		if got := openGolden(t, cfg, want); !strings.Contains(got, `topic "Tiered"`) {
			t.Errorf("the warnings lack the topic: %s", got)
		}
		cfg.DespiteLosses = false
	}
	noErrors(t, os.Remove(filepath.Join(dir, layout.CheckpointFile)), CheckTakeOver(cfg, vfs.OS{}))
	writeFiles(t, dir, layout.AbortBackup, "") // A Java broker has used the store again.
	check.Equal(t, "refused", errors.Is(CheckTakeOver(cfg, vfs.OS{}), unsupported.ErrLosses), true)
	problems := strings.Join(check.Must(Inspect(cfg, vfs.OS{}, nil)).Problems, "\n")
	check.Equal(t, "the inspection names the topic", strings.Contains(problems, `topic "Tiered"`), true)
}

func TestTakeOverMissesTheDiskWithTheOldestSegments(t *testing.T) {
	dir, _ := unpack(t, "java-v5")
	cfg := goldenConfig(dir)
	cfg.DespiteLosses = false
	cfg.Retention.Keep = 100 * 365 * 24 * time.Hour
	disk, first := t.TempDir(), fmt.Sprintf("%020d", 0)
	cfg.ReadOnlyCommitLogDirs = []string{disk}
	cfg.MoreCommitLogDirs = []string{disk}
	check.NoError(t, CheckTakeOver(cfg, vfs.OS{})) // A disk that was added has no segment yet.

	unmounted := filepath.Join(t.TempDir(), first)
	check.NoError(t, os.Rename(filepath.Join(cfg.CommitLogDir, first), unmounted))
	refusal := fmt.Sprint(CheckTakeOver(cfg, vfs.OS{}))
	check.Equal(t, refusal, strings.Contains(refusal, "has no file in ["+disk+"]"), true)

	expired, accepted := cfg, cfg
	expired.Retention.Keep = time.Millisecond
	accepted.DespiteLosses = true
	noErrors(t, CheckTakeOver(expired, vfs.OS{}), CheckTakeOver(accepted, vfs.OS{}))
	noErrors(t, os.Rename(unmounted, filepath.Join(disk, first)), CheckTakeOver(cfg, vfs.OS{}))
}
