package member

import (
	"errors"
	"slices"

	"github.com/castor-mq/castor/remoting/code"
)

// A broker that starts while no controller leads cannot register, so it gets no role. Neither does it from revived
// controllers that have yet to learn its group. It may still hold the only copy of the log, as after a power cut from
// which most hosts do not return. The operator's tools must then find it, and a revival must know of its log.
//
// So such a broker is listed by the name servers, without topics, and sends heartbeats. Until it has registered, those
// name an unknown incarnation, so no controller takes them for a sign of life. Only a revival reads them.
//
// A broker whose id the controllers have refused is not listed, even if they then stop. It may be a twin, which would
// take the place of its original at the name servers.

// noteRoleless keeps AwaitsRole up to date with the answer to a step.
func (m *Member) noteRoleless(s step, a answer) {
	switch {
	case errors.Is(a.err, errNoLeader), s == ask:
		id := m.store.get()
		m.isKnownReplica.Store(id.Known.Group != 0 && id.Replica == m.ID() && !m.isIDRefused)
	case s == register && a.code != code.Success: // The id may be another store's.
		m.isKnownReplica.Store(false)
		m.isIDRefused = m.isIDRefused || a.code == code.ControllerBrokerIDInvalid
	case s == register && a.err == nil:
		m.isIDRefused = false
	}
}

// AwaitsRole reports whether this broker has started on the store of a replica, and has asked for a role in vain.
func (m *Member) AwaitsRole() bool { return m.isKnownReplica.Load() && m.toldEpoch.Load() == 0 }

// WasInSync reports whether the last SyncStateSet that this broker has learned of, also before its start, has it as a
// member. It is false if the log may have lost its end since.
func (m *Member) WasInSync() bool {
	if role := m.known(); role.Epoch != 0 {
		return slices.Contains(role.SyncStateSet, m.ID())
	}
	_, wasMember := m.store.get().Known.Members[m.ID()]
	return wasMember && !m.isTorn()
}

func (m *Member) isTorn() bool { return m.cfg.Torn != nil && m.cfg.Torn() }
