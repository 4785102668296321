package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/internal/cold"
	"github.com/castor-mq/castor/internal/projection"
	"github.com/castor-mq/castor/internal/vfs"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/index"
	"github.com/castor-mq/castor/store/state"
)

// The local files of cold storage. See docs/internals/format/cold.md.
const (
	coldDir          = "cold"
	coldIndexDir     = "coldindex"
	coldProgressFile = "castor.cold"
	queueEndsFile    = "queue-ends"
)

// coldTier is a replica's part of cold storage.
type coldTier struct {
	catalog catalogState
	reader  *cold.Reader // It is nil without Config.Cold.
	// index holds the restored keys of records that precede Store.Index. It is usually nil.
	index atomic.Pointer[index.Index]
	// queuesFrom is the log offset from which the consume queues are complete. It changes under mu.
	queuesFrom atomic.Int64
	// skipped lists the objects above queuesFrom that the restore could not read, newest first.
	// reached maps a *queue.Queue that has units below one of them to the base of their oldest
	// segment. skipMarks holds the LastKeyed of the objects that index lacks. All change under mu.
	skipped   atomic.Pointer[[]*cold.Segment]
	reached   sync.Map
	skipMarks atomic.Pointer[[]int64]
	// replacing is set while the store starts over, and the catalog may not match the queues.
	replacing atomic.Bool
	// failing is set while this replica cannot check or restore segments.
	failing atomic.Bool
	// unverified is the segment whose check before its deletion has failed last, or nil.
	unverified atomic.Pointer[cold.Segment]
	reuploads  atomic.Int64

	// checking is held while retention waits for check, and precedes the store's other locks.
	checking sync.Mutex
	check    *objectCheck // It is nil unless a check has outlasted the wait.

	// mu is held over local I/O. It is taken after the store's other locks.
	mu       sync.Mutex
	progress coldProgress
}

// coldProgress is the content of coldProgressFile.
type coldProgress struct {
	// QueuesFrom is the log offset from which the consume queues are complete after a crash.
	QueuesFrom int64 `json:"queuesFrom"`
	// CheckedTo is the end of the segments that this replica once found at Location. It only
	// shows that Location is the group's; no deletion rests on it.
	CheckedTo int64  `json:"checkedTo"`
	Location  string `json:"location"`
}

// catalogState derives the catalog from the log.
type catalogState struct{ current atomic.Pointer[cold.Catalog] }

var unusedCatalog cold.Catalog

func (c *catalogState) load() *cold.Catalog {
	if catalog := c.current.Load(); catalog != nil {
		return catalog
	}
	return &unusedCatalog
}

func (c *catalogState) Apply(at int64, v *message.View) (bool, error) {
	if string(v.Topic()) != state.Topic || !state.StartsWith(v.Body(), state.KindColdOp) {
		return false, nil
	}
	return true, state.Each(v.Body(), func(change state.Change) error {
		op, err := cold.DecodeOp(change.Data)
		if err == nil {
			c.current.Store(c.load().Apply(op, at))
		}
		return err
	})
}

func (c *catalogState) Encode(dst []byte) []byte { return c.load().Encode(dst) }

func (c *catalogState) Decode(data []byte) error {
	catalog, err := cold.DecodeCatalog(data)
	if err == nil {
		c.current.Store(catalog)
	}
	return err
}

// catalogProjection keeps its checkpoint outside projectionsDir, which operators may remove: the
// local log cannot rebuild the catalog.
type catalogProjection struct {
	projection.Projection
	fs  vfs.FS
	dir string
}

func (p catalogProjection) Open(_ vfs.FS, _ string) (int64, error) {
	if err := makeDir(p.fs, p.dir); err != nil {
		return 0, err
	}
	return p.Projection.Open(p.fs, p.dir)
}

// configureCold adds the catalog as the last projection. It must run before they are opened.
func (s *Store) configureCold() (err error) {
	if s.cfg.Cold == nil {
		return nil
	}
	catalog := catalogProjection{projection.InMemory("cold", &s.cold.catalog), s.ReserveFS(), s.Dir(coldDir)}
	s.cfg.Projections = append(slices.Clip(s.cfg.Projections), catalog)
	s.cold.reader, err = cold.NewReader(*s.cfg.Cold, s.cold.catalog.load, s.log)
	return err
}

func (s *Store) catalogProjection() openProjection { return s.projections[len(s.projections)-1] }

// openCold loads the local progress. It must run after the projections are opened.
func (s *Store) openCold() error {
	p := coldProgress{QueuesFrom: s.Log.Min()}
	data, err := s.fs.ReadFile(s.Dir(coldProgressFile))
	if err == nil {
		err = json.Unmarshal(data, &p)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read %s: %w; remove it to have it rebuilt", s.Dir(coldProgressFile), err)
	}
	if p.QueuesFrom < s.Log.Min() && s.cold.catalog.load().Version == 0 {
		return fmt.Errorf("the store has messages in cold storage, but their catalog in %s is missing: "+
			"copy the store from a replica or a backup, or remove %s to give them up",
			s.Dir(coldDir), s.Dir(coldProgressFile))
	}
	if err == nil && s.cold.catalog.load().Version == 0 {
		// A crash may have lost the activation. The file would then not follow the log's start.
		if err := errors.Join(s.fs.Remove(s.Dir(coldProgressFile)), s.fs.SyncDir(s.cfg.Root)); err != nil {
			return err
		}
		p = coldProgress{QueuesFrom: s.Log.Min()}
	}
	if location := s.coldPlace(); location != p.Location {
		p.CheckedTo, p.Location = 0, location
	}
	s.cold.progress = p
	s.cold.queuesFrom.Store(min(p.QueuesFrom, s.Log.Min()))
	if _, err := s.fs.Stat(s.Dir(coldIndexDir)); err == nil && s.Index != nil {
		return s.openColdIndex()
	}
	return nil
}

