// Package settings keeps the keys of conf.GroupScope equal on all replicas of a broker group.
//
// From format level 4 on, the value of such a key is a row of the replicated state. A replica runs
// with its file, overlaid with the rows, overlaid with its own changes that are not logged yet. A key
// without a row keeps each replica's own value. A row is written in four cases:
//
//   - The first master of a new group logs its file.
//   - An operator sends UPDATE_BROKER_CONFIG to any replica.
//   - A replica finds that its file was edited since its last start.
//   - The master finds that all replicas agree on a key without a row, as after an upgrade.
//
// A replica that catches up would pass through old values, so it asks the master for the rows, and
// keeps to the answer until its own state has reached the offset of that answer.
//
//	settings.go    the values in force
//	values.go      the kinds of key, and the comparison of protections (pure)
//	memory.go      what a replica remembers between starts
//	update.go      an operator's request
//	exchange.go    what a replica asks of its master
//	master.go      writing rows
//	status.go      where a replica differs from its group
package settings

import (
	"context"
	"maps"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/store/state"
)

// Store is the part of store.Store that this package uses.
type Store interface {
	Dispatched() int64
	Level() format.Level
}

// Deps holds what a Service needs once the store is open.
type Deps struct {
	Config  func() *conf.Broker
	Store   Store
	Tables  *state.Tables
	Journal *journal.Journal
	HA      ha.Mode
	FS      vfs.FS
	Client  cluster.Transport
	// Read, Check, Write and Impose are Text, Check, Update and Impose of the broker's conf.Editor.
	Read   func() []byte
	Check  func(properties []byte) error
	Write  func(properties []byte) (conf.Outcome, error)
	Impose func(map[string]string) error
	// Replicas returns the addresses of all other replicas.
	Replicas func(context.Context) ([]string, error)
	// CaughtUp reports whether this replica has caught up with a master.
	CaughtUp func() bool
}

// Service keeps the settings of one replica. It is safe for concurrent use after Connect.
type Service struct {
	deps Deps
	log  *zap.Logger
	path string // Of the memory.
	wake lifecycle.Signal
	// given has the values of the start that were not mere defaults.
	given values
	// restored means that this is the first start after the restore of a backup of level 4. A single broker
	// without its memory counts too, because no other replica knows better.
	restored bool
	// forgot means that the start has found no memory.
	forgot bool
	// replicated means that the group can have other replicas.
	replicated bool

	version  atomic.Int64 // The SettingsVersion that was last read.
	informed atomic.Bool  // Since its start, this replica has learned the group's current rows.
	stale    atomic.Bool
	founding atomic.Bool // The term began with an empty state, and has not logged the first values.
	status   atomic.Pointer[Status]

	writing longlock.Mutex // Orders the rows that a master writes. It is taken before mu.

	mu         longlock.Mutex
	memory     memory
	saved      []byte // The memory as it is on disk.
	unsaved    bool
	urgent     values // Keys of the acknowledgement rule that are in force on this master, and not logged yet.
	imposed    values // It is nil while the values must be imposed again.
	toldOfFile bool   // The log has said where the file differs.
	failure    error  // Why the last proposal of edits has failed.
}

// Load reads what the replica remembers, and returns the configuration with which it starts. That has
// the last known values of the group, including those that only a start can put into force.
func Load(file *conf.Broker, fsys vfs.FS, log *zap.Logger) (*Service, *conf.Broker) {
	s := &Service{log: log, path: memoryPath(file), wake: lifecycle.NewSignal(), given: givenValues(file, fsys)}
	s.status.Store(&Status{})
	last, err := readMemory(fsys, s.path)
	if err != nil {
		log.Warn("edits of the configuration file since the last start are not proposed to the broker group",
			zap.Error(err))
	}
	s.restored, s.forgot, s.memory = last.restored, last.File == nil, last.next(valuesOf(file))
	start, _ := overlay(file, s.wantedLocked().without(isProtection))
	return s, start
}

// givenValues returns the values that the file names, and those that differ from their defaults, as
// the environment can make them.
func givenValues(c *conf.Broker, fsys vfs.FS) values {
	all := valuesOf(c)
	text, _ := fsys.ReadFile(c.BrokerConfigPath) // A broker needs no file.
	return all.unlike(valuesOf(conf.Default[conf.Broker]())).with(all.only(parse(text).has))
}

// Connect puts the rows of the store into force.
func (s *Service) Connect(d Deps) error {
	s.deps, s.replicated = d, d.HA.Replicated()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.restored = (s.restored || s.forgot && !s.replicated) && s.position() > 0 && s.shared(); s.restored {
		s.memory.Edits = restoredEdits(s.memory.File, d.Tables.Settings(), !s.replicated)
	}
	return s.refreshLocked()
}

// shared reports whether the group keeps its settings in its log.
func (s *Service) shared() bool { return s.deps.Store.Level() >= format.Level4 }

// Stale reports whether the group may have rows of which this replica knows nothing, because it has
// not heard of a master since its start.
func (s *Service) Stale() bool { return s.stale.Load() }

// Wake makes Run look at the state and the role. It does not block.
func (s *Service) Wake() { s.wake.Send() }

// Applied is called after each state record. It does not block.
func (s *Service) Applied() {
	if s.deps.Tables.SettingsVersion() != s.version.Load() {
		s.Wake()
	}
}

// Values returns the values that are in force on this replica.
func (s *Service) Values() map[string]string { return valuesOf(s.deps.Config()) }

// wantedLocked returns the values that override the file.
func (s *Service) wantedLocked() values { return s.memory.Rows.with(s.editsLocked()).with(s.urgent) }

// editsLocked returns the edits of the file that count. One that drops a check does not, because an old
// copy of one replica's file would open the group. The master logs it once all replicas have it.
func (s *Service) editsLocked() values {
	if s.replicated && s.memory.Rows.with(s.memory.Edits).dropsCheck(s.memory.Rows) {
		return s.memory.Edits.without(isProtection)
	}
	return s.memory.Edits
}

// position returns the log offset up to which the state is complete.
func (s *Service) position() int64 { return max(s.deps.Tables.Applied(), s.deps.Store.Dispatched()) }

// behindLocked reports whether the known rows are newer than the state.
func (s *Service) behindLocked() bool { return s.position() < s.memory.Offset }

func (s *Service) refresh() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.refreshLocked()
}

// refreshLocked reads the rows of the state, and puts what is wanted into force.
func (s *Service) refreshLocked() error {
	if !s.shared() {
		return nil
	}
	if !s.behindLocked() {
		s.version.Store(s.deps.Tables.SettingsVersion())
		rows := s.deps.Tables.Settings()
		s.memory.learn(rows, s.position())
	}
	wanted, stale := s.wantedLocked().without(isProtection), !s.informed.Load()
	if s.stale.Swap(stale) != stale {
		s.imposed = nil
	}
	_, accepted := overlay(s.deps.Config(), wanted)
	var err error
	if s.imposed == nil || !maps.Equal(accepted, s.imposed) {
		if s.imposed, err = nil, s.deps.Impose(accepted); err == nil {
			s.imposed = accepted
		}
	}
	s.reportLocked(wanted.unlike(accepted))
	saveErr := s.saveLocked()
	if saveErr != nil && !s.unsaved {
		s.log.Warn("the broker group's settings cannot be noted for the next start", zap.Error(saveErr))
	}
	s.unsaved = saveErr != nil
	return err
}
