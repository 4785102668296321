package settings

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

const (
	// maxRowsInRecord is low enough that a record of rows fits the smallest CommitLog segment.
	maxRowsInRecord = 64
	// agreementInterval is the time between two rounds in which the master asks the other replicas
	// for their values. It asks only if it may have a row to write.
	agreementInterval = 5 * time.Second
)

var (
	errNotMaster   = errors.New("this replica is not the master, so it cannot store the group's settings")
	errUnconfirmed = errors.New("the master cannot confirm writes now, so this change of settings is not confirmed")
)

// BeginTerm implements journal.Beginner. It puts the inherited rows into force before the term serves,
// and makes the file's values the first records of a new group.
func (s *Service) BeginTerm(t *journal.Term) {
	if s.deps.Journal.Forked() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.logFirstRows(t)
	s.local.Offset = min(s.local.Offset, s.position()) // A master's state is the newest that there is.
	s.knowsRows.Store(true)
	if err = cmp.Or(err, s.refreshLocked()); err != nil {
		s.log.Error("the new master cannot store or apply the broker group's settings, and runs with its "+
			"former values meanwhile", zap.Error(err))
	}
	s.Wake()
}

// logFirstRows logs the values of a group's first master.
func (s *Service) logFirstRows(t *journal.Term) (err error) {
	if s.deps.Tables.Version(state.VersionTopics).Counter != 0 {
		return nil
	}
	rows := values(s.deps.Tables.Settings())
	for record := range slices.Chunk(changes(values(s.Values()).without(rows.has)), maxRowsInRecord) {
		err = cmp.Or(err, t.Propose(nil, record...))
	}
	return err
}

func changes(v values) (list []state.Change) {
	for _, key := range v.keys() {
		list = append(list, state.SettingPut(key, v[key]))
	}
	return list
}

// Accept serves SYNC_GROUP_SETTINGS from another replica.
func (s *Service) Accept(p Proposal) (Answer, error) {
	if !s.deps.HA.Role().IsMaster || p.Group != s.deps.Config().BrokerName {
		return Answer{}, s.unavailable(errNotMaster)
	}
	answer, err := s.accept(p)
	if catalog := values(p.Values).only(isInCatalog); err == nil && len(catalog) > 0 {
		_, err = s.deps.Write(catalog.properties())
	}
	return answer, err
}

// accept logs the proposed values on the master, and answers with the current rows.
func (s *Service) accept(p Proposal) (answer Answer, err error) {
	if p.Waits {
		s.countRequested.Store(true)
	}
	if proposal := values(p.Values).without(isInCatalog); len(proposal) > 0 {
		answer.Unlogged, err = s.logProposal(proposal, p.FileOf)
		if err != nil {
			return answer, err
		}
	}
	if s.deps.Journal.Writable() != nil {
		answer.Rows = s.deps.Tables.Settings()
		answer.Offset = s.position()
	}
	return answer, nil
}

// logProposal logs a command, or the edits of the file of the replica at the address fileOf. It
// logs only the edits that are harmless by the current rows, because the sender may have judged by
// older rows.
func (s *Service) logProposal(proposal values, fileOf string) (unlogged []string, _ error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	if fileOf == "" {
		return s.commitLocked(proposal)
	}
	// A master that started alone can get its first slave while it runs, so the address counts too.
	fromSingleBroker := !s.replicated && fileOf == s.deps.Addr()
	if !fromSingleBroker {
		proposal = proposal.harmless(s.deps.Tables.Settings())
	}
	return nil, s.commitEditsLocked(proposal, []string{fileOf})
}

// commitEditsLocked logs values from the files of some replicas, and adds the change to the history. The caller
// holds writing.
func (s *Service) commitEditsLocked(edited values, replicas []string) error {
	s.mu.Lock()
	before := values(s.deps.Tables.Settings()).with(s.unloggedAckRule)
	s.mu.Unlock()
	edited = edited.differingFrom(before)
	if len(edited) == 0 {
		return nil
	}
	return s.deps.Record(replicas, before, edited, func() error {
		_, err := s.commitLocked(edited)
		return err
	})
}

// commitLocked logs values and puts them into force. The caller holds writing.
//
// If the log cannot be confirmed, it fails, unless all keys belong to the acknowledgement rule. It
// then puts the values into force without logging them, and returns their keys. Run logs them
// later.
func (s *Service) commitLocked(proposal values) (unlogged []string, _ error) {
	next, err := s.deps.Config().With(proposal)
	if err != nil {
		return nil, code.New(code.InvalidParameter, "the master refuses the settings: %v", err)
	}
	proposal = valuesOf(next).only(proposal.has)
	if err := checkOneDrain(s.deps.Tables.Settings()[drainedKey], proposal[drainedKey]); err != nil {
		return nil, err
	}
	t := s.deps.Journal.Writable()
	controlled := s.deps.Config().EnableControllerMode
	if controlled {
		err = s.deps.HA.CheckSend()
	}
	if t == nil {
		err = cmp.Or(err, errUnconfirmed)
	}
	if err == nil {
		err = t.Commit(changes(proposal)...)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err == nil:
		s.local.Pending.drop(proposal.has)
		s.unloggedAckRule = s.unloggedAckRule.without(proposal.has)
		s.log.Info("changed settings are stored for all replicas of the broker group", zap.Any("values", proposal))
	case controlled && len(proposal.without(isAckRule)) == 0 && !s.isSteppingDown():
		s.unloggedAckRule = s.unloggedAckRule.with(proposal)
		unlogged = proposal.keys()
	default:
		return nil, s.unavailable(err)
	}
	return unlogged, s.refreshLocked()
}

