package recovery

import (
	"errors"
	"io"
	"path/filepath"
	"testing"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/internal/checkpoint"
	"github.com/castor-mq/castor/store/internal/coldtier"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/logdir"
	"github.com/castor-mq/castor/store/internal/parttest"
	"github.com/castor-mq/castor/store/internal/repair"
	"github.com/castor-mq/castor/store/queue"
)

// newRecovery returns the recovery of a log of 5000 bytes, whose state has applied all of it.
func newRecovery(t *testing.T) *Recovery {
	d := parttest.New(t)
	parttest.Fill(t, d, 5000)
	check.NoError(t, vfs.MakeDir(d.FS, "/proc/sys/kernel/random"))
	check.NoError(t, d.FS.WriteFileAtomic("/proc/sys/kernel/random/boot_id", []byte("now")))
	check.NoError(t, d.Save(true))
	tier := &coldtier.Tier{Deps: coldtier.Deps{Files: d}}
	tier.Live.Store(&cold.Config{})
	return &Recovery{Files: d, Cold: tier, Repairs: &repair.Repairer{Log: d.Log, Mark: &d.Checkpoint.Damaged}}
}

func TestPlanTrustsUnsyncedFilesOnlyInTheSameBoot(t *testing.T) {
	killed := recoveryPlan{log: 3000, queues: 1000, index: 3000, state: 5000, synced: 5000}
	powerLoss := recoveryPlan{log: 1000, queues: 1000, index: 1000, state: 5000, synced: 5000, powerLoss: true}
	now := newRecovery(t).Checkpoint.CacheID()
	for boot, want := range map[string]recoveryPlan{now: killed, "earlier": powerLoss, "": powerLoss} {
		r := newRecovery(t)
		summary := r.QueueSummary()
		summary.Synced = 1000
		queues := queue.Config{Dir: r.Path(layout.QueuesDir), FileSize: 1000 * queue.UnitSize}
		r.Queues = check.Must(queue.OpenWithSummary(queues, r.FS, r.Logger, summary))
		got := r.makePlan(checkpoint.Record{Soft: 3000, Hard: 1000, Durable: 3000, Boot: boot})
		check.Equal(t, "the plan after boot "+boot, got, want)
	}
}

func TestPowerLossCountsUntilTheStartIsFinished(t *testing.T) {
	r := newRecovery(t)
	check.NoError(t, r.markOpen(recoveryPlan{log: 1000, synced: 2000, powerLoss: true}, false))
	c := check.Must(checkpoint.Read(r.Dir))
	if c.Boot != "" || c.Hard != 1000 || !c.Torn || !c.Dubious || c.Sound != 2000 {
		t.Errorf("during the start: %+v", c)
	}
	check.NoError(t, r.Finish())
	check.Equal(t, "boot", check.Must(checkpoint.Read(r.Dir)).Boot, r.Checkpoint.CacheID())
}

func TestNextStartCompletesAFailedStartOver(t *testing.T) {
	r := newRecovery(t)
	r.Log.SetMode(commitlog.TakesRaw, errors.New("a replica"))
	err := r.StartOver(0, func() (int64, error) {
		check.NoError(t, vfs.MakeDir(r.FS, r.Path(layout.ProjectionsDir, "half")))
		return 0, io.ErrUnexpectedEOF
	})
	if !errors.Is(err, io.ErrUnexpectedEOF) || r.Log.Dead() == nil {
		t.Fatalf("got %v, and the log says %v", err, r.Log.Dead())
	}
	folders := logdir.New(logdir.Config{Dirs: []string{r.Path("commitlog")}}, r.FS, r.Clock)
	check.NoError(t, r.Begin(folders, filepath.Join(t.TempDir(), "state.db")))
	check.Equal(t, "a half-installed projection is left", r.HasFile(layout.ProjectionsDir), false)
}
