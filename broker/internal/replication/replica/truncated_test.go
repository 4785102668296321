package replica

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestTruncatedFilesExpire(t *testing.T) {
	t.Parallel()
	now := time.Now()
	aged := func(age time.Duration) string { return fmt.Sprintf("%013d-%020d", now.Add(-age).UnixMilli(), 0) }
	var many []string
	for i := maxTruncatedFiles + 2; i > 0; i-- {
		many = append(many, aged(time.Duration(i)*time.Minute))
	}
	byAge := []string{aged(keepTruncated + time.Minute), aged(keepTruncated - time.Minute), "notes.txt"}
	for name, c := range map[string]struct{ files, want []string }{
		"age": {byAge, byAge[1:]}, "count": {many, many[2:]},
	} {
		m := newFleet(t).start(1)
		check.NoError(t, m.fs.MkdirAll(m.store.Dir(truncatedDir)))
		for _, file := range c.files {
			check.NoError(t, m.fs.WriteFileAtomic(m.store.Dir(truncatedDir, file), []byte("x")))
		}
		m.node.expireTruncated()
		entries, err := m.fs.ReadDir(m.store.Dir(truncatedDir))
		var got []string
		for _, e := range entries {
			got = append(got, e.Name())
		}
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("by %s: %q remain, want %q; %v", name, got, c.want, err)
		}
	}
}

func TestTruncatedFilesOutliveAWrongClock(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.start(1)
	m := f.elect(1)
	m.put("T", 100)
	groupTime := clock.NewManual(time.Now().Add(-2 * keepTruncated)) // The machine's clock is ahead of it.
	n := &Node{fs: m.fs, store: m.store, log: zap.NewNop(), clock: groupTime}
	files := func() int { return len(check.Must(m.fs.ReadDir(m.store.Dir(truncatedDir)))) }
	n.keepAside(0)
	groupTime.Advance(keepTruncated - time.Minute)
	n.expireTruncated()
	check.Equal(t, "the files before their time", files(), 1)
	groupTime.Advance(2 * time.Minute)
	n.expireTruncated()
	check.Equal(t, "the files after their time", files(), 0)
	check.Equal(t, "the removals", fmt.Sprint(m.store.Removals.Counts()), "[{truncated records expiry 1}]")
}

func TestTruncatedRecordsLeaveRoomForTheLog(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.start(1)
	m := f.elect(1)
	for m.store.Log.End() < 4*testSegment {
		m.put("T", 100)
	}
	const free = 4 * testSegment
	m.fs.SetFree(free)
	m.node.keepAside(0)
	files := check.Must(m.fs.ReadDir(m.store.Dir(truncatedDir)))
	kept := check.Must(m.fs.ReadFile(m.store.Dir(truncatedDir, files[0].Name())))
	if len(kept) == 0 || len(kept) > free/freeShare {
		t.Errorf("%d bytes are kept on a disk with room for %d", len(kept), free)
	}
}
