package coldtier

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/index"
	"github.com/castor-mq/castor/store/internal/derived"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/repair"
	"github.com/castor-mq/castor/store/internal/snapshot"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/projection/pins"
)

// queueEndsFile lists the end of every queue. Without it, a lost queue whose messages are all cold
// would hand out their offsets again.
const queueEndsFile = "queue-ends"

// Deps is what a Tier works with.
type Deps struct {
	// Expiring wakes RunExpiry.
	Expiring lifecycle.Signal
	// Files are the queues and the index that the tier extends below the start of their log.
	*derived.Files
	Pins    *pins.Board
	Repairs *repair.Repairer
	// Keys has the dimensions of the index. Keys are restored only if Indexing is set.
	Keys        index.Config
	Indexing    bool
	DelayLevels []time.Duration
	// FillsDisk implements that method of cold.Log.
	FillsDisk func(base int64) bool
	// Writeable returns an error if the disk is full or has failed.
	Writeable func() error
}

// Tier is safe for concurrent use after Open. Without Connect its catalog stays empty.
type Tier struct {
	Deps
	// Live holds the settings that can change. It must be set before Open.
	Live atomic.Pointer[cold.Config]

	cfg     *cold.Config
	catalog catalogState
	Reader  *cold.Reader // It is nil without Connect, as is cfg.
	// index holds the restored keys of records that precede Files.Index. It is usually nil.
	index atomic.Pointer[index.Index]
	// queuesFrom is the log offset from which the consume queues are complete. It changes under mu.
	queuesFrom atomic.Int64
	// leftBelow is the last log offset for which DropExpired has left queues to RunExpiry.
	leftBelow atomic.Int64
	// skipped lists the objects above queuesFrom that the restore could not read, newest first.
	// reached maps a *queue.Queue that has units below one of them to the base of their oldest
	// segment. skipMarks holds the LastKeyed of the objects that index lacks. All change under mu.
	skipped   atomic.Pointer[[]*cold.Segment]
	reached   queueOffsets
	skipMarks atomic.Pointer[[]int64]
	// replacing is set while the store starts over, and the catalog may not match the queues.
	replacing atomic.Bool
	// failure is why this replica cannot check or restore segments. It is nil, or points to nil, while it can.
	failure atomic.Pointer[error]
	// unverified is the segment whose check before its deletion has failed last, or nil.
	unverified atomic.Pointer[cold.Segment]
	reuploads  atomic.Int64

	// checking is held while retention waits for check, and precedes the store's other locks.
	checking sync.Mutex
	check    *objectCheck // It is nil unless a check has outlasted the wait.

	// mu is held over local I/O. It is taken after the store's other locks.
	mu         sync.Mutex
	progress   progress
	unitsSaved []byte // The content of unitsFile, or nil if there is none.
}

// progress is the content of layout.ColdProgressFile.
type progress struct {
	// QueuesFrom is the log offset from which the consume queues are complete after a crash.
	QueuesFrom int64 `json:"queuesFrom"`
	// CheckedTo is the end of the segments that this replica once found at Location. It only
	// shows that Location is the group's; no deletion rests on it.
	CheckedTo int64  `json:"checkedTo"`
	Location  string `json:"location"`
}

// Connect prepares the access to the objects. It returns the projection that keeps the catalog in
// dir, which must be opened before Open.
func (t *Tier) Connect(cfg *cold.Config, dir *layout.Dir) (_ projection.Projection, err error) {
	t.cfg = cfg
	t.Reader, err = cold.NewReader(*cfg, t.Catalog, dir.Logger)
	if err == nil {
		t.Reader.Rate = func() int64 { return t.Live.Load().BytesPerSecond }
	}
	return catalogProjection{projection.InMemory(catalogName, &t.catalog), dir.Path(layout.ColdDir)}, err
}

// Open loads the local progress. It must run after the projections are opened.
func (t *Tier) Open() error {
	p := progress{QueuesFrom: t.Log.Min()}
	err := t.ReadJSON(&p, layout.ColdProgressFile)
	if errors.Is(err, tablefile.ErrDamaged) { // The work that it records is repeated.
		p = progress{QueuesFrom: t.Log.Min()}
		err = t.Rebuild(t.Path(layout.ColdProgressFile), err, 0, 0)
	}
	if layout.IgnoreMissing(err) != nil {
		return fmt.Errorf("read %s: %w", t.Path(layout.ColdProgressFile), err)
	}
	if p.QueuesFrom < t.Log.Min() && !t.everUsed() {
		lost := errors.New("the store has messages in cold storage, but their catalog is missing; restore this folder")
		if err := t.Distrust(t.Path(layout.ColdDir), lost); err != nil {
			return err
		}
	}
	if err == nil && !t.everUsed() {
		// A crash may have lost the activation. The file would then not follow the log's start.
		if err := errors.Join(t.RemoveFile(layout.ColdProgressFile), t.SyncRoot()); err != nil {
			return err
		}
		p = progress{QueuesFrom: t.Log.Min()}
	}
	from := t.loadUnitsFile()
	if !t.everUsed() {
		p.QueuesFrom = from
	}
	if location := t.place(); location != p.Location {
		p.CheckedTo = 0
		p.Location = location
	}
	t.progress = p
	t.queuesFrom.Store(min(p.QueuesFrom, t.Log.Min()))
	if t.HasFile(layout.ColdIndexDir) && t.Index != nil {
		return t.openIndex()
	}
	return nil
}

func (t *Tier) location() string {
	if t.Reader == nil || t.Reader.Objects == nil {
		return ""
	}
	return t.Reader.Objects.String()
}

