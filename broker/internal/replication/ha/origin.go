package ha

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// A master and a slave with fixed roles compare the origins of their logs, as package identity describes.
//
// A comparison does not say which store is the wrong one. A slave that has followed a master since
// its own start is a witness: it is believed over a master that is starting. A slave that may have the
// last copy of a lost log serves it. In every other case the master is believed.

// originBytes is how much of a record is compared. It holds the checksum of the body, and the born time.
const originBytes = 64

// mismatch is what a slave knows of a master whose log has another origin.
type mismatch struct {
	reason  error
	foreign bool // The slave has the wrong store.
	// replaced means that the master has a new log at the address from which the slave has its own.
	replaced bool
}

// comparison is the result of compareOrigin.
type comparison struct {
	match      identity.Match
	own, other identity.Origin
}

// extent says what this log holds. It may block.
func (l *roles) extent() identity.Extent {
	log := l.cfg.Store.Log
	e := identity.Extent{Start: log.Min(), End: log.End()}
	first, _, _ := log.AppendRecords(nil, e.Start, 1) // The time of an unreadable record stays unknown.
	if v, _ := l.cfg.Store.Integrity.NewestIntact(e.Start, e.Start+int64(len(first))); v != nil {
		e.FirstMs = v.StoreTimestamp()
	}
	if v, _ := l.cfg.Store.Integrity.NewestIntact(e.End-log.SegmentSize(), e.End); v != nil {
		e.LastMs = v.StoreTimestamp()
	}
	return e
}

// origin describes this log to a broker that has described its own. It may block.
func (l *roles) origin(other identity.Origin) identity.Origin {
	log := l.cfg.Store.Log
	size := log.SegmentSize()
	own := identity.Origin{
		SegmentSize: size, Offset: max(log.Min(), other.Offset) / size * size,
		Identity: l.cfg.Cluster.Identity(), Shares: l.cfg.Cluster.HasIdentity(other.Identity),
		Group: l.GroupID(), Slaves: l.groupRecord().Slaves, Holds: l.extent(),
	}
	record, _, err := log.AppendRecords(nil, own.Offset, 1)
	if err == nil && len(record) > 0 && log.VerifyRecords(record, own.Offset) == nil { // Damage proves nothing.
		own.Sum = crc32.ChecksumIEEE(record[:min(len(record), originBytes)]) | 1
	}
	return own
}

// AnswerOrigin describes the log of a broker with a fixed role to another one. It may block.
func AnswerOrigin(mode Mode, request identity.Origin) identity.Origin {
	switch m := mode.(type) {
	case *Master:
		return m.origin(request)
	case *Slave:
		own := m.origin(request)
		own.Witness = m.followed.Load()
		return own
	}
	return identity.Origin{}
}

// compareOrigin compares this log with that of the broker at addr. It fails if that does not answer.
func (l *roles) compareOrigin(ctx context.Context, addr string) (comparison, error) {
	log := l.cfg.Store.Log
	question := identity.Origin{SegmentSize: log.SegmentSize(), Offset: log.Min(), Identity: l.cfg.Cluster.Identity()}
	text, _ := json.Marshal(question) // Numbers and strings always encode.
	reply, err := cluster.Via(l.cfg.Client, queryTimeout).Call(ctx, addr, cluster.Request{
		Code: code.ExchangeBrokerHAInfo, Header: &header.ExchangeHAInfoRequest{}, Body: text,
	})
	if reply == nil {
		return comparison{}, err
	}
	var other identity.Origin
	if json.Unmarshal(reply.Body, &other) != nil { // It is Java's, or has refused.
		other = identity.Origin{}
	}
	own := l.origin(other)
	if own.Offset != other.Offset { // Retention has just removed that segment.
		own.Sum = 0
	}
	match := identity.CompareOrigins(own, other)
	if match == identity.OtherOrigin {
		l.cfg.Met(identity.Met(l.cfg.Conf().BrokerName, other.Group, addr))
	}
	return comparison{match, own, other}, nil
}

// checkOrigin asks the slaves that run whether this store is the one that they have followed. If it is
// not, the master takes no role until awaitOwnSlave returns.
func (m *Master) checkOrigin(ctx context.Context) {
	if m.cfg.Store.Log.End() == 0 {
		return
	}
	if _, foreign := m.askSlaves(ctx); foreign != nil {
		m.foreign.Store(&foreign)
		m.cfg.Log.Error("this master serves no clients, "+
			"because its store and a slave's belong to different broker groups", zap.Error(foreign))
	}
}

