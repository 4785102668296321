//go:build bugs

package bugs

// Faults in the timer service.
var (
	TimerNoClaims          bool // An unconfirmed record does not reserve its timer.
	TimerNoRetry           bool // A failed delivery is not repeated.
	TimerSkipOverdue       bool // A timer that is confirmed after its due time is skipped.
	TimerIgnoreClockSteps  bool // A delay follows the steps of the wall clock.
	TimerRollKeepsOriginal bool // A rolled timer stays pending beside its copy.
	TimerRecallClaimed     bool // A recall ignores an unconfirmed delivery or roll.
	TimerRecallDelivered   bool // A recall succeeds for a message that was delivered.
	TimerTrimTooFar        bool // A checkpoint drops the first pending timer.
	TimerSnapshotRunsOnly  bool // A snapshot omits the changes since the last checkpoint.
)

// Timer lists the faults that the simulation of package timer must find.
var Timer = map[string]*bool{
	"TimerNoClaims":          &TimerNoClaims,
	"TimerNoRetry":           &TimerNoRetry,
	"TimerSkipOverdue":       &TimerSkipOverdue,
	"TimerIgnoreClockSteps":  &TimerIgnoreClockSteps,
	"TimerRollKeepsOriginal": &TimerRollKeepsOriginal,
	"TimerRecallClaimed":     &TimerRecallClaimed,
	"TimerRecallDelivered":   &TimerRecallDelivered,
	"TimerTrimTooFar":        &TimerTrimTooFar,
	"TimerSnapshotRunsOnly":  &TimerSnapshotRunsOnly,
}
