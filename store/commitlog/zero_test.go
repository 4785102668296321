package commitlog

import (
	"bytes"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/message"
)

func TestZerosAreWrittenOnlyForSmallSyncs(t *testing.T) {
	cfg := Config{Dir: "/log", SegmentSize: 32 << 20, Window: largeSync, ZeroAhead: true}
	l, err := Open(cfg, vfs.NewMem(clock.Real{}), clock.Real{}, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	if _, _, err := l.Recover(Recovery{Synced: -1}); err != nil {
		t.Fatal(err)
	}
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
