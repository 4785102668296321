//go:build bugs

package bugs

// Faults in the lease table of POP.
var (
	PopIgnoreCursor   bool // A take applies although the take before it was lost.
	PopChainStarts    bool // The same, if the lost take was the first of its queue.
	PopIgnoreFence    bool // A take applies although its topic was deleted after the read.
	PopIgnoreBlock    bool // An ordered take applies although a lease was extended after the read.
	PopIgnorePopTime  bool // Any handle acknowledges a message.
	PopIgnoreExtend   bool // A retry copy counts although the lease was extended first.
	PopKeepVoidCopy   bool // A retry copy is delivered although an ack preceded it.
	PopIgnoreLateAck  bool // An ack does not cancel the retry copy that preceded it.
	PopForgetSilently bool // An ack succeeds although its retry copy can no longer be found.
	PopSnapshotNoSkip bool // A snapshot omits the cancelled retry copies.

	PopRefillRedelivery bool // An ordered redelivery is filled up with new messages.
	PopSettleEarlyAck   bool // An ordered ack out of sequence ends its lease.
)

// Pop lists the faults that the simulation of package lease must find.
var Pop = map[string]*bool{
	"PopIgnoreCursor": &PopIgnoreCursor, "PopIgnoreFence": &PopIgnoreFence, "PopIgnoreBlock": &PopIgnoreBlock,
	"PopIgnorePopTime": &PopIgnorePopTime, "PopIgnoreExtend": &PopIgnoreExtend, "PopKeepVoidCopy": &PopKeepVoidCopy,
	"PopIgnoreLateAck": &PopIgnoreLateAck, "PopForgetSilently": &PopForgetSilently,
	"PopSnapshotNoSkip": &PopSnapshotNoSkip, "PopChainStarts": &PopChainStarts,
	"PopRefillRedelivery": &PopRefillRedelivery, "PopSettleEarlyAck": &PopSettleEarlyAck,
}
