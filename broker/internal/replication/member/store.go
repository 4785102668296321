package member

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"math"
	"sync"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
	history "github.com/castor-mq/castor/internal/identity"
)

// storeIdentity ties a store to its replica id and to its group. It is kept in the store, so it
// disappears with the log wherever brokerIdentity is.
type storeIdentity struct {
	// Store is drawn when the store first joins a group. It is never 0.
	Store uint64
	// Replica is the id under which Castor's controllers know the store, or 0.
	Replica int64 `json:",omitempty"`
	// Broker names the broker that has run on the store last, as cluster#name.
	Broker string `json:",omitempty"`
	// Founded is the level at which the group was founded, for controllers that have lost it.
	Founded format.Level `json:",omitempty"`
	// Known is zero until the store has held the log of a master. Its Group never changes after that.
	Known election.Membership `json:",omitzero"`
}

// storeFile holds a storeIdentity.
type storeFile struct {
	fs   vfs.FS
	path string

	saving sync.Mutex // Serializes writes of the file, and guards saved.
	saved  string

	mu       sync.Mutex
	identity storeIdentity
}

// load reads the file, or draws a new identity if it is missing or damaged. That is safe, because
// the store then joins as a new replica, and no election relies on what it has acknowledged before.
func (f *storeFile) load(log *zap.Logger) error {
	text, err := f.fs.ReadFile(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		f.renew()
		return nil
	}
	if err != nil {
		return err
	}
	var id storeIdentity
	if err = cmp.Or(codec.CheckJSON(text), json.Unmarshal(text, &id)); err == nil {
		_, err = election.Decode[election.Membership](election.Encode(id.Known))
	}
	outOfRange := id.Store == 0 || max(id.Store, id.Known.Group) > math.MaxInt64 || id.Replica < 0
	if err == nil && outOfRange {
		err = errors.New("cannot load the store's identity file: its store id, " +
			"broker group id or replica id is out of range")
	}
	if err != nil {
		log.Error("a file of the store is damaged, so the store joins its broker group as a new replica; "+
			"check the disk",
			zap.String("file", f.path), zap.Error(err))
		f.renew()
		return f.fs.Rename(f.path, f.path+".damaged")
	}
	f.saved = string(text)
	f.update(func(own *storeIdentity) { *own = id })
	return nil
}

// renew makes the store a new replica. It still belongs to its group.
func (f *storeFile) renew() {
	f.update(func(id *storeIdentity) {
		id.Store = history.Draw()
		id.Replica = 0
	})
}

func (f *storeFile) get() storeIdentity {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.identity
}

func (f *storeFile) update(change func(*storeIdentity)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(&f.identity)
}

// save writes the identity unless the file holds it already.
func (f *storeFile) save() error {
	f.saving.Lock()
	defer f.saving.Unlock()
	text, err := json.Marshal(f.get())
	text = codec.SealJSON(text)
	if err != nil || string(text) == f.saved {
		return err
	}
	f.saved = ""
	if err := f.fs.WriteFileAtomic(f.path, text); err != nil {
		return err
	}
	f.saved = string(text)
	return nil
}

// loadIdentity reads brokerIdentity, or the application for one, and the store's identity.
func (m *Member) loadIdentity() (own, applied *identity, err error) {
	own, applied, err = m.files.load(m.cfg.Cluster, m.cfg.Name)
	m.store.fs = m.files.fs
	m.store.path = m.cfg.Election.File
	if err := m.store.load(m.log); err != nil {
		return nil, nil, err
	}
	broker := m.cfg.Cluster + "#" + m.cfg.Name
	// The store's file has a checksum. If it names this broker, brokerIdentity is the one that is wrong.
	if id := m.store.get(); err != nil && id.Broker == broker && id.Replica != 0 {
		m.log.Warn("the file brokerIdentity is unusable, and is restored from the store's own copy of the broker id",
			zap.Error(err))
		own = &identity{cluster: m.cfg.Cluster, name: m.cfg.Name, id: id.Replica}
		applied = nil
		err = m.files.settle(*own)
	}
	if err != nil {
		return nil, nil, err
	}
	m.store.update(func(id *storeIdentity) { id.Broker = broker })
	own, err = m.reconcile(own)
	return own, applied, err
}

// reconcile compares the store's identity with the content of brokerIdentity, which is nil if there is
// none. It returns the identity to use.
func (m *Member) reconcile(own *identity) (*identity, error) {
	id := m.store.get()
	empty := m.replica.Vitals().MaxOffset == 0
	if empty && id.Known.Group != 0 { // The log was removed and the file was left.
		m.store.update(func(id *storeIdentity) { id.Known = election.Membership{} })
		m.store.renew()
	} else if own == nil && id.Replica != 0 { // The operator has asked for a new id.
		m.store.renew()
	} else if own != nil && id.Replica != 0 {
		own.id = id.Replica
	}
	if empty && own != nil { // Whatever was acknowledged under this id is gone.
		return own, m.cfg.Election.Disown()
	}
	return own, nil
}
