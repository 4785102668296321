package txn

// action is the step that a round of checks takes for one transaction.
type action int

const (
	wait action = iota
	check
	discard
	setAside
	forget
)

// policy holds the limits of a round of checks.
type policy struct {
	timeoutMs, maxAgeMs int64
	maxChecks           int64
	logMin              int64 // the start of the log
}

// ageMs returns the age at a monotonic time.
func (x *transaction) ageMs(nowMs int64) int64 { return x.priorMs + nowMs - x.seenMs }

// immune reports whether a transaction is too young to be checked at a monotonic time. An early
// check can lose the message, so the timeout does not rely on the age that a checkpoint suggests.
func (x *transaction) immune(nowMs, timeoutMs int64) bool {
	return nowMs-x.seenMs <= timeoutMs || x.ageMs(nowMs) <= x.immunityMs
}

// next returns the action at a monotonic time.
func (p policy) next(x *transaction, nowMs int64) action {
	switch {
	case x.at < p.logMin || x.orphaned:
		return forget
	case x.discarded || x.immune(nowMs, p.timeoutMs):
		return wait
	case x.alreadyCommitted:
		return setAside // The producer would answer for the attempt that is already committed.
	case x.checks >= p.maxChecks || x.ageMs(nowMs) > p.maxAgeMs+max(x.immunityMs, 0):
		return discard
	}
	return check
}
