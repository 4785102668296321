package alertrule

import "time"

// GiveUpAfter is how long messages must have waited before a tool advises to give them up. A consumer that has
// stopped for a night or for a release comes back sooner.
const GiveUpAfter = 24 * time.Hour

// giveUpCondition precedes a LastResort where its reader must judge the case, as in Prometheus and the manual.
const giveUpCondition = "Give messages up only after a day, or if the disk is filling."

// MayGiveUp reports whether a tool may advise to give up messages that have waited for so long.
func MayGiveUp(waited time.Duration, diskIsFilling bool) bool {
	return waited >= GiveUpAfter || diskIsFilling
}

// ConditionalLastResort returns the LastResort after a space and its condition, or "" if the rule has none.
func (r Rule) ConditionalLastResort() string {
	if r.LastResort == "" {
		return ""
	}
	return " " + giveUpCondition + " " + r.LastResort
}
