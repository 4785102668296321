package namesrv

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/internal/identity/record"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// This file applies identity.Name to registrations.

const (
	// These follow kvConfigPath in the names of the files.
	ownersSuffix    = ".owners"
	conflictsSuffix = ".conflicts"
	// maxOwners bounds the names that are remembered. Beyond it, those without brokers are forgotten.
	maxOwners = 1 << 14
	// A member that has been silent for 1/silentPart of its timeout no longer shows that its history lives.
	silentPart = 3
	// A refused broker claims its name with each heartbeat, so after maxClaimGap it has gone.
	maxClaimGap = 30 * time.Second

	reasonDispossessed Reason = "the name belongs to another history"
)

// ownerNews is what the server has yet to store after a change of the table.
type ownerNews struct {
	conflicts []identity.Conflict
	changed   bool
}

func claimOf(id int64, addr string, r replicaInfo) identity.Claim {
	return identity.Claim{ID: r.groupID, Addr: addr, Slave: id != masterID && r.id == 0, RefusedFor: r.refusedFor}
}

func (m *member) claim() identity.Claim { return claimOf(m.id, m.at.addr, m.replica) }

// claimName refuses a registration unless its history has the broker name, or gets it now.
func (t *RouteTable) claimName(r *Registration, now time.Time, fx *Effects) error {
	name := strings.TrimSuffix(r.Name, standbySuffix)
	n := t.owners[name]
	c := claimOf(r.ID, r.Addr, r.replica)
	for _, h := range n.Claim(c, t.presence(name, c, now), now) {
		t.news.conflicts = append(t.news.conflicts, identity.Met(name, h.ID, h.Addrs...))
	}
	if r.replica.id != 0 {
		n.NoteReplica(c, r.ID == masterID, t.addrsOf(name, c.ID))
	} else if c.ID == n.Owner.ID { // The owner has fixed roles, perhaps only since now.
		n.Replicas = nil
	}
	t.setOwner(name, n, fx)
	if n.Admits(c) {
		return nil
	}
	if !c.Slave {
		t.forgetRefused(now)
		t.refused[r.Addr] = now
	}
	return &nameRefusal{owner: n.Owner.ID, cause: code.New(code.ControllerFencedMasterEpoch,
		"%s belongs to another broker group, seen at %v; to replace that group with this one, run %v",
		name, n.Owner.Addrs, cmdline.Build("mqadmin assignBrokerName -b %s -a %s", name, r.Addr))}
}

// refusedAddrs returns the brokers that are still claiming a name which they do not get.
func (t *RouteTable) refusedAddrs(now time.Time) []string {
	t.forgetRefused(now)
	return slices.Collect(maps.Keys(t.refused))
}

func (t *RouteTable) forgetRefused(now time.Time) {
	maps.DeleteFunc(t.refused, func(_ string, at time.Time) bool { return now.Sub(at) > maxClaimGap })
}

// nameRefusal is the error of a registration under a name that another history owns.
type nameRefusal struct {
	owner uint64
	cause *code.Error
}

func (e *nameRefusal) Error() string { return e.cause.Error() }

func (e *nameRefusal) Unwrap() error { return e.cause }

func (e *nameRefusal) reply(r *remoting.Request) {
	fields := rocketmq.WithFields(nil, routeext.RefusedFor, strconv.FormatUint(e.owner, 10))
	r.Reply(e.cause.Code, e.cause.Remark, fields, nil)
}

func (t *RouteTable) presence(name string, against identity.Claim, now time.Time) (p identity.Presence) {
	for _, m := range t.membersOf(name) {
		c := m.claim()
		counts := against.Slave || !c.Slave
		if !counts || c.ID != t.owners[name].Owner.ID || c.Addr == against.Addr || !m.leaves.IsZero() {
			continue
		}
		p.Living = p.Living || now.Sub(m.lastUpdate) < m.timeout/silentPart
		if m.lastUpdate.After(p.Heard) {
			p.Heard = m.lastUpdate
		}
	}
	return p
}

// addrsOf returns the addresses of the registered brokers of a history.
func (t *RouteTable) addrsOf(name string, history uint64) (addrs []string) {
	for _, m := range t.membersOf(name) {
		if c := m.claim(); c.ID == history {
			addrs = append(addrs, c.Addr)
		}
	}
	return addrs
}

