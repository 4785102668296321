package store

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/internal/checkpoint"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/projections"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// Inspection is what Inspect found in a store that no broker has open.
type Inspection struct {
	Segments   int
	LogMin     int64
	LogEnd     int64
	Records    int64
	Queues     int
	Topics     int
	Groups     int
	Clean      bool  // the broker was stopped in order
	RecoverFor int64 // bytes that the next start has to read
	Problems   []string
}

// maxProblems bounds a report; a damaged store has one cause more often than a thousand.
const maxProblems = 50

func (i *Inspection) problem(format string, args ...any) {
	if len(i.Problems) < maxProblems {
		i.Problems = append(i.Problems, fmt.Sprintf(format, args...))
	}
}

// ReadLog passes the log of a store that no broker has open to read, unless the store has no log.
func ReadLog(cfg Config, fsys vfs.FS, read func(*commitlog.Log) error) error {
	if list, err := closedLogConfig(cfg, fsys).Folders.Load(); err != nil || len(list.Segments) == 0 {
		return err
	}
	dir := cfg.closedDir(fsys)
	if err := loadLevel(dir); err != nil {
		return err
	}
	unlock, err := fsys.Lock(dir.Path(layout.LockFile))
	if err != nil {
		return fmt.Errorf("lock the store: %w", err)
	}
	defer unlock.Close() //nolint:errcheck // Nothing was changed under it.
	cfg.SegmentSize = cfg.segmentSizeOn(fsys)
	log, err := commitlog.Open(closedLogConfig(cfg, fsys), fsys, clock.Real{}, zap.NewNop())
	if err != nil {
		return err
	}
	return errors.Join(read(log), log.Abandon())
}

// Inspect reads a whole store and compares its parts: every record against its checksums and offset, every record's unit in its
// queue, the checkpoint and the state against the log. It changes no data. progress may be nil.
func Inspect(cfg Config, fsys vfs.FS, progress func(offset, end int64)) (*Inspection, error) {
	dir := cfg.closedDir(fsys)
	if err := loadLevel(dir); err != nil {
		return nil, err
	}
	cfg, err := existingLayout(cfg, fsys)
	if err != nil {
		return nil, err
	}
	unlock, err := fsys.Lock(dir.Path(layout.LockFile))
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("the store is in use; ask the running broker instead (castor doctor -b host:port): %w", err)
	} else if err != nil {
		return nil, err
	}
	defer unlock.Close() //nolint:errcheck // nothing was changed under it
	log, err := commitlog.Open(closedLogConfig(cfg, fsys), fsys, clock.Real{}, zap.NewNop())
	if err != nil {
		return nil, err
	}
	queues, err := queue.Open(queue.Config{Dir: dir.Path(layout.QueuesDir), FileSize: cfg.QueueFile},
		fsys, zap.NewNop())
	if err != nil {
		return nil, err
	}
	in := &Inspection{Segments: len(log.Segments()), LogMin: log.Min(), Queues: len(queues.All())}
	cp, cperr := checkpoint.Read(dir)
	in.readLog(log, queues, cp, progress)
	switch {
	case errors.Is(cperr, checkpoint.ErrNone):
		in.problem("there is no %s: the store was written by a Java broker, or is new; "+
			"the next start reads the whole log", layout.CheckpointFile)
		in.RecoverFor = in.LogEnd - in.LogMin
	case cperr != nil:
		return nil, cperr
	default:
		in.Clean = cp.Clean
		in.RecoverFor = max(0, in.LogEnd-cp.Soft)
		if cp.Durable > in.LogEnd {
			in.problem("the log ends at %d but had been synced up to %d: the disk has lost data; "+
				"fetch the log from a replica or a backup", in.LogEnd, cp.Durable)
		}
	}
	if err := CheckTakeOver(cfg, fsys); err != nil {
		in.problem("%v", err)
	}
	if cperr == nil && !cp.Importing && !dir.HasJavaAbort() { // A take-over builds the projections.
		in.readProjections(dir, cfg.Projections)
	}
	return in, in.readState(cfg.stateFile(), fsys)
}

