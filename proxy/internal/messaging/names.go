package messaging

import (
	"github.com/castor-mq/castor/proxy/internal/upstream"
)

// The cost of a session includes a client id of ordinary length and a few topics. Its further names are
// taken from Service.Names, and are returned when it ends.

const (
	// usualSessionText is the memory for names that the cost of a session includes.
	usualSessionText = 1024
	// nameBytes estimates the memory of an entry for a name, without its text.
	nameBytes = 96
)

// chargeNameLocked takes the memory for one more name of so many bytes, and reports whether the
// session's owner had room for it.
func (s *session) chargeNameLocked(textBytes int) bool {
	const copies = 2 // The requests that the proxy repeats for the client hold a name again.
	next := s.nameBytes + nameBytes + copies*textBytes
	if growth := chargedText(next) - chargedText(s.nameBytes); growth > 0 {
		if s.ctx.Err() != nil || !s.service.Names.Take(s.owner, growth) {
			return false
		}
	}
	s.nameBytes = next
	return true
}

// chargeName is chargeNameLocked for a caller without the lock.
func (s *session) chargeName(textBytes int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.chargeNameLocked(textBytes)
}

// releaseNamesLocked returns all that chargeNameLocked has taken. The session's context must have ended.
func (s *session) releaseNamesLocked() {
	s.service.Names.Release(s.owner, chargedText(s.nameBytes))
	s.nameBytes = 0
}

// chargedText returns what is taken from Service.Names for a session whose names have so many bytes.
func chargedText(bytes int) int { return max(0, bytes-usualSessionText) }

// keptCaller returns the caller of a call for the renewals of its messages. It shares the session's
// client id, of which each call brings another copy.
func (s *session) keptCaller(c *call) *upstream.Caller {
	caller := *c.caller
	caller.ClientID = s.id
	return &caller
}
