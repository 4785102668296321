package ha

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// With fixed roles no controller knows the id of the group, so a master and a slave compare the origins of
// their logs. Logs that have lost or rewritten their ends still begin alike, and those of two groups do not.
//
// A comparison does not say which store is the wrong one. A slave that has followed a master since
// its own start is a witness: it is believed over a master that is starting. In every other case
// the master is believed.

// originBytes is how much of a record is compared. It holds the checksum of the body, and the born time.
const originBytes = 64

var errForeignSlave = errors.New("this store holds the log of another group than its master's: " +
	"start this slave on its own store or an empty one, or make it the master to keep this log")

// Origin describes a log, in the request and the answer of EXCHANGE_BROKER_HA_INFO.
type Origin struct {
	SegmentSize int64 `json:"segmentSize"`
	// Offset is the beginning of the first segment that the sender has. In an answer it is not below that
	// of the request, and Sum is a checksum of the record there, or 0 if the sender has no intact one.
	Offset int64  `json:"offset"`
	Sum    uint32 `json:"sum,omitempty"`
	// Identity is an id of the sender's cluster, if its log has one.
	Identity string `json:"identity,omitempty"`
	// In an answer, Shares says that the log has the id of the request too, and Witness that the sender is
	// a slave which has followed a master since its start.
	Shares  bool `json:"shares,omitempty"`
	Witness bool `json:"witness,omitempty"`
}

// originMatch is the result of a comparison of origins.
type originMatch int

const (
	undecided originMatch = iota
	sameOrigin
	otherOrigin
)

// judgeOrigin compares the own log with an answer. own has the sum at the offset of that answer, and says
// in Shares whether the log has the answer's id. The ids decide only if the logs do not overlap, because
// all groups of a cluster have the same.
func judgeOrigin(own, other Origin) originMatch {
	switch {
	case own.SegmentSize != other.SegmentSize: // Older releases and Java state none.
		return undecided
	case own.Sum != 0 && own.Sum == other.Sum:
		return sameOrigin
	case own.Sum != 0 && other.Sum != 0:
		return otherOrigin
	case own.Identity == "" || other.Identity == "":
		return undecided
	case own.Shares || other.Shares:
		return sameOrigin
	}
	return otherOrigin
}

// origin describes this log to a broker that has described its own. It may block.
func (l *roles) origin(other Origin) Origin {
	log := l.cfg.Store.Log
	size := log.SegmentSize()
	own := Origin{
		SegmentSize: size, Offset: max(log.Min(), other.Offset) / size * size,
		Identity: l.cfg.Cluster.Identity(), Shares: l.cfg.Cluster.HasIdentity(other.Identity),
	}
	record, _, err := log.AppendRecords(nil, own.Offset, 1)
	if err == nil && len(record) > 0 && log.VerifyRecords(record, own.Offset) == nil { // Damage proves nothing.
		own.Sum = crc32.ChecksumIEEE(record[:min(len(record), originBytes)]) | 1
	}
	return own
}

// AnswerOrigin describes the log of a broker with a fixed role to another one. It may block.
func AnswerOrigin(mode Mode, request Origin) Origin {
	switch m := mode.(type) {
	case *Master:
		return m.origin(request)
	case *Slave:
		own := m.origin(request)
		own.Witness = m.followed.Load()
		return own
	}
	return Origin{}
}

// compareOrigin compares this log with that of the broker at addr. It fails if that does not answer.
func (l *roles) compareOrigin(ctx context.Context, addr string) (_ originMatch, witness bool, _ error) {
	log := l.cfg.Store.Log
	question := Origin{SegmentSize: log.SegmentSize(), Offset: log.Min(), Identity: l.cfg.Cluster.Identity()}
	text, _ := json.Marshal(question) // Numbers and strings always encode.
	reply, err := cluster.Via(l.cfg.Client, queryTimeout).Call(ctx, addr, cluster.Request{
		Code: code.ExchangeBrokerHAInfo, Header: &header.ExchangeHAInfoRequest{}, Body: text,
	})
	if reply == nil {
		return undecided, false, err
	}
	var other Origin
	if json.Unmarshal(reply.Body, &other) != nil { // It is Java's, or has refused.
		other = Origin{}
	}
	own := l.origin(other)
	if own.Offset != other.Offset { // Retention has just removed that segment.
		own.Sum = 0
	}
	return judgeOrigin(own, other), other.Witness, nil
}

// checkOrigin asks the slaves that run whether this store is the one that they have followed. If it is
// not, the master takes no role until its next start.
func (m *Master) checkOrigin(ctx context.Context) {
	if m.cfg.Store.Log.End() == 0 {
		return
	}
	group, _ := m.members(ctx) // Without name servers no slave is known.
	var foreign error
	for _, id := range slices.Sorted(maps.Keys(group)) {
		if id == 0 || group[id] == m.cfg.Addr {
			continue
		}
		switch k, witness, _ := m.compareOrigin(ctx, group[id]); { // A slave that does not answer is no witness.
		case witness && k == sameOrigin:
			return
		case witness && k == otherOrigin:
			foreign = fmt.Errorf("this store holds the log of another group than the running slave at %s: start "+
				"this master on its own store; to keep this log instead, stop that slave and restart the master",
				group[id])
		}
	}
	if foreign != nil {
		m.foreign.Store(&foreign)
		m.cfg.Log.Error("this master serves no clients, "+
			"because its store and a slave's belong to different broker groups", zap.Error(foreign))
	}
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
		return
	}
	if addr == "" {
		return
	}
	k, _, err := s.compareOrigin(ctx, addr)
	if err != nil {
		return
	}
	if k == sameOrigin { // The master may fail before masterAnswers has seen the connection.
		s.followed.Store(true)
	}
	s.differs.Store(k == otherOrigin)
	s.probation.end()
}

// isForeign reports whether this slave is the one with the wrong store.
func (s *Slave) isForeign() bool { return s.differs.Load() && !s.followed.Load() }

// CheckGroup implements Mode.
func (s *Slave) CheckGroup() error {
	onProbation := s.probation.check(s.node.Hears)
	if s.isForeign() {
		return errForeignSlave
	}
	return onProbation
}
