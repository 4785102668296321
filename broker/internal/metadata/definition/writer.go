package definition

import (
	"errors"
	"slices"
	"sync/atomic"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

// recordBytes is the size beyond which a batch begins another record.
const recordBytes = 128 << 10

// Writer writes the entries of a broker group.
type Writer struct {
	Table  *Table
	Self   string // The name of this broker group.
	Clock  clock.Clock
	Forked func() bool

	// failures counts the commits that have failed, and that may still be applied. settled counts
	// those whose outcome has since become known. Invariant: settled <= failures.
	failures, settled atomic.Int64
	// offered is the id that the batches of a term store while the table has none, or nil.
	offered atomic.Pointer[offeredID]
}

// Keeps reports whether changes of definitions are now recorded as entries.
func (w *Writer) Keeps() bool { return !w.Forked() }

// Family returns a copy of the entries of a name.
func (w *Writer) Family(kind Kind, name string) *Family { return w.Table.Family(ID{kind, name}) }

// Members returns the sorted names of the other broker groups of the cluster.
func (w *Writer) Members() []string { return w.Table.MembersBeside(w.Self) }

// News holds entries that another group has of one name.
type News struct {
	ID
	Entries []Entry
	// Password belongs to the head of a user. Entries omit the password, so that only the user's
	// record stores it. It includes an old password that is still valid.
	Password string
}

// ErrPostponed is wrapped by the errors about valid news that cannot be stored yet.
var ErrPostponed = errors.New("a definition from another broker group has to wait")

// ConcernsOneName reports whether the news of other names can be adopted despite an error.
func ConcernsOneName(err error) bool {
	return errors.Is(err, ErrMalformed) || errors.Is(err, ErrPostponed)
}

// Batch collects changes of the state together with their entries.
//
// From Begin to Commit the caller keeps others from changing the names that the batch concerns.
type Batch struct {
	Stamp // Of the entries that are written in this batch.

	writer   *Writer
	term     *journal.Term
	keeps    bool
	hasID    bool // Identify has added an id.
	families map[ID]*Family
	units    [][]state.Change // Each holds the changes of one call of Put, and then its entries.
	entries  int
}

// Begin returns an empty batch, once the applied state reflects all batches whose Commit has
// returned.
func (w *Writer) Begin(t *journal.Term) (*Batch, error) {
	if n := w.failures.Load(); n > w.settled.Load() && t != nil {
		if err := t.Confirm(); err != nil {
			return nil, err
		}
		w.settled.Store(n)
	}
	stamp := Stamp{w.Clock.NowMs(), w.Self}
	return &Batch{Stamp: stamp, writer: w, term: t, keeps: w.Keeps(), families: map[ID]*Family{}}, nil
}

// Family returns the entries of a name, with the changes of this batch.
func (b *Batch) Family(kind Kind, name string) *Family {
	id := ID{kind, name}
	if b.families[id] == nil {
		b.families[id] = b.writer.Family(kind, name)
	}
	return b.families[id]
}

// Put adds changes of the state, and the changed entries of a family, which may be nil. They share a
// record unless they are large. If they are split, the entries come last, so that no entry is
// stored without its effect.
func (b *Batch) Put(f *Family, changes ...state.Change) {
	if f != nil && b.keeps {
		for _, e := range f.takeChanges() {
			changes = append(changes, state.DefinitionOp(string(Append(nil, f.ID, e))))
			b.entries++
		}
	}
	if len(changes) > 0 {
		b.units = append(b.units, changes)
	}
}

// IsEmpty reports whether Commit would store nothing.
func (b *Batch) IsEmpty() bool { return len(b.units) == 0 }

// Commit blocks until the batch is applied. After an error some of it may still take effect.
//
// The first entries of a group without members begin a history, so an id is stored with them.
func (b *Batch) Commit() error {
	if b.entries == 0 {
		return b.noteFailure(b.term.Commit(slices.Concat(b.units...)...))
	}
	if len(b.writer.Members()) == 0 {
		b.Identify()
	}
	return b.noteFailure(b.commitRecords())
}

// noteFailure returns the outcome of a commit, and makes the next batch wait if the commit has
// failed but may still be applied.
func (b *Batch) noteFailure(err error) error {
	if err != nil && !errors.Is(err, brokerapi.ErrNotMaster) {
		b.writer.failures.Add(1)
	}
	return err
}

func (b *Batch) commitRecords() error {
	records := pack(b.units)
	last := len(records) - 1
	for _, record := range records[:last] {
		if err := b.term.ProposeBody(record, nil); err != nil {
			return err
		}
	}
	return b.term.Await(func(w store.Waiter) error { return b.term.ProposeBody(records[last], w) })
}

// pack encodes units as state records. Each begins with an empty DefinitionOp, by which projections know
// that it can hold entries. A unit of up to recordBytes is never split.
func pack(units [][]state.Change) (records [][]byte) {
	var record []byte
	for _, unit := range units {
		for i, change := range unit {
			fullBetweenUnits := i == 0 && len(record) > recordBytes
			if record == nil || fullBetweenUnits || len(record) > 2*recordBytes {
				if record != nil {
					records = append(records, record)
				}
				record = state.Append(nil, state.DefinitionOp(""))
			}
			record = state.Append(record, change)
		}
	}
	return append(records, record)
}
