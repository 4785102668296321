package settings

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

const (
	// maxRowsInRecord lets a record fit the smallest segment.
	maxRowsInRecord = 64
	// agreementInterval is the time between two comparisons of the replicas, while a key has no row.
	agreementInterval = 5 * time.Second
	foundingWait      = 3 * time.Second
	foundingPause     = 5 * time.Millisecond
)

var (
	errNotMaster   = errors.New("this replica is not the master")
	errUnconfirmed = errors.New("it cannot confirm its log now")
)

// BeginTerm implements journal.Beginner. It puts the inherited rows into force before the term serves,
// and makes the file's values the first records of a new group.
func (s *Service) BeginTerm(t *journal.Term) {
	if s.deps.Journal.Forked() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.founding.Store(s.deps.Tables.Version(state.VersionTopics).Counter == 0)
	err := s.found(t)
	s.memory.Offset = min(s.memory.Offset, s.position()) // A master's state is the newest that there is.
	s.informed.Store(true)
	if err = cmp.Or(err, s.refreshLocked()); err != nil {
		s.log.Error("the broker group's settings cannot be logged or put into force", zap.Error(err))
	}
	s.Wake()
}

// found logs the values of a group's first master, once the store is at level 4.
func (s *Service) found(t *journal.Term) (err error) {
	if !s.shared() || !s.founding.Swap(false) {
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

// Accept serves the proposal of another replica.
func (s *Service) Accept(p Proposal) (Answer, error) {
	if !s.shared() || !s.deps.HA.Role().IsMaster || p.Group != s.deps.Config().BrokerName {
		return Answer{}, s.unavailable(errNotMaster)
	}
	proposal := values(p.Values)
	answer, err := s.accept(proposal.without(isInCatalog))
	if catalog := proposal.only(isInCatalog); err == nil && len(catalog) > 0 {
		_, err = s.deps.Write(catalog.properties())
	}
	return answer, err
}

// accept logs values on the master, and returns the rows.
func (s *Service) accept(proposal values) (answer Answer, _ error) {
	if len(proposal) > 0 {
		next, err := s.deps.Config().With(proposal)
		if err != nil {
			return answer, code.New(code.InvalidParameter, "the master refuses: %v", err)
		}
		proposal = valuesOf(next).only(proposal.has)
		if answer.Unlogged, err = s.commit(proposal); err != nil {
			return answer, err
		}
	}
	if s.deps.Journal.Writable() != nil {
		answer.Rows = s.deps.Tables.Settings()
		answer.Offset = s.position()
	}
	return answer, nil
}

// commit logs values and puts them into force. If the log cannot be confirmed, it only applies the keys
// of the acknowledgement rule, and returns them. Run logs those later.
func (s *Service) commit(proposal values) (unlogged []string, _ error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := checkOneDrain(s.deps.Tables.Settings()[drainedKey], proposal[drainedKey]); err != nil {
		return nil, err
	}
	t, controlled := s.deps.Journal.Writable(), s.deps.Config().EnableControllerMode
	var err error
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
		s.memory.Edits, s.urgent = s.memory.Edits.without(proposal.has), s.urgent.without(proposal.has)
		s.log.Info("settings of the broker group are logged", zap.Any("values", proposal))
	case controlled && len(proposal.without(isRule)) == 0 && !s.handsOver():
		s.urgent, unlogged = s.urgent.with(proposal), proposal.keys()
	default:
		return nil, s.unavailable(err)
	}
	return unlogged, s.refreshLocked()
}

// checkOneDrain fails if a drain would end another, whose host may be stopping. Only the master can
// tell, because two tools may both have seen no drain.
func checkOneDrain(drained, next string) error {
	if drained == "" || next == "" || netw.SameHost(drained, next) {
		return nil
	}
	return code.New(code.InvalidParameter, "%s is drained already; run castor host resume %[1]s first", drained)
}

// handsOver reports whether another replica is, or is about to be, the master.
func (s *Service) handsOver() bool {
	return !s.deps.HA.Role().IsMaster || s.deps.Journal.Active() != nil && s.deps.Journal.Accepting() == nil
}

// RunMaster implements journal.MasterService. It logs the values on which all replicas agree.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	began := time.Now()
	step := func(ctx context.Context) (time.Duration, error) {
		// A store records the level of a new group just after its first role. A later level is an upgrade.
		if s.founding.Load() && time.Since(began) < foundingWait {
			s.writing.Lock()
			defer s.writing.Unlock()
			return foundingPause, s.found(t)
		}
		if !s.shared() {
			return tickInterval, nil
		}
		return agreementInterval, s.agree(ctx, t)
	}
	return t.Run(ctx, journal.Job{
		Step: step, Clock: clock.Real{}, Log: s.log.Warn, Failure: "the settings of the broker group cannot be logged",
	})
}

// agree gives a row to each key that has none, and has one value on all replicas. It also corrects the
// row of a protection that all replicas have otherwise, as after a restore with other files.
func (s *Service) agree(ctx context.Context, t *journal.Term) error {
	rows, own := values(s.deps.Tables.Settings()), values(s.Values())
	mayCorrect := !s.Barred() // It may be a weak slave that was made the master, and has no slaves yet.
	agreed := own.unlike(rows).only(func(key string) bool { return !rows.has(key) || isProtection(key) && mayCorrect })
	if len(agreed) == 0 || s.deps.HA.CheckSend() != nil {
		return nil
	}
	replicas, err := s.deps.Replicas(ctx)
	for i := 0; err == nil && i < len(replicas); i++ {
		var other values
		err = s.call(ctx, replicas[i], cluster.Request{Code: code.GetReplicaSettings}, &other)
		agreed = agreed.without(agreed.unlike(other).has)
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
	for record := range slices.Chunk(changes(agreed), maxRowsInRecord) {
		if err := t.Commit(record...); err != nil {
			return err
		}
	}
	return nil
}
