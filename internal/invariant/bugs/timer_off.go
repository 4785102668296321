//go:build !bugs

package bugs

// Faults in the timer service; see timer_on.go.
const (
	TimerNoClaims          = false
	TimerNoRetry           = false
	TimerSkipOverdue       = false
	TimerIgnoreClockSteps  = false
	TimerRollKeepsOriginal = false
	TimerRecallClaimed     = false
	TimerRecallDelivered   = false
	TimerTrimTooFar        = false
	TimerSnapshotRunsOnly  = false
)
