//go:build bugs

package txn

import (
	"testing"

	"github.com/castor-mq/castor/internal/invariant/bugs"
	"github.com/castor-mq/castor/internal/testkit/logsim"
)

func TestBugsAreCaught(t *testing.T) {
	logsim.Catch(t, simulate, map[string]*bool{
		"TxnIgnoreCommitRecord": &bugs.TxnIgnoreCommitRecord,
		"TxnIgnoreClaims":       &bugs.TxnIgnoreClaims,
		"TxnKeepClaims":         &bugs.TxnKeepClaims,
		"TxnKeepSiblings":       &bugs.TxnKeepSiblings,
		"TxnCheckRepeats":       &bugs.TxnCheckRepeats,
		"TxnDropDiscarded":      &bugs.TxnDropDiscarded,
	})
}
