package readiness

import (
	"errors"
	"time"
)

const (
	// holdTime is how long a reason must last before the replica becomes unready. It hides the
	// moments in which the replicas learn of one election at different times.
	holdTime = time.Second
	// lagLimit is how long a replica may be behind its master before that becomes a reason.
	lagLimit = 4 * time.Second
)

var (
	errElsewhere = errors.New("other replicas have a working master, and this one has none")
	errNoLink    = errors.New("not connected to the master that the controllers name")
	errCutOff    = errors.New("without a working master, and cut off from the controllers and from other replicas")
	errBehind    = errors.New("not in sync with the master")
)

// view is what a replica knows about its group at one moment.
type view struct {
	// working is true for a master that can confirm, and for a replica that hears a ready master.
	working bool
	// inSync is true for a member of the SyncStateSet and for a learner.
	inSync bool

	// The remaining fields matter only while working is false.

	// peerHasMaster is true if another replica reports a working master that this one lacks.
	peerHasMaster bool
	// informed is true if the controllers answer, so that otherMaster is current.
	informed bool
	// otherMaster is true if the controllers have made another replica master.
	otherMaster bool
	// allPeersKnown is true if every other replica either answers or is known to be down.
	allPeersKnown bool
}

// judge decides whether clients would be better served by another replica. It does no I/O.
//
// A replica that knows that its group has no better master stays ready. The group therefore keeps
// a ready replica for its consumers while it has no master or is below its minimum.
type judge struct {
	// Each of these is the start of a condition, or zero while the condition is false.
	troubledSince time.Time // The replica has no working master.
	behindSince   time.Time // It is not in sync.
	reasonSince   time.Time // It has a reason to be unready.
}

// step returns the reason why the replica is not ready, or nil. timeout is the duration of an
// ordinary failover.
func (j *judge) step(v view, timeout time.Duration, now time.Time) error {
	troubled := duration(&j.troubledSince, !v.working, now)
	behind := duration(&j.behindSince, !v.inSync, now)
	var reason error
	switch {
	case !v.working && v.peerHasMaster:
		reason = errElsewhere
	case troubled < timeout:
		if behind >= lagLimit {
			reason = errBehind
		}
	case v.informed && v.otherMaster:
		reason = errNoLink
	case !v.informed && !v.allPeersKnown:
		reason = errCutOff
	}
	if duration(&j.reasonSince, reason != nil, now) < holdTime {
		return nil
	}
	return reason
}

// duration maintains the start of a condition, and returns how long the condition has been true.
func duration(since *time.Time, condition bool, now time.Time) time.Duration {
	if !condition {
		*since = time.Time{}
		return 0
	}
	if since.IsZero() {
		*since = now
	}
	return now.Sub(*since)
}