// membersOf returns the members of a name and of its standby name.
func (t *RouteTable) membersOf(name string) (all []*member) {
	for _, g := range []*group{t.groups[name], t.groups[name+standbySuffix]} {
		if g != nil {
			for _, id := range slices.Sorted(maps.Keys(g.members)) {
				all = append(all, g.members[id])
			}
		}
	}
	return all
}

// setOwner records the state of a name, and removes the members that it does not admit.
func (t *RouteTable) setOwner(name string, n identity.Name, fx *Effects) {
	if reflect.DeepEqual(t.owners[name], n) {
		return
	}
	if len(t.owners) >= maxOwners {
		maps.DeleteFunc(t.owners, func(other string, _ identity.Name) bool { return t.groups[other] == nil })
	}
	t.owners[name] = n
	t.news.changed = true
	strangers := slices.DeleteFunc(t.membersOf(name), func(m *member) bool { return n.Admits(m.claim()) })
	t.leave(strangers, reasonDispossessed, fx)
}

// forgetOwnerAddrs drops the addresses of an owner that is gone for good, so that no empty broker
// waits for them.
func (t *RouteTable) forgetOwnerAddrs(name string) (fx Effects) {
	if n, known := t.owners[name]; known && t.groups[name] == nil {
		n.Replicas = nil
		t.setOwner(strings.Clone(name), n, &fx)
	}
	return fx
}

// withOwnerIfAsked adds routeext.OwnerField to the header of an answer.
func (l *listener) withOwnerIfAsked(h header.Appender, r *remoting.Request) header.Appender {
	name, asked := r.Ext(routeext.OwnerField)
	_, isRetired := l.kv.namespace(routeext.RetiredNamespace)[name]
	if !asked || isRetired || l.name != "" { // The addresses belong to the network of the main listener.
		return h
	}
	l.mu.Lock()
	addrs := l.table.owners[name].Replicas
	l.mu.Unlock()
	text, _ := json.Marshal(addrs) // Strings always encode.
	return rocketmq.WithFields(h, routeext.OwnerField, string(text))
}

// noteDisplacement reports two brokers with fixed roles that take one place from each other in turn. One
// that has moved to another address does not come back over its former connection.
func (t *RouteTable) noteDisplacement(m, holder *member, r *Registration) {
	if holder == nil || r.replica.id != 0 || r.replica.groupID == identity.Unknown || holder.link == r.Link {
		return
	}
	m.displaced = holder.link
	if holder.displaced == r.Link {
		t.news.conflicts = append(t.news.conflicts, identity.MetTwin(r.Name, r.ID, holder.at.addr, r.Addr))
	}
}

type ownersFile struct {
	Names map[string]identity.Name `json:"names"`
}

// restoreOwners loads the files. It is called before any broker can register.
func (s *Server) restoreOwners(kvPath string) {
	s.conflicts = record.OpenConflicts(s.fs, kvPath+conflictsSuffix, s.clock, s.log)
	stored, err := record.Load[ownersFile](s.fs, kvPath+ownersSuffix)
	if err != nil {
		s.log.Error("cannot read the owners of broker names; each name goes to its first broker", zap.Error(err))
	}
	maps.Copy(s.table.owners, stored.Names)
	s.owners = record.NewWriter(s.fs, kvPath+ownersSuffix, s.clock, s.log, func() any {
		s.mu.Lock()
		defer s.mu.Unlock()
		return ownersFile{maps.Clone(s.table.owners)}
	})
}

// assignName serves ASSIGN_BROKER_NAME. It blocks.
func (s *Server) assignName(r *remoting.Request) error {
	name, _ := r.Ext(routeext.AssignedName)
	addr, _ := r.Ext(routeext.AssignedAddr)
	found := false
	s.change(func(t *RouteTable) (fx Effects) {
		n := t.owners[name]
		if found = n.Assign(addr); found {
			t.setOwner(strings.Clone(name), n, &fx)
		}
		return fx
	})
	if !found {
		return code.New(code.InvalidParameter, "no broker at %.255q has claimed the name %.255q", addr, name)
	}
	s.audit(r, "broker name assigned", clipped("broker", name), clipped("address", addr))
	if err := s.owners.Flush(); err != nil {
		return code.New(code.SystemError, "the name is assigned, but a restart would forget that: %v", err)
	}
	return r.OK(nil, nil)
}

// dismissConflicts serves DISMISS_CONFLICTS. It blocks.
func (s *Server) dismissConflicts(r *remoting.Request) error {
	dismissed, err := s.conflicts.Dismiss()
	if err != nil {
		return err
	}
	s.audit(r, "conflicts dismissed")
	return r.OK(nil, dismissed)
}
