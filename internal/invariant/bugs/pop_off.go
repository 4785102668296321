//go:build !bugs

package bugs

// The faults of pop_on.go are off in ordinary builds.
const (
	PopIgnoreCursor   = false
	PopChainStarts    = false
	PopIgnoreFence    = false
	PopIgnoreBlock    = false
	PopIgnorePopTime  = false
	PopIgnoreExtend   = false
	PopKeepVoidCopy   = false
	PopIgnoreLateAck  = false
	PopForgetSilently = false
	PopSnapshotNoSkip = false

	PopRefillRedelivery = false
	PopSettleEarlyAck   = false
)
