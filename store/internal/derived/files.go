package derived

import (
	"cmp"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/index"
	"github.com/castor-mq/castor/store/internal/checkpoint"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/projections"
	"github.com/castor-mq/castor/store/internal/tracked"
	"github.com/castor-mq/castor/store/projection/digest"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// Files is what is derived from one log.
type Files struct {
	*layout.Dir
	Log         *tracked.Log
	Checkpoint  *checkpoint.File
	Projections *projections.Set
	// Floor is the Floor of the store's pins.Board.
	Floor *atomic.Int64
	// Digests gets the results of Digest.
	Digests digest.Board
	// Pause runs a function while nothing is dispatched.
	Pause func(func())

	// Open sets these.
	Queues *queue.Set
	Index  *index.Index // It is nil if its files are left alone.
	State  *state.Tables
	DB     *state.DB

	// Saving is held over I/O by whoever writes these files, or uses Checkpoint.Last.
	Saving sync.Mutex

	stateFile  string
	stateFiles openedFiles
	// endsUnchecked says that CheckQueueEnds has yet to pass.
	endsUnchecked bool
}

// Open loads the state, the queues and, unless keys is nil, the index. After an error the caller
// closes those that are set.
func (d *Files) Open(stateFile string, queueFileSize int64, keys *index.Config) (err error) {
	var loading sync.WaitGroup
	var stateErr error
	d.stateFile = stateFile
	loading.Go(func() { stateErr = d.openState() })
	unclean := !d.Checkpoint.Last.Clean
	queues := queue.Config{Dir: d.Path(layout.QueuesDir), FileSize: queueFileSize, Unclean: unclean}
	summary := d.QueueSummary()
	d.Queues, err = queue.OpenWithSummary(queues, d.FS, d.Logger, summary)
	if err == nil {
		err = d.noteUncheckedQueueEnds(summary)
	}
	if err == nil && keys != nil {
		keys.Unclean = unclean
		d.Index, err = index.Open(*keys, d.FS, d.Clock, d.Logger)
	}
	loading.Wait()
	return cmp.Or(err, stateErr)
}

// openState sets a damaged file aside, if something can take its place.
func (d *Files) openState() (err error) {
	options := state.Options{OpenFile: d.stateFiles.open, BeforeCommit: d.Log.Sync}
	d.DB, d.State, _, err = state.Open(d.stateFile, options)
	damage, damaged := errors.AsType[*state.DamagedError](err)
	if !damaged {
		return err
	}
	if err := d.Rebuild(damage.Path, tablefile.Damagedf("%s", damage.What), 0, d.Log.Min()); err != nil {
		return err
	}
	if _, err := state.SetAside(damage.Path); err != nil {
		return err
	}
	d.DB, d.State, _, err = state.Open(d.stateFile, options)
	return err
}

// CheckComplete reports the state and each projection that reflects less of the log than was saved in
// it. It fails if the log cannot complete one and nothing else will.
func (d *Files) CheckComplete() error {
	applied := d.State.Applied()
	start := d.Log.Min()
	if saved := max(start, d.Checkpoint.Last.Soft); applied < saved {
		if err := d.Rebuild(d.stateFile, layout.Outdated(applied, saved), applied, start); err != nil {
			return err
		}
	}
	return d.Projections.CheckComplete()
}

// noteFailure handles the errors of these files that a retry cannot cure. err may be nil.
func (d *Files) noteFailure(err error) {
	if errors.Is(err, vfs.ErrSyncFailed) { // Only a restart, which replays the log, repairs that.
		d.Log.Poison(err)
	}
	if _, damaged := errors.AsType[*state.DamagedError](err); damaged || errors.Is(err, tablefile.ErrDamaged) {
		_ = d.Distrust(d.Root, err) // It logs the reason, and the next start finds the damage again.
	}
}

// Reached notes that everything below the log offset at has been dispatched.
func (d *Files) Reached(at int64) {
	d.Log.Dispatched.Store(at)
	d.Log.Confirmed.Store(max(at, d.Log.Confirmed.Load()))
	d.State.Advance(at)
	if d.Index != nil {
		d.Index.SetIndexed(at)
	}
}

// Saved returns the checkpoint that was written last. It waits for a running save.
func (d *Files) Saved() checkpoint.Record {
	d.Saving.Lock()
	defer d.Saving.Unlock()
	return d.Checkpoint.Last
}

// Amend changes the checkpoint durably.
func (d *Files) Amend(f func(c *checkpoint.Record)) error {
	d.Saving.Lock()
	defer d.Saving.Unlock()
	c := d.Checkpoint.Last
	f(&c)
	return d.Checkpoint.Write(c, true)
}
