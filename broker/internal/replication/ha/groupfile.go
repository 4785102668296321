package ha

import (
	"cmp"
	"path/filepath"
	"slices"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/internal/identity/record"
)

// groupFile holds the groupRecord of a store outside controller mode.
const groupFile = "castor.group"

// groupRecord says which history a store belongs to. A master draws the id, and a slave takes it from the
// master that it follows.
type groupRecord struct {
	Group uint64 `json:"group"`
	// Slaves has the broker ids that have ever followed this store.
	Slaves []int64 `json:"slaves,omitempty"`
	// Master is the address of the master that this store has followed last, or its own if it is one.
	Master string `json:"master,omitempty"`
}

// fixedGroup is the content of groupFile. It has one writer at a time.
type fixedGroup struct {
	saved   atomic.Pointer[groupRecord]
	failing bool
}

func (l *roles) storePath(name string) string {
	return filepath.Join(l.cfg.Conf().StorePathRootDir, name)
}

func (l *roles) groupRecord() groupRecord { return *cmp.Or(l.fixedGroup.saved.Load(), &groupRecord{}) }

// GroupID implements Mode.
func (l *roles) GroupID() uint64 { return l.groupRecord().Group }

// loadGroup reads the file, and compares it with the marks. A store without a log has no history,
// and one that has left controller mode keeps the id that it had there.
func (l *roles) loadGroup() {
	if l.cfg.Store.Log.End() == 0 {
		return
	}
	r, err := record.Load[groupRecord](l.cfg.FS, l.storePath(groupFile))
	if err != nil {
		l.cfg.Log.Error("the id of this store's broker group is unreadable, and is replaced; check the disk",
			zap.Error(err))
	}
	if r.Group == identity.Unknown {
		former, _ := record.Load[struct{ Known election.Membership }](l.cfg.FS, l.storePath(election.IdentityFile))
		r.Group = former.Known.Group
	}
	l.fixedGroup.saved.Store(&r)
	l.cfg.Marks.Compare(r.Group)
}

// saveGroup puts an id, a master and further slaves into force once they are durable. Callers repeat it.
func (l *roles) saveGroup(id uint64, master string, slaves ...int64) {
	old := l.groupRecord()
	slaves = slices.Compact(slices.Sorted(slices.Values(slices.Concat(old.Slaves, slaves))))
	if id == old.Group && master == old.Master && len(slaves) == len(old.Slaves) {
		return
	}
	next := &groupRecord{id, slaves, master}
	err := record.Save(l.cfg.FS, l.storePath(groupFile), next)
	if err == nil {
		l.fixedGroup.saved.Store(next)
	} else if !l.fixedGroup.failing {
		l.cfg.Log.Warn("cannot save the id of this store's broker group; retrying", zap.Error(err))
	}
	l.fixedGroup.failing = err != nil
}

// saveOwnGroup is saveGroup for a master, which draws an id if it has none. A broker that has never
// had a slave gets no marks, so it may be renamed, or run on several stores in turn.
func (l *roles) saveOwnGroup(slaves ...int64) {
	id := l.GroupID()
	if id == identity.Unknown {
		id = identity.Draw()
	}
	if len(slaves) > 0 || l.cfg.Marks.AreInStore() {
		l.cfg.Marks.Hold(id)
		_ = l.cfg.Marks.Flush() // The marks must know a new id before the store has it. Their Run reports a failure.
	}
	l.saveGroup(id, l.cfg.Addr, slaves...)
}
