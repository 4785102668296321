// Package parttest gives the tests of a store's parts the lower parts that they rest on.
package parttest

import (
	"errors"
	"net/netip"
	"sync/atomic"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/internal/checkpoint"
	"github.com/castor-mq/castor/store/internal/derived"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/projections"
	"github.com/castor-mq/castor/store/internal/tracked"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/queue"
)

// SegmentSize is that of the log.
const SegmentSize = 16 << 10

// New returns an empty master's log and its derived files, without an index, on a *vfs.Mem.
func New(t testing.TB, list ...projection.Projection) *derived.Files {
	clk := clock.Real{}
	dir := &layout.Dir{Root: "/store", FS: vfs.NewMem(clk), Clock: clk, Logger: zap.NewNop()}
	cfg := commitlog.Config{Dir: dir.Path("commitlog"), SegmentSize: SegmentSize}
	check.NoError(t, vfs.MakeDir(dir.FS, cfg.Dir))
	log := &tracked.Log{Log: check.Must(commitlog.Open(cfg, dir.FS, clk, dir.Logger)), Logger: dir.Logger, Master: true}
	_, _, err := log.Recover(commitlog.Recovery{})
	d := &derived.Files{
		Dir: dir, Log: log, Checkpoint: &checkpoint.File{Dir: dir, Lazy: func() bool { return true }},
		Floor: new(atomic.Int64), Pause: func(f func()) { f() },
	}
	check.NoError(t, errors.Join(err, d.Open(t.TempDir()+"/state.db", 1000*queue.UnitSize, nil)))
	t.Cleanup(func() { _ = d.DB.Close() })
	d.Projections = &projections.Set{Dir: dir, Log: log}
	check.NoError(t, d.Projections.Open(list, 0))
	return d
}

// Fill appends messages of 1000 bytes to queue T-0 until the log reaches end, and confirms them
// without a sync. The projections do not see them.
func Fill(t testing.TB, d *derived.Files, end int64) {
	host := netip.MustParseAddrPort("127.0.0.1:1")
	q := d.Queues.GetOrCreate("T", 0)
	draft := &message.Draft{Topic: "T", Body: make([]byte, 908), BornHost: host, StoreHost: host}
	check.NoError(t, draft.Prepare())
	for d.Log.End() < end {
		e := []commitlog.Entry{{Draft: draft, Next: &q.Next}}
		d.Reached(check.Must(d.Log.Append(e)))
		check.NoError(t, errors.Join(d.Log.Write(), q.Put(e[0].QueueOffset, queue.Unit{Phy: e[0].Phy, Size: 1000})))
	}
}
