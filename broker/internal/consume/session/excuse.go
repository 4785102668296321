package session

import "github.com/castor-mq/castor/broker/internal/metadata/meta"

// The reasons for which a consumer group raises no alerts about lag and missed messages.
const (
	ExemptByAttribute = "attribute"
	ExemptThrownAway  = "thrown-away"
)

// Exemption returns the reason for which a group raises no alerts about lag and missed messages, or "".
func (r *Registry) Exemption(group string) string {
	on, isSet := meta.LagAlerts(r.deps.Meta.Group(group))
	switch {
	case isSet && !on:
		return ExemptByAttribute
	case !isSet && r.Absence(group) == ThrownAway:
		return ExemptThrownAway
	}
	return ""
}

// MayLag reports whether the lag of a group is no reason for an alert. That holds for an exempt group, and
// for one that was stopped on purpose. The latter is still reported before its messages expire.
func (r *Registry) MayLag(group string) bool {
	if on, isSet := meta.LagAlerts(r.deps.Meta.Group(group)); isSet {
		return !on
	}
	absence := r.Absence(group)
	return absence == Stopped || absence == ThrownAway
}
