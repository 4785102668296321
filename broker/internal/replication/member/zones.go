package member

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"

	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/header"
)

var errFenced = errors.New("this replica is fenced because another site was revived: " +
	"castor site rejoin -c FILE saves its last messages, and makes it a new replica")

// Placement is this broker's zone and the rule that it applies as master.
type Placement struct {
	Zone       string
	MinZones   int32 // The number of zones below which it confirms nothing; 0 for no rule.
	PartialAck bool  // It does not wait for the whole SyncStateSet.
}

func (p Placement) appendFields(w *header.Writer) {
	if p.Zone == "" {
		return
	}
	w.String("zone", p.Zone)
	w.Int("minInSyncZones", int64(p.MinZones))
	if p.PartialAck {
		w.Bool("partialAck", true)
	}
}

func (m *Member) placement() Placement {
	if m.cfg.Placement == nil {
		return Placement{}
	}
	return m.cfg.Placement()
}

// MinZones is the counterpart of MinInSync for Placement.MinZones.
func (m *Member) MinZones() int32 { return m.promisedZones.Load() }

// Layout is the controllers' latest report on the zones of the group. It is empty while the
// group has one of Apache's servers.
type Layout struct {
	Zones map[int64]string // By replica id. It must not be modified.
	// Preferred is an in-sync replica with a better priority than the master's, or 0.
	Preferred int64
	// Revived means that the group runs on a revived site, as of the SyncStateSet of SetEpoch.
	Revived  bool
	SetEpoch int32
}

// Layout returns the latest report.
func (m *Member) Layout() Layout {
	if l := m.layout.Load(); l != nil {
		return *l
	}
	return Layout{}
}

// noteLayout takes the layout from the answer to CONTROLLER_GET_REPLICA_INFO that carried role.
func (m *Member) noteLayout(r *remoting.Reply, role Role) {
	if role.contradicts(m.known()) {
		return
	}
	l := Layout{SetEpoch: role.SetEpoch}
	if text, ok := r.Ext("zones"); ok && json.Unmarshal([]byte(text), &l.Zones) != nil {
		l.Zones = nil // Replicas without a zone satisfy no rule.
	}
	if text, ok := r.Ext("preferred"); ok {
		l.Preferred, _ = strconv.ParseInt(text, 10, 64)
	}
	_, l.Revived = r.Ext("revived")
	m.layout.Store(&l)
}

// stopIfFenced ends Run if a controller says that a revival has excluded this replica.
func (m *Member) stopIfFenced(r *remoting.Reply) {
	if _, fenced := r.Ext("fenced"); fenced {
		m.work.Go("fence", func(context.Context) error { return errFenced })
	}
}
