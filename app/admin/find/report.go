package find

import "github.com/castor-mq/castor/internal/rocketmq/adminext"

// The brokers' types are those of a report. Package adminext has the constants.
type (
	Query      = adminext.FindRequest
	Match      = adminext.Match
	GroupState = adminext.GroupState
)

// Report is the result of a search. Its JSON form is the output of castor find.
type Report struct {
	Matches []Match `json:"matches"` // Newest first.
	// Gaps is empty if the search was complete.
	Gaps []adminext.Gap `json:"gaps"`
	// Traces is empty unless AddTraces was called.
	Traces []Trace `json:"traces,omitempty"`
}
