package store

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// flip changes a bit of the log at an offset, or changes it back.
func flip(t *testing.T, fs vfs.FS, cfg Config, at int64) {
	t.Helper()
	f, err := fs.Open(filepath.Join(cfg.CommitLogDir, fmt.Sprintf("%020d", at-at%cfg.SegmentSize)))
	if err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 1)
	if _, err := f.ReadAt(b, at%cfg.SegmentSize); err != nil {
		t.Fatal(err)
	}
	b[0] ^= 1
	if _, err := f.WriteAt(b, at%cfg.SegmentSize); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestDamageIsRemembered: neither the end of the process nor a restart makes a damaged log a good one; the file restored does. Time is virtual.
func TestDamageIsRemembered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, cfg := vfs.NewMem(clock.Real{}), testConfig(t.TempDir(), false)
		cfg.ScrubRate = 1 << 20
		s := openStore(t, cfg, fs)
		at := s.put("T", 0, "k", 8<<10).Phy + 1000
		for range 40 {
			s.put("T", 0, "k", 8<<10)
		}
		saved := func() { time.Sleep(2 * time.Second) }
		saved()
		flip(t, fs, cfg, at)
		time.Sleep(2 * time.Minute)
		saved()
		for _, end := range []func(){s.kill, func() { s.stop() }} {
			if !s.Damaged() {
				t.Fatal("the damage is not known, or forgotten")
			}
			end()
			s = openStore(t, cfg, fs)
		}
		if !s.Damaged() {
			t.Fatal("a stop in order makes it forgotten")
		}
		flip(t, fs, cfg, at)
		s.stop()
		if s = openStore(t, cfg, fs); s.Damaged() {
			t.Fatal("the file has been restored")
		}
		saved()
		s.kill()
		if s = openStore(t, cfg, fs); s.Damaged() {
			t.Fatal("it is damaged again")
		}
		s.stop()
	})
}

// TestDamageGoesWithTheLog: what is cut off, or dropped, was damaged once.
func TestDamageGoesWithTheLog(t *testing.T) {
	g := newGroupOfTwo(t, 1)
	n := g.replica
	for n.Confirmed() == 0 || n.Log.End() == n.Confirmed() {
		g.step()
	}
	confirmed := n.Confirmed()
	damaged := func(at int64) {
		t.Helper()
		if n.Unreadable(at, errors.New("a test")); !n.Damaged() {
			t.Fatal("not damaged")
		}
	}
	damaged(confirmed)
	if err := n.Truncate(confirmed); err != nil || n.Damaged() {
		t.Fatal("it was cut off", err)
	}
	damaged(0)
	n.take(g.master, 10_000)
	if err := n.Truncate(confirmed); err != nil || !n.Damaged() {
		t.Fatal("what is damaged was not cut off", err)
	}
	if err := n.Reset(0); err != nil || n.Damaged() {
		t.Fatal("everything was dropped", err)
	}
	_ = n.abandon()
	_ = g.master.abandon()
}
