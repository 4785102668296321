// Package settings keeps the keys of conf.GroupScope equal on all replicas of a broker group.
//
// From format level 4 on, the value of such a key is a row of the replicated state. A replica runs
// with its file, overlaid with the rows, overlaid with its own changes that are not logged yet. A key
// without a row keeps each replica's own value. A row is written in four cases:
//
//   - The first master of a new group logs its file.
//   - An operator sends UPDATE_BROKER_CONFIG to any replica.
//   - A replica finds a harmless edit in its file at a start, or most replicas have found the same other edit.
//   - The master finds that all replicas agree on a key without a row, as after an upgrade.
//
// A value that a broker has written into a file is no edit. Its mark in the file says so, whatever the store knows.
//
// A replica that catches up would pass through old values, so it asks the master for the rows, and
// keeps to the answer until its own state has reached the offset of that answer.
//
//	settings.go    the values in force
//	values.go      the kinds of key, and the comparison of protections (pure)
//	edits.go       which edits are harmless, when an edit ends, and the count of the others (pure)
//	file.go        reading and writing the file with its marks
//	memory.go      what a replica remembers between starts
//	update.go      an operator's request
//	exchange.go    what a replica asks of its master
//	master.go      writing rows
//	status.go      where a replica differs from its group
package settings

import (
	"cmp"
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
	// Exempt puts values of authLogOnly and the whitelists into force.
	Exempt func(map[string]string) error
	// Record adds to the history that the files of the given replicas have changed values.
	Record func(replicas []string, before, after map[string]string)
	// Addr returns the address of this replica.
	Addr func() string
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
	file file // At the start.
	// given has the values of the start that were not mere defaults.
	given values
	// restored means that this is the first start after the restore of a backup of level 4. A single broker
	// without its memory counts too, because no other replica knows better.
	restored bool
	// forgot means that the start has found no memory.
	forgot bool
	// replicated means that the group can have other replicas. It is assumed until Connect.
	replicated bool

	version  atomic.Int64 // The SettingsVersion that was last read.
	informed atomic.Bool  // Since its start, this replica has learned the group's current rows.
	stale    atomic.Bool
	founding atomic.Bool // The term began with an empty state, and has not logged the first values.
	called   atomic.Bool // Since the last count, a replica has told this master of an edit that waits.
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
func Load(c *conf.Broker, fsys vfs.FS, log *zap.Logger) (*Service, *conf.Broker) {
	text, _ := fsys.ReadFile(c.BrokerConfigPath) // A broker needs no file.
	f := fileOf(valuesOf(c), text)
	s := &Service{log: log, path: memoryPath(c), wake: lifecycle.NewSignal(), file: f, replicated: true}
	s.given = f.values.unlike(valuesOf(conf.Default[conf.Broker]())).with(f.values.only(f.lines.has))
	s.status.Store(&Status{})
	last, err := readMemory(fsys, s.path)
	if err != nil {
		log.Warn("castor.settings cannot be read, so edits of the configuration file since the last start are "+
			"not proposed to the broker group; repeat them with updateBrokerConfig", zap.Error(err))
	}
	s.restored = last.restored
	s.forgot = last.File == nil
	s.memory = last.next(f)
	start, _ := overlay(c, s.wantedLocked().without(isProtection).with(s.exemptionsLocked()))
	return s, start
}

// Connect puts the rows of the store into force.
func (s *Service) Connect(d Deps) error {
	s.deps = d
	s.replicated = d.HA.Replicated()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.restored = (s.restored || s.forgot && !s.replicated) && s.position() > 0 && s.shared()
	var kept values
	rows := values(d.Tables.Settings())
	if s.restored {
		kept = restoredEdits(s.file.values, rows, !s.replicated)
	} else if !s.replicated { // No other replica has the commands that a store from a snapshot lacks.
		kept = restoredEdits(s.file.newerThan(s.position()), rows, true)
	}
	for key, value := range kept {
		s.memory.Pending[key] = edit{Value: value, Before: rows[key]}
	}
	err := s.refreshLocked()
	s.mendMarksLocked()
	return err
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

// Report returns the values in force, and the edits that wait for other replicas. The keys of those have a prefix,
// for which release 0.4.0 does not look.
func (s *Service) Report() map[string]string {
	report := s.Values()
	for key, value := range s.votes() {
		report[s.votePrefix()+key] = value
	}
	return report
}

// votePrefix has the name of the group, because a replica of another one may have taken an address.
func (s *Service) votePrefix() string { return "edit of " + s.deps.Config().BrokerName + ": " }

// votes returns the edits that wait, once they have been compared with the group's current rows.
func (s *Service) votes() values {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Stale() {
		return nil
	}
	return s.waitingLocked()
}

// waitingLocked returns the edits that need most replicas. A single broker has none.
func (s *Service) waitingLocked() values {
	if !s.replicated {
		return nil
	}
	pending := s.memory.Pending.values()
	return pending.without(pending.harmless(s.memory.Rows).has)
}

// wantedLocked returns the values that override the file. An edit that waits is not among them, unless only a start
// can apply it. Such a key deletes nothing, and its replica would otherwise need a second restart.
func (s *Service) wantedLocked() values {
	wanted := s.memory.Rows.with(s.urgent)
	waiting := s.waitingLocked()
	for key, e := range s.memory.Pending {
		switch {
		case s.urgent.has(key):
		case !waiting.has(key) || needsRestart(key) && !isProtection(key):
			wanted[key] = e.Value
		case !wanted.has(key) && !isProtection(key):
			wanted[key] = e.Before
		}
	}
	return wanted
}

// exemptionsLocked returns the exemptions of the file, but the group's in place of a weaker edit that waits. The
// replica thus goes on serving, and a restart of one replica after the other reaches the next one.
func (s *Service) exemptionsLocked() values {
	exemptions := s.file.values.only(isExemption)
	rows := s.memory.Rows
	for key, value := range s.waitingLocked().only(isExemption).only(rows.has) {
		if len(rows.with(values{key: value}).lacks(rows)) > 0 {
			exemptions[key] = rows[key]
		}
	}
	return exemptions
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
	stale := !s.informed.Load()
	if !stale {
		s.memory.Pending.settle(s.memory.Rows)
	}
	wanted := s.wantedLocked().without(isProtection)
	if s.stale.Swap(stale) != stale {
		s.imposed = nil
	}
	_, accepted := overlay(s.deps.Config(), wanted)
	var err error
	if s.imposed == nil || !maps.Equal(accepted, s.imposed) {
		s.imposed, err = nil, s.deps.Impose(accepted)
		if err == nil {
			s.imposed = accepted
		}
	}
	if changed := s.exemptionsLocked().unlike(s.Values()); len(changed) > 0 {
		err = cmp.Or(err, s.deps.Exempt(changed))
	}
	s.reportLocked(wanted.unlike(accepted))
	saveErr := s.saveLocked()
	if saveErr != nil && !s.unsaved {
		s.log.Warn("the broker group's settings cannot be noted for the next start", zap.Error(saveErr))
	}
	s.unsaved = saveErr != nil
	return err
}
