package twin

import (
	"os"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// crashMarks returns how often a crash of the site's master has begun or ended. It is odd during one.
func (at *site) crashMarks() int64 {
	if at.Crashes == "" {
		return 0
	}
	return check.Must(os.Stat(at.Crashes)).Size()
}

// poll is consumer.poll, and notes a crash during a pop. The master may then have leased messages without
// answering. On any broker these stay invisible for leaseTime, so the program does not see them again.
func (s *side) poll(m consumer, queue, limit int, wait time.Duration) func() ([]delivery, string, bool) {
	request := m.poll(queue, limit, wait)
	return func() ([]delivery, string, bool) {
		before := s.crashMarks()
		got, status, more := request()
		if !s.pulls() && (before%2 == 1 || s.crashMarks() != before) {
			s.popMetCrash.Store(true)
		}
		return got, status, more
	}
}
