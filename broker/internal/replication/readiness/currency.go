package readiness

import "time"

// currency tracks how long a replica has not known that it has every change of its group. It does no I/O.
type currency struct {
	confirmed time.Time // The replica has every change that was made before this time.

	// target is an offset that the master had applied at targetTime, which is zero if there is none.
	target     int64
	targetTime time.Time
}

// follow is the step of a replica that hears its master. Both offsets are ends of the applied log.
func (c *currency) follow(own, master int64, now time.Time) {
	if own >= master {
		*c = currency{confirmed: now}
		return
	}
	if c.targetTime.After(c.confirmed) {
		if own < c.target {
			return
		}
		c.confirmed = c.targetTime
	}
	c.target = master
	c.targetTime = now
}

// knowsOfNoMaster reports whether a replica without a working master is sure that the group has none
// either, and that it had all changes of the last one.
func (v view) knowsOfNoMaster() bool {
	if v.peerHasMaster || !v.inSync {
		return false
	}
	if v.informed {
		return !v.otherMaster
	}
	return v.allPeersKnown
}

// confirmLocked updates the result of Unconfirmed. v counts only in controller mode.
func (m *Monitor) confirmLocked(v view, controlled bool, now time.Time) {
	role := m.deps.HA.Role()
	isCurrent := false
	switch {
	case !controlled:
		isCurrent = m.deps.HA.HearsMaster() || m.deps.MasterGone()
	case !v.working:
		isCurrent = v.knowsOfNoMaster()
	case role.IsMaster:
		isCurrent = true
	default:
		m.currency.follow(m.deps.Applied(), m.survey.masterReport(role).Applied, now)
	}
	if isCurrent || m.currency.confirmed.IsZero() {
		m.currency = currency{confirmed: now}
	}
	m.unconfirmed.Store(int64(now.Sub(m.currency.confirmed)))
}

// Unconfirmed returns for how long the group may have made changes that this replica lacks. It is 0 while
// the group is known to have no master, which alone could make them. It takes no lock.
func (m *Monitor) Unconfirmed() time.Duration { return time.Duration(m.unconfirmed.Load()) }
