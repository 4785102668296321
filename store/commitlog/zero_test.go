package commitlog

import (
	"bytes"
	"slices"
	"testing"
	"testing/synctest"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/message"
)

func TestZerosAreWrittenOnlyForSmallSyncs(t *testing.T) {
	cfg := Config{Dir: "/log", SegmentSize: 32 << 20, Window: largeSync}
	l, err := Open(cfg, vfs.NewMem(clock.Real{}), clock.Real{}, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	if _, _, err := l.Recover(Recovery{Synced: -1}); err != nil {
		t.Fatal(err)
	}
	l.SetZeroAhead(true)
	bodies := map[int64][]byte{}
	for _, size := range []int{1 << 10, 2 * largeSync, 1 << 10} {
		for i := range 32 {
			entries := []Entry{{Draft: draft(size, i)}}
			if _, err := l.Append(entries); err != nil {
				t.Fatal(err)
			}
			if err := l.Flush(); err != nil {
				t.Fatal(err)
			}
			l.Prepare()
			bodies[entries[0].Phy] = entries[0].Draft.Body
		}
		if got, want := l.zeroed > l.End(), size < largeSync; got != want {
			t.Errorf("syncs of %d bytes: zeros ahead of the log %t, want %t", size, got, want)
		}
	}
	for offset, want := range bodies {
		var v message.View
		if _, err := l.Record(offset, nil, &v); err != nil || !bytes.Equal(v.Body(), want) {
			t.Fatalf("the record at %d has changed: %v", offset, err)
		}
	}
}

func TestZerosResumeSoonAfterLargeSyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, err := restart(t, vfs.NewMem(clock.Real{}), Recovery{})
		noError(t, err)
		l.SetZeroAhead(true)
		go func() { _ = l.RunPrepare(t.Context()) }()
		for _, size := range slices.Concat(slices.Repeat([]int{1 << 20}, 6), slices.Repeat([]int{100}, 30)) {
			_, err := l.Append([]Entry{{Draft: draft(size, 0)}})
			noError(t, err, l.Flush())
			synctest.Wait()
		}
		if l.zeroed <= l.End() {
			t.Errorf("the zeros end at %d, and the log at %d", l.zeroed, l.End())
		}
	})
}

// foreignFile lies on a file system that vfs does not know.
type foreignFile struct{ vfs.File }

func TestZerosAreWrittenOnlyWhereBlocksAreOverwritten(t *testing.T) {
	l, err := restart(t, vfs.NewMem(clock.Real{}), Recovery{})
	noError(t, err)
	s := l.all()[0]
	s.inPlace = l.newSegment(foreignFile{s.file}, s.path, s.base).inPlace
	l.SetZeroAhead(true)
	if l.Prepare(); l.zeroed > 0 {
		t.Errorf("%d zeros were written", l.zeroed)
	}
}

func TestStartDoesNotReadTheUnusedRestOfASegment(t *testing.T) {
	for _, powerLoss := range []bool{true, false} {
		fs := vfs.NewMem(clock.Real{})
		l, err := restart(t, fs, Recovery{})
		noError(t, err)
		offsets := fill(t, l, 10, new(int64))
		_, err = l.all()[0].file.WriteAt([]byte{1}, l.End()+3) // A torn record follows.
		noError(t, err)
		var reach int64
		fs.Inject(func(op vfs.Op, _ string, off, n int64) error {
			if op == vfs.OpReadAt {
				reach = max(reach, off+n)
			}
			return nil
		})
		l, err = restart(t, fs, Recovery{PowerLoss: powerLoss})
		noError(t, err)
		if reach > scanChunk {
			t.Errorf("power loss %t: the start of a log of %d bytes has read up to %d", powerLoss, l.End(), reach)
		}
		check(t, l, offsets)
	}
}
