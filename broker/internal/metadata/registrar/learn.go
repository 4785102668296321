package registrar

import (
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
)

// A name server that knows only some replicas of a group gives wrong routes. Without the master it directs clients
// to a replica, and their heartbeats never reach the master. So every heartbeat names the working name servers of
// its broker's file, the answer names those of the other replicas, and the broker registers with these too.

// learnedLife is how long a name server stays in use after the last replica has named it. It covers a restart of that
// replica, and lets a name server that is removed from all files go out of use.
const learnedLife = 5 * time.Minute

// learnedServers holds the name servers that other replicas use. It is safe for concurrent use.
type learnedServers struct {
	mu sync.Mutex
	// Invariant: byAddr has at most routeext.MaxNameServers entries, which were learned under configured.
	configured []string
	byAddr     map[string]learnedServer
}

type learnedServer struct {
	id      string
	namedAt time.Time
}

// add takes the list of a name server's answer. The loopback addresses of another host are left out.
func (l *learnedServers) add(list []routeext.NameServer, ownHost string, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range list {
		host, _, _ := net.SplitHostPort(s.Addr)
		_, known := l.byAddr[s.Addr]
		fits := known || len(l.byAddr) < routeext.MaxNameServers
		isReachable := !isLoopback(host) || isLoopback(ownHost)
		if l.byAddr != nil && fits && isReachable {
			l.byAddr[s.Addr] = learnedServer{s.ID, now}
		}
	}
}

// complete returns the configured addresses, and the learned ones that lead to other name servers. idOf returns the
// id with which an address has last answered, or "".
func (l *learnedServers) complete(configured []string, idOf func(addr string) string, now time.Time) []string {
	all := slices.Clone(configured)
	ids := map[string]bool{}
	for _, addr := range configured {
		ids[idOf(addr)] = true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byAddr == nil || !slices.Equal(configured, l.configured) {
		l.configured = configured
		l.byAddr = map[string]learnedServer{}
	}
	maps.DeleteFunc(l.byAddr, func(_ string, s learnedServer) bool { return now.Sub(s.namedAt) > learnedLife })
	for _, addr := range slices.Sorted(maps.Keys(l.byAddr)) {
		if id := l.byAddr[addr].id; !ids[id] && !slices.Contains(configured, addr) {
			all = append(all, addr)
			ids[id] = true
		}
	}
	return all
}

func isLoopback(host string) bool { return netw.IsLoopback(strings.ToLower(host)) }

// targets returns the addresses of all name servers with which the broker registers.
func (r *Registrar) targets() []string {
	idOf := func(addr string) string { return r.server(addr).answeringID() }
	return r.learned.complete(r.NameServers(), idOf, r.opts.Clock.Now())
}

// working returns the configured name servers that answer.
func (r *Registrar) working() (list []routeext.NameServer) {
	for _, addr := range r.NameServers() {
		if id := r.server(addr).answeringID(); id != "" {
			list = append(list, routeext.NameServer{ID: id, Addr: addr})
		}
	}
	return list
}

// answeringID returns the id of a name server that has the broker's registration, or "".
func (s *nameServer) answeringID() string {
	if id := s.id.Load(); id != nil && s.accepted.Load() != nil {
		return *id
	}
	return ""
}