// checkOneDrain fails if draining one host would end the drain of another host, which may be
// stopping. Only the master can tell, because two tools may both have seen no drain.
func checkOneDrain(drained, next string) error {
	if drained == "" || next == "" || netw.SameHost(drained, next) {
		return nil
	}
	return code.New(code.InvalidParameter, "%s is drained already; run %v first",
		drained, cmdline.Build("castor host resume %s", drained))
}

// isSteppingDown reports whether another replica is, or is about to be, the master.
func (s *Service) isSteppingDown() bool {
	if !s.deps.HA.Role().IsMaster {
		return true
	}
	return s.deps.Journal.Active() != nil && s.deps.Journal.Accepting() == nil // The term drains.
}

// RunMaster implements journal.MasterService. It logs the edits that a majority of the replicas
// have, and the values on which all replicas agree.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	step := func(ctx context.Context) (time.Duration, error) {
		return agreementInterval, errors.Join(
			s.endSoleZone(), s.logMajorityEdits(ctx), s.logNewDefaults(ctx), s.logAgreedValues(ctx, t))
	}
	return t.Run(ctx, journal.Job{
		Step: step, Clock: clock.Real{}, Log: s.log.Warn,
		Failure: "settings from the replicas' configuration files cannot be stored for the broker group; retrying",
	})
}

// endSoleZone puts the group's own acknowledgement rule back into force once the SyncStateSet can meet it.
func (s *Service) endSoleZone() error {
	s.writing.Lock()
	defer s.writing.Unlock()
	keys := s.deps.Config()
	if keys.SoleZoneReplicas == 0 || !s.deps.HA.Status().Guarantee.SuitsOwnRule(keys) {
		return nil
	}
	_, err := s.commitLocked(values{soleZoneKey: "0"})
	return err
}

// logMajorityEdits asks all replicas for their waiting edits, and logs those that more than half of
// them have. A replica that does not answer counts against every edit.
func (s *Service) logMajorityEdits(ctx context.Context) error {
	own := s.votes()
	if !s.countRequested.Swap(false) && len(own) == 0 {
		return nil
	}
	rows := s.deps.Tables.Settings()
	others, err := s.deps.Replicas(ctx)
	if err != nil {
		return nil // The size of the group is unknown, and the next step asks again.
	}
	replicas := append([]string{s.deps.Addr()}, slices.Compact(slices.Sorted(slices.Values(others)))...)
	votes := []values{own}
	for _, addr := range replicas[1:] {
		votes = append(votes, s.reportOf(ctx, addr, s.votePrefix()))
	}
	won := majority(votes)
	// A replica with weaker access control than the rows refuses clients. That must not happen to
	// the master, so stricter access control waits until the master's own file has it.
	masterValues := values(s.Values()).with(own)     // With its own edits that wait.
	groupValues := masterValues.with(rows).with(won) // As they are once the winners are logged.
	if len(masterValues.weakerThan(groupValues)) > 0 {
		won = won.without(isProtection)
	}
	var voters []string
	for i, addr := range replicas {
		if len(votes[i].sameIn(won)) > 0 {
			voters = append(voters, addr)
		}
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	if !maps.Equal(rows, s.deps.Tables.Settings()) {
		return nil // A row has changed during the count, which may have ended the edits.
	}
	return s.commitEditsLocked(won, voters)
}

// reportOf returns the part of another replica's Report that has a prefix. It returns nil if that replica
// does not answer.
func (s *Service) reportOf(ctx context.Context, addr, prefix string) values {
	var report values
	if s.call(ctx, addr, cluster.Request{Code: code.GetReplicaSettings}, &report) != nil {
		return nil
	}
	part := values{}
	for name, value := range report {
		if key, ok := strings.CutPrefix(name, prefix); ok {
			part[key] = value
		}
	}
	return part
}

// logAgreedValues gives a row to each key that has none, if all replicas have the same value for
// it. It also corrects a row of access control if all replicas have the same other value, as after
// a restore with other configuration files.
func (s *Service) logAgreedValues(ctx context.Context, t *journal.Term) error {
	rows := values(s.deps.Tables.Settings())
	own := values(s.Values())
	// A slave with weak access control may have been made the master, and have no slaves yet. It
	// would agree with itself, so it must not correct any row.
	mayCorrect := !s.Barred()
	agreed := own.differingFrom(rows).only(func(key string) bool {
		correctable := mayCorrect && isProtection(key)
		return !rows.has(key) || correctable
	})
	if len(agreed) == 0 || s.deps.HA.CheckSend() != nil {
		return nil
	}
	replicas, err := s.deps.Replicas(ctx)
	for i := 0; err == nil && i < len(replicas); i++ {
		var other values
		err = s.call(ctx, replicas[i], cluster.Request{Code: code.GetReplicaSettings}, &other)
		agreed = agreed.sameIn(other)
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	if err != nil || len(agreed) == 0 {
		return nil // A replica that is away keeps its values, and the next step asks it again.
	}
	// A row that is appended, and not confirmed yet, must not be overwritten.
	if err := t.Confirm(); err != nil || !maps.Equal(rows, s.deps.Tables.Settings()) {
		return err
	}
	commit := func() error {
		for record := range slices.Chunk(changes(agreed), maxRowsInRecord) {
			if err := t.Commit(record...); err != nil {
				return err
			}
		}
		return nil
	}
	if corrected := agreed.only(rows.has); len(corrected) > 0 {
		return s.deps.Record(append([]string{s.deps.Addr()}, replicas...), rows, corrected, commit)
	}
	return commit()
}
