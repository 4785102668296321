package session

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// Two processes with one client id take the same position in the member list, so both read the same
// queues and hold the same locks. Such processes are twins.
//
// Two sessions with one id need not be twins. The client may have reconnected, or may reach the broker
// under two addresses. So the broker asks each of them when its consumer was started. A dead connection
// does not answer, and one process gives the same answer twice. Different answers show twins, and put
// them in an order on which all brokers agree.
//
// Under Java's two average strategies, twins get different queues. Under any other, only the oldest
// reads (see entriesFor). A new connection gets no list until it is identified, or for awaitTime.

// The properties of a client's running info.
const (
	startProperty    = "PROP_CONSUMER_START_TIMESTAMP"
	strategyProperty = "allocateMessageQueueStrategy"
	// positionalStrategy is a part of the names of Java's strategies that use only a client's position.
	positionalStrategy = ".AllocateMessageQueueAveragely"
)

// generatedID matches a client id with the default instance name of Java's and Go's clients: the process id
// and a time in nanoseconds. Such a client has no twin, so it is not asked.
var generatedID = regexp.MustCompile(`@\d+#-?\d{9,}(@|$)`)

// identity is what the broker knows of the process behind a member.
type identity struct {
	// idShared means that another session has had the member's id.
	idShared bool
	// startMs is the start of the consumer by its own clock, or 0 if it is unknown.
	startMs int64
	// awaitingStart means that the first answer about the start is awaited.
	awaitingStart bool
	// positional means that the ids of the other members do not affect which queues the member takes.
	positional bool
	// ownLockName means that the member holds its locks under its id plus its start, because it has
	// had an older twin. It stays set when that twin leaves, so that the member keeps its locks.
	ownLockName bool
}

// maxLockOwner bounds the name under which a member holds locks.
const maxLockOwner = 255

func (m *Member) lockOwner() string {
	if !m.ownLockName {
		return m.ClientID
	}
	suffix := "#" + strconv.FormatInt(m.startMs, 10)
	return m.ClientID[:min(len(m.ClientID), maxLockOwner-len(suffix))] + suffix
}

// withID returns the members that have a client id.
func (set memberSet) withID(clientID string) (list []*Member) {
	for _, m := range set {
		if m.ClientID == clientID {
			list = append(list, m)
		}
	}
	return list
}

// startsOf returns the different starts of members, the oldest first.
func startsOf(members []*Member) (starts []int64) {
	for _, m := range members {
		if m.startMs != 0 {
			starts = append(starts, m.startMs)
		}
	}
	slices.Sort(starts)
	return slices.Compact(starts)
}

// DistinctConsumers is Consumers with only the oldest session of each consumer that is known to have several.
func (r *Registry) DistinctConsumers(group string) []Member {
	type process struct {
		clientID string
		startMs  int64
	}
	seen := map[process]bool{}
	return slices.DeleteFunc(r.Consumers(group), func(m Member) bool {
		p := process{m.ClientID, m.startMs}
		isRepeated := seen[p]
		seen[p] = m.startMs != 0 || generatedID.MatchString(m.ClientID)
		return isRepeated
	})
}

// unidentifiedLocked returns the members to ask for their start after a heartbeat of m. A new member
// has all others with its id asked again, because they may have died since they answered. Known twins
// keep their starts meanwhile, or each would take all queues.
func (g *Group) unidentifiedLocked(m *Member, isNew bool) (members []*Member) {
	if !isNew {
		if m.idShared && m.startMs == 0 {
			return []*Member{m}
		}
		return nil
	}
	if same := g.members.withID(m.ClientID); len(same) > 1 && !generatedID.MatchString(m.ClientID) {
		known := len(startsOf(same)) > 1
		for _, other := range same {
			other.awaitingStart = other.awaitingStart || other.Session == m.Session
			other.idShared = true
			members = append(members, other)
			if !other.ownLockName && !known {
				other.startMs = 0
			}
		}
	}
	return members
}

// identify asks a member for its start, without waiting for the answer.
func (r *Registry) identify(g *Group, asked *Member) {
	s := asked.Session
	r.askRunningInfo(g, asked, true, func(info *body.ConsumerRunningInfo) {
		var startMs int64
		var positional bool
		if info != nil {
			startMs, _ = strconv.ParseInt(info.Properties[startProperty], 10, 64) // A malformed start is unknown.
			positional = strings.Contains(info.Properties[strategyProperty], positionalStrategy)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		m := g.members[s]
		if m == nil {
			return
		}
		m.startMs = max(startMs, 0)
		m.positional = positional
		m.awaitingStart = false
		m.ownLockName = m.ownLockName && m.startMs != 0
		r.clients[s].setName(g.name, m)
		same := g.members.withID(m.ClientID)
		if starts := startsOf(same); len(starts) > 1 {
			for _, twin := range same {
				twin.ownLockName = twin.ownLockName || twin.startMs > starts[0]
			}
			r.deps.Log.Warn("two consumers have the same client id; give them different instance names",
				zap.String("group", g.name), zap.String("clientId", m.ClientID),
				zap.String("addresses", addressesOf(same)))
			g.strangers.reset()
			r.markChangedLocked(g)
		}
	})
}

var errUnidentified = code.New(code.SystemBusy,
	"several consumers of the group share a client id, and cannot be told apart yet; try again")

// strangers records when connections without a heartbeat have asked for the list of a group that
// has twins. It is safe for concurrent use.
type strangers struct {
	mu          sync.Mutex
	first, last time.Time // of the requests since the latest pause of awaitTime
}

// mayIdentify reports whether a heartbeat may soon tell who asks now. A connection to the VIP port never
// sends one.
func (s *strangers) mayIdentify(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.last) >= awaitTime {
		s.first = now
	}
	s.last = now
	return now.Sub(s.first) < awaitTime
}