// awaitOwnSlave starts a master that was contradicted, once a slave has its log and none contradicts it. The
// witness may have been the one with the wrong store. It returns early if ctx ends.
func (m *Master) awaitOwnSlave(ctx context.Context) error {
	for clock.Sleep(ctx, clock.Real{}, millis(m.cfg.Conf().SyncBrokerMemberGroupPeriod)) {
		if shared, foreign := m.askSlaves(ctx); !shared || foreign != nil {
			continue
		}
		if err := m.fetchTail(ctx); err != nil {
			return err
		}
		m.cfg.Log.Warn("a slave has the log of this master, which therefore serves clients again")
		m.foreign.Store(nil)
		defer m.notify()
		return m.Start()
	}
	return nil
}

// askSlaves reports whether the running brokers let this master start. foreign is set if the witnesses have another.
func (m *Master) askSlaves(ctx context.Context) (shared bool, foreign error) {
	group, _ := m.members(ctx) // Without name servers no slave is known.
	if other := group[0]; other != "" && other != m.cfg.Addr {
		if _, err := m.compareOrigin(ctx, other); err == nil {
			return true, nil // The slaves have a master, and the name servers decide which of the two has the name.
		}
	}
	for _, id := range slices.Sorted(maps.Keys(group)) {
		if id == 0 || group[id] == m.cfg.Addr {
			continue
		}
		switch c, _ := m.compareOrigin(ctx, group[id]); {
		case !c.other.Witness: // A slave that does not answer is none.
			shared = shared || c.match == identity.SameOrigin
		case c.match == identity.SameOrigin:
			return true, nil
		case c.match == identity.OtherOrigin:
			foreign = fmt.Errorf("this store holds the log of another group than the running slave at %s: it has %v, "+
				"and the slave has %v; start this master on its own store, or to keep this log instead, stop that "+
				"slave and restart the master", group[id], c.own.Holds, c.other.Holds)
		}
	}
	return shared, foreign
}

// CheckGroup implements Mode.
func (m *Master) CheckGroup() error {
	if err := m.foreign.Load(); err != nil {
		return *err
	}
	return nil
}

// CheckHealth implements Mode.
func (m *Master) CheckHealth() error { return cmp.Or(m.CheckGroup(), m.Standalone.CheckHealth()) }

// BrokerID implements Mode. A master on another group's store does not register.
func (m *Master) BrokerID() (int64, bool) { return m.cfg.Conf().BrokerId, m.CheckGroup() == nil }

// checkOrigin compares this log with that of the master at addr. It precedes each connection to the master.
func (s *Slave) checkOrigin(ctx context.Context, addr string) {
	if s.cfg.Store.Log.End() == 0 { // Whatever this log gets will be the master's.
		s.followed.Store(true)
	}
	if addr == "" {
		return
	}
	c, err := s.compareOrigin(ctx, addr)
	if err != nil {
		return
	}
	if c.match == identity.SameOrigin { // The master may fail before askMaster has seen the connection.
		s.followed.Store(true)
	}
	s.mismatch.Store(s.explain(c, addr))
	s.masterGroup.Store(c.other.Group)
	s.cfg.Marks.Settle()
	s.probation.end()
}

// explain returns nil unless the logs have different origins.
func (s *Slave) explain(c comparison, addr string) *mismatch {
	if c.match != identity.OtherOrigin {
		return nil
	}
	sides := fmt.Sprintf("it has %v, and the master has %v", c.own.Holds, c.other.Holds)
	sameAddr := s.groupRecord().Master == addr
	if s.followed.Load() || identity.MayBeLastCopy(s.cfg.Conf().BrokerId, sameAddr, c.own, c.other) {
		reason := fmt.Errorf("this replica holds acknowledged messages that the master lacks: %s; "+
			"make this slave the master to keep its log", sides)
		return &mismatch{reason: reason, replaced: sameAddr}
	}
	return &mismatch{foreign: true, reason: fmt.Errorf("this store holds the log of another group than its "+
		"master's: %s; start this slave on its own store, or make it the master to keep this log", sides)}
}

// GroupID implements Mode. The last copy of a replaced master's log states no id. It must stay in the routes
// of a name server that has lost its files too.
func (s *Slave) GroupID() uint64 {
	if m := s.mismatch.Load(); m != nil && m.replaced {
		return identity.Unknown
	}
	return s.roles.GroupID()
}

// checkStore returns an error if this slave is the one with the wrong store.
func (s *Slave) checkStore() error {
	if m := s.mismatch.Load(); m != nil && m.foreign {
		return m.reason
	}
	return s.cfg.Marks.Doubt()
}

// CheckGroup implements Mode.
func (s *Slave) CheckGroup() error {
	onProbation := s.probation.check(s.node.Hears)
	return cmp.Or(s.checkStore(), onProbation)
}
