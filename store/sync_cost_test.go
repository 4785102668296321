package store

import (
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestZerosFollowTheLiveSetting(t *testing.T) {
	for _, atFirst := range []bool{false, true} {
		r := newFaultRun(t, atFirst)
		r.cfg.SyncFlush = !atFirst
		check.NoError(t, r.s.Reconfigure(r.cfg))
		wrote := false
		r.fs.Inject(func(op vfs.Op, _ string, _, _ int64) error {
			wrote = wrote || op == vfs.OpWriteAt
			return nil
		})
		r.s.Log.Prepare()
		check.Equal(t, "zeros were written", wrote, r.cfg.SyncFlush)
		check.NoError(t, r.s.Close())
	}
}

func TestStartLeavesNothingBehindTheEndInThePageCache(t *testing.T) {
	cfg := testConfig(t.TempDir(), true)
	cfg.SegmentSize = 16 << 20
	s := openStore(t, cfg, vfs.OS{})
	s.fill(50, rand.New(rand.NewPCG(1, 1)), new([]stored))
	check.NoError(t, errors.Join(s.g.Stop(), s.abandon())) // Unlike kill, that ends the mappings.
	f := check.Must(vfs.OS{}.Open(s.Log.Segments()[0].Path))
	defer func() { check.NoError(t, f.Close()) }()
	if !vfs.OverwritesInPlace(f) {
		t.Skip("the temporary folder is neither on ext4 nor on XFS")
	}
	idle := check.Must(Open(cfg, vfs.OS{}, clock.Real{}, zap.NewNop())) // No preparer runs.
	pages := check.Must(vfs.SampleResident(f, cfg.SegmentSize, 1))
	behind := pages[idle.Log.End()/int64(os.Getpagesize())+1:]
	check.Equal(t, "the first cached page", slices.Index(behind, true), -1)
	check.NoError(t, idle.Close())
}
