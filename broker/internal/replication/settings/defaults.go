package settings

import (
	"context"
	"maps"

	"github.com/castor-mq/castor/internal/format"
)

// formerDefaults has the defaults of the releases before format level 8 that have changed since. The first
// master of a group logs every value, so the rows of a group that never set such a key hold one of these.
var formerDefaults = values{
	"flushDiskType": "ASYNC_FLUSH", "inSyncReplicas": "1", "cleanFileForciblyEnable": "true",
	"lockInStrictMode": "false",
}

// nextUnset returns localState.Unset for a start with the file f.
func (m localState) nextUnset(f file) values {
	unset := m.Unset
	if unset == nil {
		unset = formerDefaults.without(m.Written.has) // A command has set those.
	}
	return unset.without(f.explicit.has)
}

// endUnsetLocked forgets the keys whose rows have another value than the former default. If such a row returns
// to that value, somebody has asked for it. A new replica of a group that has finished its upgrade forgets all,
// because it cannot know what commands have set.
func (s *Service) endUnsetLocked() {
	s.local.Unset = s.local.Unset.without(s.local.Rows.differingFrom(formerDefaults).has)
	if s.isNew && s.deps.Store.Level() >= format.Level8 {
		s.local.Unset = values{}
	}
}

// noteSet records that a command has set some keys.
func (s *Service) noteSet(command values) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.local.Unset = s.local.Unset.without(command.has)
	_ = s.refreshLocked() // Run repeats it after a failure.
}

// unset returns today's defaults of the keys that this replica has never set.
func (s *Service) unset() values {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.file.values.only(s.local.Unset.sameIn(s.local.Rows).has)
}

// unsetPrefix begins those keys in a Report, as votePrefix begins the edits.
func (s *Service) unsetPrefix() string { return "unset in " + s.deps.Config().BrokerName + ": " }

// logNewDefaults replaces each row with a former default that no replica has set. A replica that is away,
// or runs an earlier release, may have set it, so the row stays until that one answers.
func (s *Service) logNewDefaults(ctx context.Context) error {
	rows := s.deps.Tables.Settings()
	unset := s.unset()
	if len(unset) == 0 || s.deps.HA.CheckSend() != nil {
		return nil
	}
	others, err := s.deps.Replicas(ctx)
	if err != nil {
		return nil // The next step asks again.
	}
	for _, addr := range others {
		unset = unset.sameIn(s.reportOf(ctx, addr, s.unsetPrefix()))
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	if !maps.Equal(rows, s.deps.Tables.Settings()) {
		return nil // A command has come in between.
	}
	return s.commitEditsLocked(unset, append([]string{s.deps.Addr()}, others...))
}