func (s *Store) coldLocation() string {
	if s.cold.reader == nil || s.cold.reader.Objects == nil {
		return ""
	}
	return s.cold.reader.Objects.String()
}

// coldPlace is coldLocation with the endpoint.
func (s *Store) coldPlace() string {
	if s.coldLocation() == "" || s.cfg.Cold.Endpoint == "" {
		return s.coldLocation()
	}
	return s.coldLocation() + " at " + s.cfg.Cold.Endpoint
}

func (s *Store) openColdIndex() error {
	cfg := index.Config{Dir: s.Dir(coldIndexDir), Slots: s.cfg.IndexSlots, Entries: s.cfg.IndexItems}
	x, err := index.Open(cfg, s.fs, s.clk, s.log)
	if s.cold.index.Store(x); err != nil {
		return err
	}
	return s.loadSkipMarks(x)
}

func (s *Store) closeColdIndex() error {
	defer s.cold.skipMarks.Store(nil)
	if x := s.cold.index.Swap(nil); x != nil {
		return x.Close()
	}
	return nil
}

func (s *Store) dropColdIndex() error {
	return errors.Join(s.closeColdIndex(), s.fs.RemoveAll(s.Dir(coldIndexDir)))
}

func (s *Store) closeCold() error {
	if s.cold.reader == nil {
		return s.closeColdIndex()
	}
	s.cold.checking.Lock()
	defer s.cold.checking.Unlock()
	s.dropCheckLocked()
	return errors.Join(s.closeColdIndex(), s.cold.reader.Close())
}

// amendColdLocked changes the progress. A store that has never used cold storage gets no file.
func (s *Store) amendColdLocked(change func(*coldProgress)) error {
	p := s.cold.progress
	if change(&p); p != s.cold.progress && s.cold.catalog.load().Version > 0 {
		data, err := json.Marshal(p)
		if err == nil {
			err = s.ReserveFS().WriteFileAtomic(s.Dir(coldProgressFile), data)
		}
		if err != nil {
			return err
		}
	}
	s.cold.progress = p
	return nil
}

// updateCold calls f under cold.mu, unless the store has started over since resets was loaded.
func (s *Store) updateCold(resets int64, f func() error) error {
	s.cold.mu.Lock()
	defer s.cold.mu.Unlock()
	if s.repairs.resets.Load() != resets {
		return errStartedOver
	}
	return f()
}

var errStartedOver = errors.New("the store has started over")

// coldSnapshot returns the catalog with the value for updateCold.
func (s *Store) coldSnapshot() (c *cold.Catalog, resets int64) {
	s.cold.mu.Lock()
	defer s.cold.mu.Unlock()
	return s.cold.catalog.load(), s.repairs.resets.Load()
}

// wipeColdLocked drops the local progress of a log that starts over at base.
func (s *Store) wipeColdLocked(base int64) error {
	s.cold.progress = coldProgress{QueuesFrom: base, Location: s.coldPlace()}
	s.cold.queuesFrom.Store(base)
	s.forgetSkippedLocked()
	if s.cfg.Cold == nil {
		return nil
	}
	return errors.Join(s.dropColdIndex(), s.fs.RemoveAll(s.Dir(coldProgressFile)),
		s.fs.RemoveAll(s.Dir(coldDir, queueEndsFile)), s.fs.SyncDir(s.cfg.Root))
}

// ColdStatus describes a replica's view of cold storage.
type ColdStatus struct {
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
	// It is never nil, and is a pointer so that a ColdStatus stays comparable.
	Objects *cold.Survey
	// Reuploads counts the faulty objects that this process has replaced.
	Reuploads int64
}

// ColdStatus returns the state of cold storage without any I/O.
func (s *Store) ColdStatus() ColdStatus {
	c := s.cold.catalog.load()
	status := ColdStatus{
		Catalog: c, Location: s.coldLocation(), Failing: s.cold.failing.Load() || s.holdsUnverified(c),
		Restoring: s.queuesIncomplete() || len(s.unindexed(c)) > 0, Reuploads: s.cold.reuploads.Load(),
		Objects: &cold.Survey{},
	}
	if s.coldInUse(c) {
		status.BacklogBytes = max(s.segmentBase(s.Confirmed())-max(c.End, s.Log.Min()), 0)
	}
	if s.cold.reader != nil {
		status.Reads, *status.Objects = s.cold.reader.Stats(), s.cold.reader.Survey(c)
	}
	return status
}

// coldInUse reports whether local segments must wait for their upload.
func (s *Store) coldInUse(c *cold.Catalog) bool { return c.Active || s.live.Load().cold.Expected }
