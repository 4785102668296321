package queue

import (
	"testing"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestPullsReadABlockOnceUntilItGrows(t *testing.T) {
	reads := 0
	s := openSet(t, vfs.Faulty(vfs.NewMem(clock.Real{}), func(op vfs.Op, _ string, _, _ int64) error {
		if op == vfs.OpReadAt {
			reads++
		}
		return nil
	}))
	q := s.GetOrCreate("T", 0)
	for offset := range int64(8) {
		put(t, q, offset, Unit{Phy: 100 * offset, Size: 100})
		check.NoError(t, flush(s, false))
		var got [8]Unit
		reads = 0
		for from := range offset + 1 {
			check.Equal(t, "units", check.Must(q.readFile(from, got[:], true)), int(offset+1-from))
			check.Equal(t, "the first of them", got[0].Phy, 100*from)
		}
		check.Equal(t, "reads of the file for pulls", reads, 1)
		check.Must(q.readFile(0, got[:], false))
		check.Equal(t, "and for a reader that may wait", reads, 2)
	}
}
