package member

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/election"
	history "github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// This file is the broker's side of an election by reports; see package election.

// sealWait is how long a report waits for the replica to stop following.
const sealWait = 100 * time.Millisecond

var errForeign = errors.New("this store holds the log of another group with the same brokerName")

// Election is what a broker needs to take part in elections by reports.
type Election struct {
	// File holds the ids of the store and of its group. It must be inside the store.
	File string
	// Report describes the replica's log. The Member fills in Incarnation, Known and Listed. It must
	// be followed by a call of Look when its Sealed changes.
	Report func() election.Report
	// Copies returns the number of copies that the keys ask for, or 0 for the whole set.
	Copies func() int32
	// Listed returns the addresses of the other brokers that name servers list for the group.
	Listed func(context.Context) []string
	// Departed returns the addresses of the brokers that they have seen leave it. It may be nil.
	Departed func(context.Context) []string
	// Disown durably marks the store as torn.
	Disown func() error
}

// CheckGroup returns an error if the controllers know another group than the store.
func (m *Member) CheckGroup() error {
	if err := m.foreign.Load(); err != nil {
		return *err
	}
	return nil
}

// Compared reports whether the controllers have answered since the start, so that CheckGroup is up to date.
func (m *Member) Compared() bool { return m.asked.Load() }

// GroupID returns the id of the group whose log the store holds, or 0 if it is not known.
func (m *Member) GroupID() uint64 { return m.store.get().Known.Group }

// readMembership returns the membership in an answer, or nil for a group that elects by heartbeats.
func (m *Member) readMembership(r *remoting.Reply) (*election.Membership, error) {
	text, ok := r.Ext(election.FieldMembership)
	if !ok {
		return nil, nil
	}
	group, err := election.Decode[election.Membership](text)
	return &group, err
}

// noteMembership compares the controllers' record with the store's, and keeps the newer one. It
// reports whether the replica may be told the role that came with the record. A role without a
// master is always safe. One with a master is not if the record is of another group, or older than
// the store's.
func (m *Member) noteMembership(group *election.Membership) (usable bool) {
	known := m.store.get().Known
	foreign := m.compareGroup(&known, group)
	if group.Master == 0 {
		return true
	}
	outdated := known.Group != 0 && group.Compare(&known) < 0
	if foreign || outdated {
		return false
	}
	m.latest.Store(group)
	if known.Group != 0 && group.Compare(&known) > 0 {
		m.store.update(func(id *storeIdentity) {
			id.Known = *group
			id.Founded = m.FoundedLevel()
		})
		m.unsaved.Send()
	}
	m.CaughtUp()
	return true
}

// compareGroup reports whether the controllers know another history than the store, and resigns if that is new.
func (m *Member) compareGroup(known, group *election.Membership) (foreign bool) {
	foreign = history.Differ(known.Group, group.Group)
	if foreign {
		err := fmt.Errorf("%w: it ends at offset %d of the history %d, "+
			"and the controllers know the history %d on %v; see docs/operate/recovery.md", errForeign,
			m.replica.Vitals().MaxOffset, known.Group, group.Group, slices.Sorted(maps.Values(group.Members)))
		if m.foreign.Swap(&err) == nil {
			m.log.Error("this replica takes no role and serves no clients", zap.Error(err))
			defer m.resign()
		}
	} else {
		m.foreign.Store(nil)
	}
	if o, ok := m.replica.(election.Observer); ok {
		o.ObserveGroup(group)
	}
	return foreign
}

// CaughtUp records the group's membership in a new store, once that has held a master's whole log.
// It does not wait for another answer of the controllers. If they lost their disks before that, the
// store would name no group, and would found another one with this group's log.
func (m *Member) CaughtUp() {
	group := m.latest.Load()
	if group == nil || m.GroupID() != 0 || !m.cfg.Election.Report().Continuous {
		return
	}
	founded := m.FoundedLevel()
	m.store.update(func(id *storeIdentity) {
		if id.Known.Group == 0 {
			id.Known = *group
			id.Founded = founded
		}
	})
	m.unsaved.Send()
}

// resign replaces the present role by one without a master. It is for a role that other controllers
// than the present ones have given, or that names a former id of this broker.
func (m *Member) resign() {
	if r := m.known(); r.Master != 0 {
		m.offer(Role{Epoch: r.Epoch + 1})
	}
}

// sendReport describes the log to the controllers.
//
// A report with Sealed promises that the log takes nothing more from an earlier master, even after
// a restart. That needs three things: this broker has adopted the controllers' last answer, which
// has no master; the replica has stopped following; and brokerIdentity-role, from which a restart
// would follow the old master again, is removed. If the broker has not adopted that answer, Floor
// asks the controllers for an epoch above the one that it knows.
func (m *Member) sendReport(ctx context.Context) answer {
	listed := m.listedPeers(ctx)
	known := m.known()
	asked := m.answered
	adopted := known.Master == 0 && known.Epoch > 0 && known.Epoch == asked.Epoch && known.SetEpoch == asked.SetEpoch
	report := m.cfg.Election.Report()
	if report.Withheld {
		return answer{}
	}
	stopped := func() bool { return report.Sealed == known.Epoch && m.clearedEpoch.Load() == known.Epoch }
	for deadline := m.clk.Now().Add(sealWait); adopted && !stopped() && m.clk.Now().Before(deadline); {
		if !m.rest(ctx, sealWait, m.wake) {
			break
		}
		if report = m.cfg.Election.Report(); report.Withheld {
			return answer{}
		}
	}
	if !adopted || !stopped() {
		report.Sealed = 0
	}
	if !adopted {
		report.Floor = max(report.Floor, known.Epoch+1)
	}
	report.Incarnation = m.Life()
	report.Known = m.store.get().Known
	report.Listed = listed
	if m.answered.Rule.IsZero() {
		report.Departed = m.departed
	}
	elect := m.electRequest()
	h := rocketmq.WithFields(&elect, election.FieldReport, election.Encode(report))
	_, a := m.request(ctx, code.ControllerElectMaster, h)
	return a
}

func (m *Member) electRequest() header.ElectMasterRequest {
	return header.ElectMasterRequest{
		ClusterName: m.cfg.Cluster, BrokerName: m.cfg.Name, BrokerID: m.ID(), InvokeTime: m.clk.NowMs(),
	}
}

// listedPeers asks the name servers for the group's brokers, if this one might found the group
// with an empty log.
func (m *Member) listedPeers(ctx context.Context) []string {
	if m.replica.Vitals().MaxOffset > 0 || !m.answered.Rule.IsZero() {
		return nil
	}
	if now := m.clk.Now(); now.Sub(m.listedAt) >= maxAskPeriod {
		m.listed = m.cfg.Election.Listed(ctx)
		if m.cfg.Election.Departed != nil {
			m.departed = m.cfg.Election.Departed(ctx)
		}
		m.listedAt = m.clk.Now()
	}
	return m.listed
}
