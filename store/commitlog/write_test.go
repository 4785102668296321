package commitlog

import (
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	expect "github.com/castor-mq/castor/internal/testkit/check"
)

func TestALargeBufferIsKeptWhileItIsNeeded(t *testing.T) {
	l := expect.Must(Open(Config{Dir: t.TempDir(), SegmentSize: 4 * keepBatch}, vfs.OS{}, clock.Real{}, zap.NewNop()))
	t.Cleanup(func() { _ = l.Abandon() })
	_, _, err := l.Recover(Recovery{Synced: -1, PowerLoss: true})
	expect.NoError(t, err)
	write := func(bytes int) (kept bool) {
		expect.Must(l.Append([]Entry{{Draft: draft(bytes, 0)}}))
		expect.NoError(t, l.Write())
		return max(cap(l.out.buf), cap(l.idle.buf)) > keepBatch
	}
	expect.Equal(t, "kept after a large write", write(keepBatch), true)
	for range keepWrites {
		expect.Equal(t, "kept after a few small writes", write(1), true)
	}
	write(1)
	expect.Equal(t, "kept after many small writes", write(1), false)
}
