package offset

import (
	"sync/atomic"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
)

// localOffsets holds the commits that a slave takes while its master is away. They are kept in
// memory, because consumers commit again to the master when it returns.
type localOffsets struct {
	enabled atomic.Bool
	offsets table // guarded by Service.mu
}

// SetMasterAway starts or stops taking commits without a term. Stopping forgets them.
func (s *Service) SetMasterAway(away bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.local.enabled.Swap(away) != away {
		s.local.offsets = table{}
	}
}

// commitLocally reports whether it has taken and completed the commit.
func (s *Service) commitLocally(k Key, offset int64, done brokerapi.Completion[brokerapi.CommitResult]) bool {
	if !s.local.enabled.Load() {
		return false
	}
	s.mu.Lock()
	s.local.offsets.put(k, offset)
	s.mu.Unlock()
	if done != nil {
		done.Done(&brokerapi.CommitResult{}, nil)
	}
	return true
}

func (s *Service) localOffset(k Key) (offset int64, ok bool) {
	if !s.local.enabled.Load() {
		return 0, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if slot := s.local.offsets[k]; slot != nil {
		return *slot, true
	}
	return 0, false
}
