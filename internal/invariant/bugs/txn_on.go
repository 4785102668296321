//go:build bugs

package bugs

// The bugs that the simulations of packages txn and dedup must find.
var (
	TxnIgnoreCommitRecord bool // a committed message does not end its transaction
	TxnIgnoreClaims       bool // a decision counts only once it is confirmed
	TxnKeepClaims         bool // unconfirmed decisions outlive their term
	TxnKeepSiblings       bool // a commit leaves the other attempts of the same send open
	TxnCheckRepeats       bool // an attempt that arrives after the commit is checked
	TxnDropDiscarded      bool // a discarded transaction can no longer be committed
	DedupIgnorePending    bool // a send counts only once it is confirmed
	DedupKeepPending      bool // unconfirmed sends outlive their term
	DedupEmptySnapshot    bool // a snapshot omits the window
)
