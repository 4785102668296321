//go:build bugs

package replica

import (
	"testing"

	"github.com/castor-mq/castor/internal/invariant/bugs"
)

func TestBugsAreCaught(t *testing.T) {
	bugs.ConfirmInherited = true
	defer func() { bugs.ConfirmInherited = false }()
	if err := checkEpochGate(); err == nil {
		t.Error("ConfirmInherited is not found")
	}
}
