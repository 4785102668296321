package record

import (
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func open(fsys vfs.FS) *Conflicts { return OpenConflicts(fsys, "/d/book", clock.Real{}, zap.NewNop()) }

func TestConflictOutlastsAFullDiskAndARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		mem := vfs.NewMem(clock.Real{})
		b := open(vfs.Faulty(mem, func(vfs.Op, string, int64, int64) error {
			return map[bool]error{true: syscall.ENOSPC}[full.Load()]
		}))
		go func() { _ = b.Run(t.Context()) }()
		full.Store(true)
		b.Add(identity.Met("a", 1, "x"))
		synctest.Wait()
		check.Equal(t, "on the full disk", len(open(mem).List()), 0)
		full.Store(false)
		time.Sleep(retryPeriod + time.Second)
		check.Equal(t, "with room", open(mem).List()[0].String(), b.List()[0].String())

		full.Store(true)
		_, err := b.Dismiss()
		check.Equal(t, "a dismissal that is not durable fails", err != nil, true)
		full.Store(false)
		check.Must(b.Dismiss())
		check.Equal(t, "dismissed", len(open(mem).List()), 0)
	})
}

func TestDamagedConflictsCountsAsAConflict(t *testing.T) {
	mem := vfs.NewMem(clock.Real{})
	check.NoError(t, mem.MkdirAll("/d"))
	for _, text := range []string{"", "{", `{"conflicts":1}`, "\x00\x00"} {
		check.NoError(t, mem.WriteFileAtomic("/d/book", []byte(text)))
		b := open(mem)
		check.Equal(t, text, len(b.List()), 1)
		check.Must(b.Dismiss())
		check.Equal(t, "after the dismissal", len(open(mem).List()), 0)
	}
}
