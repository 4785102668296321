package console

import (
	"net/netip"
	"sync"
	"time"
)

const (
	loginWindow     = time.Minute
	maxFailedLogins = 10      // Per source and window.
	maxLoginSources = 100_000 // Per window. Further sources are refused.
	ipv6SourceBits  = 64      // One host can use all addresses of such a network.
)

// loginLimiter limits failed logins by source address. A limit by user would let a stranger lock
// an operator out. The zero value is ready for use.
type loginLimiter struct {
	mu        sync.Mutex
	windowEnd time.Time
	attempts  map[netip.Prefix]int
}

// take counts an attempt before its password is checked, so that parallel attempts cannot exceed
// the limit. The caller calls refund if the password is right.
func (l *loginLimiter) take(remoteAddr string, now time.Time) (refund func(), ok bool) {
	peer, _ := netip.ParseAddrPort(remoteAddr) // Unknown addresses share the zero prefix.
	addr := peer.Addr().Unmap()
	source, _ := addr.Prefix(min(addr.BitLen(), ipv6SourceBits))

	l.mu.Lock()
	defer l.mu.Unlock()
	if !now.Before(l.windowEnd) {
		l.windowEnd = now.Add(loginWindow)
		l.attempts = map[netip.Prefix]int{}
	}
	attempts := l.attempts // A late refund must not affect the next window.
	n, known := attempts[source]
	hasNoRoom := !known && len(attempts) >= maxLoginSources
	if n >= maxFailedLogins || hasNoRoom {
		return nil, false
	}
	attempts[source]++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		attempts[source]--
	}, true
}
