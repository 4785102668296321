package ha

import (
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/replication/replica"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store"
)

func TestMasterServesOnlyOnceItsInheritedLogIsConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := store.Config{
			Root: t.TempDir(), CommitLogDir: t.TempDir(), SegmentSize: 65536, QueueFile: 2000, Replicated: true,
		}
		s := check.Must(store.Open(cfg, vfs.OS{}, clock.Real{}, zap.NewNop()))
		defer func() { check.NoError(t, s.Close()) }()
		check.NoError(t, s.Promote())
		check.NoError(t, s.AppendEpochRecord())
		j := journal.New(s, clock.Real{}, nil)
		defer j.Close()
		l := &roles{cfg: Config{Store: s, Journal: j, Log: zap.NewNop(), Bootstrap: func() error { return nil }}}
		l.begin(replica.Role{Epoch: 2}, true)
		go func() { _ = l.activate(t.Context()) }()

		time.Sleep(time.Second)
		check.Equal(t, "serves before the confirmation", j.Accepting() != nil, false)
		s.SetGate(func(written, _ int64) int64 { return written })
		s.Advance()
		time.Sleep(time.Second)
		check.Equal(t, "serves after it", j.Accepting() != nil, true)
	})
}

func TestTheLossOffsetIsWhereTheFirstEpochOfARevivedSiteBegins(t *testing.T) {
	const revived = election.EpochsPerGeneration + 1
	var s Status
	for _, epoch := range []int32{1, 2, revived, revived + 1} {
		s.Role.Epoch = epoch
		s.Epochs = s.Epochs.Begin(epoch, int64(epoch))
		offset, found := s.LossOffset()
		check.Equal(t, "the loss", found && offset == revived, epoch >= revived)
	}
}