// reset gives the next stranger the whole of awaitTime.
func (s *strangers) reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = time.Time{}
}

// mayBeAnyTwin reports whether a caller, which may be nil, could be any of the twins among the
// members with one id. It then gets no list, and keeps its queues, until it is identified.
func (r *Registry) mayBeAnyTwin(g *Group, caller *Member, same []*Member) bool {
	if len(startsOf(same)) < 2 {
		return false
	} else if caller == nil {
		return g.strangers.mayIdentify(r.deps.Clock.Now())
	}
	return caller.awaitingStart && caller.ClientID == same[0].ClientID
}

// addressesOf lists one address for each start.
func addressesOf(members []*Member) string {
	var list []string
	for _, start := range startsOf(members) {
		var newest *Member
		for _, m := range members {
			isNewer := newest == nil || m.Seq > newest.Seq
			if m.startMs == start && isNewer {
				newest = m
			}
		}
		list = append(list, newest.Session.RemoteAddr())
	}
	return strings.Join(list, ", ")
}

// entriesFor returns the entries that the members with one client id get in the list of a caller, which
// may be nil.
//
// If all twins divide the queues by position, each gets a position of its own. A twin sees the others
// under ids that sort before or after its own. Otherwise the oldest gets the queues, and the others
// find their id missing.
func entriesFor(caller *Member, same []*Member) (ids []string) {
	id := same[0].ClientID
	starts := startsOf(same)
	if caller == nil || len(starts) < 2 {
		return []string{id}
	}
	rank := -1
	if caller.ClientID == id {
		rank = max(slices.Index(starts, caller.startMs), 0)
	}
	if slices.ContainsFunc(same, func(m *Member) bool { return m.startMs != 0 && !m.positional }) {
		if rank > 0 {
			return []string{id + "~"}
		}
		return []string{id}
	}
	for i := range starts {
		switch {
		case rank < 0 || i == rank:
			ids = append(ids, id)
		case i < rank:
			ids = append(ids, id[:len(id)-1])
		default:
			ids = append(ids, id+"~")
		}
	}
	return ids
}

// setName makes a membership the one that Registry.Name describes. A membership whose start is
// unknown does not replace that of another group.
func (c *client) setName(group string, m *Member) {
	if c.name == "" || c.namedIn == group || m.startMs != 0 {
		c.name = fmt.Sprintf("%d %s %s", m.startMs, group, m.ClientID)
		c.namedIn = group
	}
}

// Name returns a text by which another replica finds the same consumer with Resolve, or "" if the
// session is no consumer's.
func (r *Registry) Name(s brokerapi.Session) string {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if c := r.clients[s]; c != nil {
		return c.name
	}
	return ""
}

// Resolve returns the session that the consumer with a Name has with this broker, or nil.
func (r *Registry) Resolve(name string) brokerapi.Session {
	start, rest, _ := strings.Cut(name, " ")
	group, clientID, _ := strings.Cut(rest, " ")
	startMs, _ := strconv.ParseInt(start, 10, 64) // A malformed start is unknown.
	r.mu.RLock()
	defer r.mu.RUnlock()
	g := r.consumers[group]
	if g == nil {
		return nil
	}
	var best *Member
	for _, m := range g.members {
		matches := m.startMs == startMs || m.startMs == 0 || startMs == 0
		if m.ClientID != clientID || !matches {
			continue
		}
		if best == nil || m.fitsBetter(best, startMs) {
			best = m
		}
	}
	if best == nil {
		return nil
	}
	return best.Session
}

// fitsBetter reports whether m rather than o is the consumer that was started at startMs. An exact
// start comes first, and among equal starts the newer session.
func (m *Member) fitsBetter(o *Member, startMs int64) bool {
	if m.startMs == o.startMs {
		return m.Seq > o.Seq
	}
	return m.startMs == startMs
}

// LockOwner returns the name under which a session's client holds the locks of a group, and reports
// whether the session is a member with that client id.
func (r *Registry) LockOwner(group string, s brokerapi.Session, clientID string) (owner string, isMember bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	m := r.callerLocked(r.consumers[group], s)
	if m == nil || m.ClientID != clientID {
		return clientID, false
	} else if !r.protects(group) {
		return clientID, true
	}
	return m.lockOwner(), true
}

// HasLockOwner reports whether the holder of a lock is connected as a member of its group.
func (r *Registry) HasLockOwner(group, owner string) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if g := r.consumers[group]; g != nil {
		protected := r.protects(group)
		for _, m := range g.members {
			ownsByID := !protected && m.ClientID == owner
			if m.lockOwner() == owner || ownsByID {
				return true
			}
		}
	}
	return false
}
