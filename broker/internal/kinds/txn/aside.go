package txn

import (
	"slices"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/format"
)

// Equal half messages are either attempts of one send, or transactions of an application that sends one message
// object again. A check cannot tell, because the producer answers it by the message. But a producer itself commits
// only the attempt whose answer it has got, so its commit of a second one proves a second transaction.
//
// So a commit does not end the other attempts, but sets them aside. Such an attempt is not checked, pins nothing and
// shows nowhere. Its producer can commit it until it leaves the log.

// setAside sets an attempt aside that has arrived after the commit of its message. It makes no claim, so that the
// producer's commit can follow at once.
func (s *Service) setAside(term *journal.Term, x *transaction) error {
	if x.aside {
		return nil
	}
	if s.deps.Level() < format.Level8 {
		return s.forget(term, x, nil)
	}
	d := opDraft(opAside, s.deps.Clock.NowMs(), x.id)
	appended, err := s.appendIfUndecided(term, x.id, unclaimed, &d, nil)
	if appended {
		s.reportDropped(x, nil)
	}
	return err
}

func (t *Table) setAsideLocked(x *transaction) {
	t.removeLocked(x)
	x.aside = true
	x.discarded = true
	x.alreadyCommitted = true
	t.addLocked(x)
}

// savesAsideLocked reports whether a checkpoint may hold transactions that are aside.
func (t *Table) savesAsideLocked() bool {
	if t.hasReadAside {
		return true
	}
	return t.level != nil && t.level() >= format.Level8
}

func (t *Table) lenAside() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.aside
}

// hasLaterAttempt reports whether a later attempt of x's send is open. Only the last one is checked, because that is
// the one which its producer commits. The two commits would otherwise deliver the message twice.
func (t *Table) hasLaterAttempt(x *transaction) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	isLater := func(other *transaction) bool { return other.id > x.id && !other.discarded }
	return slices.ContainsFunc(t.attempts[x.fingerprint], isLater)
}
