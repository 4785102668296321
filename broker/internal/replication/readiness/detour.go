package readiness

import (
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/replication/ha"
)

const (
	// silenceLimit is how long the master may leave a question open before it counts as out of
	// reach. It is shorter than the time for which a request tries a master that is not heard.
	silenceLimit = 200 * time.Millisecond
	// connectTime is how long a replica may need to connect to a new master. A detour would repeat
	// the requests that are on their way to that master, so none is taken earlier.
	connectTime = time.Second
)

// Detour returns the replica through which a request must be passed to reach a working master, or
// "" if the direct way is no worse.
func (m *Monitor) Detour() string {
	role := m.deps.HA.Role()
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.workingLocked(role) && m.judge.troubledSince.IsZero() {
		m.checkSoon()
	}
	m.chooseDetourLocked(role, time.Now())
	return m.detour
}

// Bypassed reports whether this broker is master of an epoch that others have left, so that its
// requests must take the detour. It takes no lock.
func (m *Monitor) Bypassed() bool { return m.bypassed.Load() }

func (m *Monitor) chooseDetourLocked(role *ha.Role, now time.Time) {
	via := ""
	if !m.workingLocked(role) && m.needsDetourLocked(role, now) {
		via = m.survey.bestDetour(role, m.detour)
	}
	if via != "" && m.detour == "" {
		m.deps.Log.Warn("this replica reaches no working master, and forwards requests through another replica",
			zap.String("replica", via))
		if !role.IsMaster && !m.deps.HA.HearsMaster() {
			// The waiting requests take the detour. A master of an earlier release observes no
			// deadlines, so their first copies must not reach it when the link returns.
			m.deps.Abort(role.MasterAddr)
		}
	}
	m.detour = via
	m.bypassed.Store(via != "" && role.IsMaster)
}

// needsDetourLocked reports whether a replica without a working master cannot forward requests to
// its master directly. One that only fails to replicate still can.
func (m *Monitor) needsDetourLocked(role *ha.Role, now time.Time) bool {
	master := m.survey.find(role.MasterAddr)
	switch {
	case role.IsMaster || role.Master == 0 || m.survey.masterReport(role).Unready:
		return true
	case master == nil || now.Sub(role.Since) < connectTime:
		return false
	}
	silent := master.pending && now.Sub(master.asked) >= silenceLimit
	return master.err != nil || silent
}

// bestDetour returns a replica that has a working master. It prefers the current detour, which
// keeps requests in order.
func (s *survey) bestDetour(role *ha.Role, current string) string {
	usable := func(p *peer) bool {
		if p == nil || !p.report.hasBetterMaster(role) {
			return false
		}
		// The way to the master is the one that fails, so it is no detour. A former master that
		// knows of a later epoch is a replica like the others.
		isOwnMaster := p.addr == role.MasterAddr && p.report.Epoch <= role.Epoch
		return !isOwnMaster
	}
	if usable(s.find(current)) {
		return current
	}
	if i := slices.IndexFunc(s.peers, usable); i >= 0 {
		return s.peers[i].addr
	}
	return ""
}