// place is location with the endpoint.
func (t *Tier) place() string {
	if t.location() == "" || t.cfg.Endpoint == "" {
		return t.location()
	}
	return t.location() + " at " + t.cfg.Endpoint
}

func (t *Tier) openIndex() error {
	cfg := t.Keys
	cfg.Dir = t.Path(layout.ColdIndexDir)
	x, err := index.Open(cfg, t.FS, t.Clock, t.Logger)
	t.index.Store(x)
	if err != nil {
		return err
	}
	return t.loadSkipMarks(x)
}

func (t *Tier) closeIndex() error {
	defer t.skipMarks.Store(nil)
	if x := t.index.Swap(nil); x != nil {
		return x.Close()
	}
	return nil
}

func (t *Tier) dropIndex() error {
	return errors.Join(t.closeIndex(), t.RemoveAll(layout.ColdIndexDir))
}

// Close ends a running check and releases the files. It may be called without Open.
func (t *Tier) Close() error {
	if t.Reader == nil {
		return t.closeIndex()
	}
	t.checking.Lock()
	defer t.checking.Unlock()
	t.dropCheckLocked()
	return errors.Join(t.closeIndex(), t.Reader.Close())
}

// amendLocked changes the progress. A store that has never used cold storage gets no file.
func (t *Tier) amendLocked(change func(*progress)) error {
	p := t.progress
	change(&p)
	if err := t.saveUnitsFileLocked(p.QueuesFrom); err != nil {
		return err
	}
	if p != t.progress && t.everUsed() {
		if err := layout.WriteJSON(t.ReserveFS(), t.Path(layout.ColdProgressFile), p); err != nil {
			return err
		}
	}
	t.progress = p
	return nil
}

// update calls f under mu, unless the store has started over since resets was loaded.
func (t *Tier) update(resets int64, f func() error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.Log.Resets.Load() != resets {
		return errStartedOver
	}
	return f()
}

var errStartedOver = errors.New("the store's content was replaced meanwhile by a copy of the master's")

// Current returns the catalog with the value for update.
func (t *Tier) Current() (c *cold.Catalog, resets int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.Catalog(), t.Log.Resets.Load()
}

// Replace runs f, which starts the store over. Meanwhile no restore changes a file, and readers are
// told to try again instead of being told that messages are gone.
func (t *Tier) Replace(f func() error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.replacing.Store(true)
	defer t.replacing.Store(false)
	t.Log.Resets.Add(1)
	return f()
}

// WipeLocked drops the local progress of a log that starts over at base. Call it within Replace.
func (t *Tier) WipeLocked(base int64) error {
	t.progress = progress{QueuesFrom: base, Location: t.place()}
	t.queuesFrom.Store(base)
	t.forgetSkippedLocked()
	err := t.saveUnitsFileLocked(math.MaxInt64)
	if err != nil || t.cfg == nil {
		return err
	}
	return errors.Join(t.dropIndex(), t.RemoveAll(layout.ColdProgressFile),
		t.RemoveAll(layout.ColdDir, queueEndsFile), t.SyncRoot())
}

// SaveQueueEndsLocked keeps the ends of the queues that a snapshot has brought. Call it within
// Replace.
func (t *Tier) SaveQueueEndsLocked() error {
	if !t.everUsed() {
		return nil
	}
	return t.writeQueueEnds(snapshot.EncodeQueueEnds(t.Queues))
}

// Status describes a replica's view of cold storage.
type Status struct {
	// Catalog lists the group's objects.
	Catalog *cold.Catalog
	// Location is empty if this replica has no access to cold storage.
	Location string
	// BacklogBytes is the size of the sealed segments that are not uploaded.
	BacklogBytes int64
	// Restoring is set while the queues or the index lack cold messages.
	Restoring bool
	// Failing is set while this replica cannot check or restore uploaded segments.
	Failing bool
	Reads   cold.ReadStats
	// Objects lists the objects that have a fault, or that this process has not looked for yet.
	// It is never nil, and is a pointer so that a Status stays comparable.
	Objects *cold.Survey
	// Reuploads counts the faulty objects that this process has replaced.
	Reuploads int64
}

// Status returns the state of cold storage without any I/O.
func (t *Tier) Status() Status {
	c := t.Catalog()
	status := Status{
		Catalog: c, Location: t.location(), Failing: t.Failure() != nil,
		Restoring: t.queuesIncomplete() || len(t.unindexed(c)) > 0, Reuploads: t.reuploads.Load(),
		Objects: &cold.Survey{},
	}
	if t.inUse(c) {
		status.BacklogBytes = max(t.Log.SegmentBase(t.Log.Confirmed.Load())-max(c.End, t.Log.Min()), 0)
	}
	if t.Reader != nil {
		status.Reads = t.Reader.Stats()
		*status.Objects = t.Reader.Survey(c)
	}
	return status
}

// Failure returns why this replica cannot check or restore uploaded segments, or nil.
func (t *Tier) Failure() error {
	if err := t.failure.Load(); err != nil && *err != nil {
		return *err
	}
	if s := t.unverified.Load(); s != nil && s.Base >= t.Log.Min() && t.Catalog().Find(s.Base) != nil {
		return fmt.Errorf("the object %s cannot be verified, so its local segment is kept", s.Key)
	}
	return nil
}

// inUse reports whether local segments must wait for their upload.
func (t *Tier) inUse(c *cold.Catalog) bool { return c.Active || t.Live.Load().Expected }

// Catalog returns the catalog as of the dispatched log.
func (t *Tier) Catalog() *cold.Catalog { return t.catalog.load() }

// everUsed reports whether the log has ever activated cold storage.
func (t *Tier) everUsed() bool { return t.Catalog().Version != 0 }
