//go:build !bugs

package bugs

// The bugs of transactions and deduplication, all fixed; see txn_on.go.
const (
	TxnIgnoreCommitRecord = false
	TxnIgnoreClaims       = false
	TxnKeepClaims         = false
	TxnKeepSiblings       = false
	TxnCheckRepeats       = false
	TxnDropDiscarded      = false
	DedupIgnorePending    = false
	DedupKeepPending      = false
	DedupEmptySnapshot    = false
)
