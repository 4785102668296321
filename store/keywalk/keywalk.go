// Package keywalk describes a walk through the key index, from its newest entries to its oldest. A walk covers
// many topics at once, and another walk can go on where it has stopped.
package keywalk

// Query selects the records that have one of the keys in one of the topics.
type Query struct {
	Topics, Keys   []string
	BeginMs, EndMs int64 // They bound the store time, inclusively.
	// Before, unless it is 0, restricts the hits to those with a lower Step.At.
	Before int64
}

// Step is a place that a walk has reached. Steps also come where nothing is found, so that the caller can stop.
type Step struct {
	// At falls during a walk, and means the same on all replicas. Everything above it has been searched.
	At int64
	// TimeMs is the store time there to within a second, or 0 if it is unknown.
	TimeMs int64
	// Hit is set if the record at the log offset Phy may be wanted.
	Hit bool
	Phy int64
}

// Hits returns a visitor that calls found for at most limit hits, until that returns false.
func Hits(limit int, found func(phy int64) bool) func(Step) bool {
	return func(s Step) bool {
		if s.Hit && limit > 0 {
			limit--
			return found(s.Phy) && limit > 0
		}
		return limit > 0
	}
}
