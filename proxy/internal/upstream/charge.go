package upstream

import (
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/remoting/code"
)

// Reserve charges a client's link for one connection to each of the broker groups that it does not have yet, or
// for none of them if it returns SYSTEM_BUSY. The charge lasts until Close, so a client that has been admitted can
// follow a failover. The proxy's own links and requests are free. The names must be distinct.
func (l *Link) Reserve(caller *Caller, brokers ...string) error {
	if !l.isOfOneClient || caller == nil {
		return nil
	}
	owner := caller.owner()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isClosed() {
		return ErrLinkClosed
	}
	var added []string
	for _, broker := range brokers {
		if _, isCharged := l.charged[broker]; !isCharged {
			added = append(added, broker)
		}
	}
	if len(added) > 0 && !l.cluster.ClientLinks.Take(owner, len(added)) {
		return refusedError{code.New(code.SystemBusy,
			"%s already has its share of the proxy's limit %s", owner, limits.Clients)}
	}
	for _, broker := range added {
		l.charged[broker] = owner
	}
	return nil
}

// releaseCharges returns what Reserve has taken. The link must be closed.
func (l *Link) releaseCharges() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, owner := range l.charged {
		l.cluster.ClientLinks.Release(owner, 1)
	}
	clear(l.charged)
}
