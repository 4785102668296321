package broker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// evictFirstSegment drops the first segment from the page cache.
func (b *testBroker) evictFirstSegment() {
	c := b.conf.Load()
	f, err := vfs.OS{}.Open(filepath.Join(c.StorePathRootDir, "commitlog", strings.Repeat("0", 20)))
	check.NoError(b.t, err)
	defer func() { _ = f.Close() }()
	check.NoError(b.t, f.SyncData())
	if f.DontNeed(0, int64(c.MappedFileSizeCommitLog)); b.isResident(0, 1) {
		b.t.Skip("this file system keeps its pages in memory")
	}
}

func (b *testBroker) isResident(page, step int) bool {
	return b.store.Log.SampleResidency(b.t.Context(), step).Contains(int64(page * os.Getpagesize()))
}

func TestColdFlowExemptsCachedPages(t *testing.T) {
	t.Parallel()
	b := startFlowBroker(t)
	b.disk = nil // Only the real file system controls read-ahead.
	b.restart()  // Mapped pages cannot be evicted.
	b.expect("g", code.Success, code.SystemBusy)
	await := func(want code.Response) {
		b.until("the page cache is sampled", func() bool {
			b.time.Advance(time.Second)
			b.pushPull("g", 0)
			return b.pushPull("g", 0) == want
		})
	}
	b.setKeys("coldDataScanEnable=true", "sampleSteps=1", "timerColdDataCheckIntervalMs=2000000000")
	await(code.Success)

	// Without read-ahead the first page, which holds no message of t, stays evicted.
	b.setKeys("dataReadAheadEnable=false", "sampleSteps=1000000")
	b.evictFirstSegment()
	b.time.Advance(2 * time.Second)
	b.expect("g", code.Success, code.Success)
	b.setKeys("timerColdDataCheckIntervalMs=1000")
	await(code.SystemBusy)
}

func TestReadAheadMode(t *testing.T) {
	t.Parallel()
	b := startBroker(t, map[string]string{"dataReadAheadEnable": "false", "scrubBytesPerSecond": "0"})
	b.client.send("t", 0, strings.Repeat("x", 256<<10))
	b.disk = nil // Only the real file system controls read-ahead.
	b.restart()
	for _, mode := range []string{"", "0", "1"} {
		if mode != "" {
			b.client.ok(code.SetCommitLogReadMode, &header.SetCommitLogReadModeRequest{ReadAheadMode: mode}, nil)
		}
		b.evictFirstSegment()
		if _, err := b.store.Log.AppendRange(nil, 0, 100); err != nil {
			t.Fatal(err)
		}
		if mode == "0" {
			b.until("the second page is read ahead", func() bool { return b.isResident(1, 1) })
		} else if b.isResident(1, 1) || !b.isResident(1, 2) {
			t.Errorf("mode %q: want only the first page in memory", mode)
		}
	}
}
