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
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/store/projection/pins"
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
	Pins    *pins.Board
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
	// Record runs commit, and adds to the history that the files of the given replicas have changed values by it.
	Record func(replicas []string, before, after map[string]string, commit func() error) error
	// Addr returns the address of this replica.
	Addr func() string
	// Replicas returns the addresses of all other replicas.
	Replicas func(context.Context) ([]string, error)
	// CaughtUp reports whether this replica has caught up with a master.
	CaughtUp func() bool
}

// Service keeps the settings of one replica. It is safe for concurrent use after Connect.
type Service struct {
	deps           Deps
	log            *zap.Logger
	localStatePath string
	wake           lifecycle.Signal
	file           file // The configuration file as it was at the start.
	// restored is set at the first start after a backup with rows was restored. It is also set for
	// a single broker whose castor.settings is missing, because no other replica can correct that
	// broker's rows.
	restored bool
	// stateFileMissing is set if castor.settings was absent or unusable at the start.
	stateFileMissing bool
	// isNew is set if the store was empty at the start, or had only data of format level 8 without castor.settings.
	isNew bool
	// replicated is set if the group can have other replicas. It is assumed until Connect.
	replicated bool

	readVersion atomic.Int64 // The Tables.SettingsVersion at which the rows were last read.
	// knowsRows is set once this process has learned the group's current rows, from the master or
	// by becoming the master.
	knowsRows atomic.Bool
	// stale is the result of Stale. It follows knowsRows at the next refresh.
	stale atomic.Bool
	// countRequested is set when a replica tells this master of an edit that waits for a majority.
	countRequested atomic.Bool
	status         atomic.Pointer[Status]

	writing longlock.Mutex // Orders the rows that a master writes. It is taken before mu.

	mu         longlock.Mutex
	local      localState
	saved      []byte // The content of castor.settings on disk.
	saveFailed bool   // The last attempt to write castor.settings has failed.
	// unloggedAckRule has the commands that are in force on this master, and are not logged yet.
	// Invariant: isAckRule holds for all its keys.
	unloggedAckRule values
	// imposed has the values that Deps.Impose has last taken. If it is nil, the next refresh calls
	// Impose even if no value has changed.
	imposed      values
	warnedOfFile bool  // Overridden lines of the file get no further warning.
	proposalErr  error // Why the last proposal to the master has failed.
}

// Load reads castor.settings, finds the edits of the configuration file, and returns the
// configuration with which the broker starts. That has the last known rows, including those that
// only a start can put into force.
func Load(c *conf.Broker, fsys vfs.FS, log *zap.Logger) (*Service, *conf.Broker) {
	text, _ := textfile.ReadWith(fsys.ReadFile, c.BrokerConfigPath) // A broker needs no file.
	f := fileOf(valuesOf(c), text)
	s := &Service{log: log, localStatePath: localStatePath(c), wake: lifecycle.NewSignal(), file: f, replicated: true}
	s.status.Store(&Status{})
	last, err := readLocalState(fsys, s.localStatePath)
	if err != nil {
		log.Warn("castor.settings cannot be read, so edits of the configuration file since the last start are "+
			"not proposed to the broker group; repeat them with updateBrokerConfig", zap.Error(err))
	}
	s.restored = last.restored
	s.stateFileMissing = last.File == nil
	s.local = last.next(f)
	start, _ := overlay(c, s.wantedLocked().without(isProtection).with(s.exemptionsLocked()))
	return s, start
}

// FollowsRestore reports whether this is the first start after the restore of a backup. It must precede Connect.
func (s *Service) FollowsRestore() bool { return s.restored }

// Connect puts the rows of the opened store into force. If the store is older than the
// configuration file, some values of the file become edits; see restoredEdits.
func (s *Service) Connect(d Deps) error {
	s.deps = d
	s.replicated = d.HA.Replicated()
	s.mu.Lock()
	defer s.mu.Unlock()
	hasNoFormerDefaults := s.position() == 0 || d.Store.Level() >= format.Level8
	s.isNew = s.stateFileMissing && hasNoFormerDefaults
	singleWithoutStateFile := s.stateFileMissing && !s.replicated
	mayBeRestored := s.restored || singleWithoutStateFile
	s.restored = mayBeRestored && s.position() > 0
	var kept values
	rows := values(d.Tables.Settings())
	if s.restored {
		kept = restoredEdits(s.file.values, rows, !s.replicated)
	} else if !s.replicated {
		// The store may come from a disk snapshot that lacks later commands. A single broker has no
		// replica that could supply them, but its file has their marks.
		kept = restoredEdits(s.file.newerThan(s.position()), rows, true)
	}
	for key, value := range kept {
		s.local.Pending[key] = edit{Value: value, Before: rows[key]}
	}
	err := s.refreshLocked()
	s.mendMarksLocked()
	return err
}

// followsJava reports whether the master is a Java broker. That keeps no rows, so this replica's own
// file decides.
func (s *Service) followsJava() bool {
	return s.deps.Pins.FollowsJava.Load() && !s.deps.HA.Role().IsMaster
}

// Stale reports whether the group may have rows of which this replica knows nothing, because it has
// not heard from a master since its start. The broker then lets nothing expire by its own
// fileReservedTime, which the group may have raised.
func (s *Service) Stale() bool { return s.stale.Load() }

