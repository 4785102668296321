package ha

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/remoting/code"
)

// actingPause is how long a slave refrains from acting after a hand-back or a failure, unless the
// master answers meanwhile.
const actingPause = 10 * time.Second

// Progress keeps the records of an acting master aside, and adds them to the master's log later.
type Progress interface {
	// Begin diverts the appends of a slave that does not follow its master.
	Begin() error
	// BeginOnMaster diverts the progress of a master's consumers, and refuses its other appends.
	BeginOnMaster() error
	// Escape sends diverted messages to other groups until ctx ends. It must return before End.
	Escape(ctx context.Context, t *journal.Term) error
	// End returns the slave to the state of its log. The diverted records stay.
	End() error
	// Read returns the next chunk of diverted records after a number of bytes, or nothing.
	Read(from int64) ([]byte, error)
	// Discard deletes the diverted records.
	Discard() error
	// Messages counts the diverted messages. It is the only method that may run at any time.
	Messages() (waiting, escaped int64)

	// Replayer returns a function that appends chunks through a term that has no services. late
	// says that the master has already served clients.
	Replayer(term *journal.Term, late bool) func(chunk []byte) error
}

// ProgressRequest is the body of FETCH_ACTING_PROGRESS. The answer is the chunk at Offset.
type ProgressRequest struct {
	BrokerName string `json:"brokerName"`
	Offset     int64  `json:"offset"` // The master has stored all earlier bytes.
}

// shouldAct reports whether this slave is to act for a master that does not answer. Only the broker
// with the lowest id that the name servers list acts, so none does while they list the master.
func (s *Slave) shouldAct() bool {
	keys := s.cfg.Conf()
	if len(s.group) == 0 { // Clients keep their routes while the name servers know nothing.
		return s.Role().Acting
	}
	return keys.EnableSlaveActingMaster && time.Now().After(s.pausedUntil) &&
		slices.Min(slices.Collect(maps.Keys(s.group))) == keys.BrokerId
}

// actLocked starts the master's services, unless they are running.
func (s *Slave) actLocked(ctx context.Context) {
	if s.Role().Acting {
		return
	}
	s.unfollow()
	java, err := s.cfg.Store.JavaImportDeferred()
	if java {
		err = errors.New("the master is a Java broker, which could not fetch an acting master's offsets on its return")
	}
	if err == nil {
		s.cfg.Time.await(ctx)
		err = s.cfg.Progress.Begin()
	}
	if err != nil {
		s.cfg.Log.Error("this slave cannot act for its master, which is away; it will try again", zap.Error(err))
		s.pausedUntil = time.Now().Add(actingPause)
		return
	}
	s.cfg.Log.Warn("this slave acts for its master, which is away: it serves consumers until the master returns",
		zap.Bool("enableRemoteEscape", s.cfg.Conf().EnableRemoteEscape))
	term := s.enter(&Role{MasterAway: true, Acting: true}).term
	term.Start()
	s.escape = lifecycle.New(ctx)
	s.escape.Go("escape", func(ctx context.Context) error { return s.cfg.Progress.Escape(ctx, term) })
	s.notify()
}

// stopActingLocked makes this an ordinary slave that expects a master. An error stops the broker.
func (s *Slave) stopActingLocked() error {
	if r := s.Role(); r.Acting {
		r.term.SetDraining(true)
		r.term.Drain()
		s.enter(&Role{})
		r.term.Stop()
		s.failure = errors.Join(s.escape.Stop(), s.cfg.Progress.End())
		s.cfg.Log.Info("this slave no longer acts for its master")
		s.notify()
	}
	return s.failure
}

// HandBack stops acting and returns a chunk of the progress, which it deletes when the master has
// all of it. It blocks.
func (s *Slave) HandBack(q ProgressRequest) ([]byte, error) {
	if name := s.cfg.Conf().BrokerName; q.BrokerName != name {
		return nil, code.New(code.InvalidParameter, "this is a slave of %s, not of the requested broker group", name)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if q.Offset != 0 && q.Offset != s.handedBack {
		return nil, code.New(code.InvalidParameter,
			"offset %d does not follow the last chunk of the acting master's progress", q.Offset)
	}
	wasActing := s.Role().Acting
	if err := s.stopActingLocked(); err != nil {
		return nil, err
	}
	chunk, err := s.cfg.Progress.Read(q.Offset)
	s.handedBack = q.Offset + int64(len(chunk))
	if wasActing || s.handedBack > 0 {
		s.pausedUntil = time.Now().Add(actingPause)
	}
	if err == nil && len(chunk) == 0 && q.Offset > 0 {
		err = s.cfg.Progress.Discard()
		s.handedBack = 0
	}
	return chunk, err
}
