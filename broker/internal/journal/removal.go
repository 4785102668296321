package journal

import (
	"errors"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/store/removal"
)

// LossReason returns the reason to record for a message that a service cannot read any more. A service
// pins the messages that it still needs, so retention deletes one only beyond a stated limit.
func LossReason(cause error) removal.Reason {
	if errors.Is(cause, ErrDamaged) {
		return removal.Damage
	}
	return removal.Space
}

// SampledRemovals records removals that happen one message at a time, and would otherwise fill the log.
// It is safe for concurrent use.
type SampledRemovals struct {
	Ledger *removal.Ledger
	// Burst is the number of removals that are recorded for each reason in a Period.
	Burst  int
	Period time.Duration

	mu     sync.Mutex
	since  time.Time
	counts map[removal.Reason]int
}

// Record is Ledger.Record, unless this period has had its share.
func (s *SampledRemovals) Record(what string, why removal.Reason, text string, fields ...zap.Field) {
	if s.admit(why) {
		s.Ledger.Record(what, why, text, fields...)
	}
}

func (s *SampledRemovals) admit(why removal.Reason) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.counts == nil || time.Since(s.since) >= s.Period {
		s.since = time.Now()
		s.counts = map[removal.Reason]int{}
	}
	s.counts[why]++
	return s.counts[why] <= s.Burst
}