// Wake makes Run look at the state and the role. It does not block.
func (s *Service) Wake() { s.wake.Send() }

// Applied is called after each state record. It does not block.
func (s *Service) Applied() {
	if s.deps.Tables.SettingsVersion() != s.readVersion.Load() {
		s.Wake()
	}
}

// Values returns the values that are in force on this replica.
func (s *Service) Values() map[string]string { return valuesOf(s.deps.Config()) }

// Report answers GET_REPLICA_SETTINGS with the values in force, the edits that wait for a majority, and
// the changed defaults. The keys of the last two have prefixes.
func (s *Service) Report() map[string]string {
	report := s.Values()
	for key, value := range s.votes() {
		report[s.votePrefix()+key] = value
	}
	for key, value := range s.unset() {
		report[s.unsetPrefix()+key] = value
	}
	return report
}

// votePrefix begins the keys of edits in a Report. It names the broker group, because a broker of
// another group may have taken over a replica's address, and must not be counted.
func (s *Service) votePrefix() string { return "edit of " + s.deps.Config().BrokerName + ": " }

// votes returns the edits that wait for a majority. It returns none while the replica is stale,
// because a row that it does not know yet may have ended them.
func (s *Service) votes() values {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Stale() {
		return nil
	}
	return s.waitingLocked()
}

// waitingLocked returns the edits that are not harmless, and so wait until most replicas have them.
// A single broker has none.
func (s *Service) waitingLocked() values {
	if !s.replicated {
		return nil
	}
	pending := s.local.Pending.values()
	return pending.without(pending.harmless(s.local.Rows).has)
}

// wantedLocked returns the values that override those of the file. From the lowest rank to the
// highest, they are the rows, this replica's edits that need not wait, and unloggedAckRule.
//
// An edit that waits is among them only if its key needs a restart. Such a key deletes nothing, and
// the replica would otherwise need a second restart when the edit has its majority.
func (s *Service) wantedLocked() values {
	if invariant.Enabled {
		others := s.unloggedAckRule.without(isAckRule)
		invariant.Check(len(others) == 0, "%v is in force without being logged", others)
	}
	wanted := s.local.Rows.with(s.unloggedAckRule)
	waiting := s.waitingLocked()
	for key, e := range s.local.Pending {
		appliesAtStart := needsRestart(key) && !isProtection(key)
		switch {
		case s.unloggedAckRule.has(key): // The command outranks the edit.
		case !waiting.has(key) || appliesAtStart:
			wanted[key] = e.Value
		case !wanted.has(key) && !isProtection(key):
			// The edit waits, and no row overrides the edited line, so the former value overrides
			// it.
			wanted[key] = e.Before
		}
	}
	return wanted
}

// exemptionsLocked returns the exemptions from access control that are to be in force. They are
// those of the file, except that the row stays in force while an edit that weakens it waits. A
// replica with weaker access control than the rows refuses clients. A rolling restart would then
// stop at the first replica, and the edit would never get its majority.
func (s *Service) exemptionsLocked() values {
	exemptions := s.file.values.only(isExemption)
	rows := s.local.Rows
	for key, value := range s.waitingLocked().only(isExemption).only(rows.has) {
		afterEdit := rows.with(values{key: value})
		if len(afterEdit.weakerThan(rows)) > 0 {
			exemptions[key] = rows[key]
		}
	}
	return exemptions
}

// position returns the log offset up to which the state is complete.
func (s *Service) position() int64 { return max(s.deps.Tables.Applied(), s.deps.Store.Dispatched()) }

// behindLocked reports whether the known rows are newer than the replicated state, as they are
// while the replica catches up. The rows of the state are then ignored.
func (s *Service) behindLocked() bool { return s.position() < s.local.Offset }

func (s *Service) refresh() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.refreshLocked()
}

// refreshLocked reads the rows of the state, puts the wanted values into force, and saves
// castor.settings.
func (s *Service) refreshLocked() error {
	if !s.behindLocked() {
		s.readVersion.Store(s.deps.Tables.SettingsVersion())
		rows := s.deps.Tables.Settings()
		s.local.setRows(rows, s.position())
	}
	stale := !s.knowsRows.Load()
	if s.followsJava() {
		stale = false
		clear(s.local.Pending)
	} else if !stale {
		s.local.Pending.dropEnded(s.local.Rows)
		s.endUnsetLocked()
	}
	wanted := s.wantedLocked().without(isProtection)
	if s.stale.Swap(stale) != stale {
		s.imposed = nil // The store's retention depends on Stale, and changes only through Impose.
	}
	_, accepted := overlay(s.deps.Config(), wanted)
	var err error
	if s.imposed == nil || !maps.Equal(accepted, s.imposed) {
		s.imposed = nil
		err = s.deps.Impose(accepted)
		if err == nil {
			s.imposed = accepted
		}
	}
	if changed := s.exemptionsLocked().differingFrom(s.Values()); len(changed) > 0 {
		err = cmp.Or(err, s.deps.Exempt(changed))
	}
	s.reportLocked(wanted.differingFrom(accepted))
	saveErr := s.saveLocked()
	if saveErr != nil && !s.saveFailed {
		s.log.Warn("the broker group's settings cannot be saved in castor.settings, so a restart may begin "+
			"with older values; retrying", zap.Error(saveErr))
	}
	s.saveFailed = saveErr != nil
	return err
}