// readLog walks the log and looks for every record's unit.
func (i *Inspection) readLog(
	log *commitlog.Log, queues *queue.Set, cp checkpoint.Record, progress func(offset, end int64),
) {
	limit := log.End()
	var at int64
	wrong := map[string][]string{} // by topic: what is wrong unless the topic was deleted later
	end, err := log.Scan(log.Min(), limit, func(offset int64, v *message.View) error {
		at = offset
		if err := v.Verify(offset); err != nil {
			return err
		}
		i.Records++
		if progress != nil && i.Records%500_000 == 0 {
			progress(offset, limit)
		}
		if string(v.Topic()) == state.Topic {
			return state.EachDeletion(v.Body(), func(topic string) { delete(wrong, topic) })
		}
		if offset < cp.Hard {
			if text := checkUnit(queues, offset, v); text != "" && len(wrong[string(v.Topic())]) < maxProblems {
				wrong[string(v.Topic())] = append(wrong[string(v.Topic())], text)
			}
		}
		return nil
	})
	i.LogEnd = end
	for _, topic := range slices.Sorted(maps.Keys(wrong)) {
		for _, text := range wrong[topic] {
			i.problem("%s", text)
		}
	}
	if err != nil && !log.ZeroFrom(end) {
		i.problem("the log is not readable from %d on (last record at %d): %v; a torn record at the very end is cut by the next start, anything else must be restored", end, at, err)
	}
}

// checkUnit tells what is wrong with the unit of a record, nothing if it is right or the record need not have one.
func checkUnit(queues *queue.Set, offset int64, v *message.View) string {
	if !units.IsQueued(v) {
		return ""
	}
	q := queues.Get(string(v.Topic()), v.QueueID())
	if q == nil || v.QueueOffset() < q.Min() {
		return "" // deleted or expired
	}
	u, err := q.At(v.QueueOffset())
	if err == nil && u.Phy == offset {
		return ""
	}
	return fmt.Sprintf("queue %s-%d: offset %d should be the record at %d, but is %+v (%v); "+
		"the broker rebuilds it from the log", v.Topic(), v.QueueID(), v.QueueOffset(), offset, u, err)
}

// outcome says what becomes of a derived file that is lost.
func (i *Inspection) outcome() string {
	if i.LogMin == 0 {
		return "the next start rebuilds it from the log"
	}
	return "the log no longer reaches back far enough to rebuild it, so a replica copies its master's " +
		"store at the next start; otherwise " + layout.Remedy
}

// readProjections also reports a store that an earlier start has distrusted.
func (i *Inspection) readProjections(dir *layout.Dir, list []projection.Projection) {
	dir.Logger = zap.NewNop()
	if err := dir.LoadDistrust(); err != nil {
		i.problem("a replica copies its master's store at the next start, because of %v", err)
	}
	faults, err := projections.Inspect(dir, list, i.LogMin)
	if err != nil {
		i.problem("%v", err)
	}
	for _, fault := range faults {
		i.problem("%v; %s", fault, i.outcome())
	}
}

func (i *Inspection) readState(path string, fsys vfs.FS) error {
	outcome := i.outcome()
	if _, err := fsys.Stat(path); err != nil {
		i.problem("there is no state.db: %s", outcome)
		return nil
	}
	db, tables, applied, err := state.Open(path, state.Options{})
	if _, damaged := errors.AsType[*state.DamagedError](err); damaged {
		err = fmt.Errorf("%w; %s", err, outcome)
	}
	if err != nil {
		i.problem("%v", err)
		return nil
	}
	if applied < i.LogMin {
		i.problem("state.db is %v; %s", layout.Outdated(applied, i.LogMin), outcome)
	}
	i.Topics, i.Groups = len(tables.Topics()), len(tables.Groups())
	if applied > i.LogEnd {
		i.problem("state.db reflects the commit log up to %d, but the log ends at %d", applied, i.LogEnd)
	}
	return db.Close()
}
