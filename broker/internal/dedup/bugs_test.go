//go:build bugs

package dedup

import (
	"testing"

	"github.com/castor-mq/castor/internal/invariant/bugs"
	"github.com/castor-mq/castor/internal/testkit/logsim"
)

func TestBugsAreCaught(t *testing.T) {
	logsim.Catch(t, simulate, map[string]*bool{
		"DedupIgnorePending": &bugs.DedupIgnorePending,
		"DedupKeepPending":   &bugs.DedupKeepPending,
		"DedupEmptySnapshot": &bugs.DedupEmptySnapshot,
	})
}
