package check

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/invariant"
)

// Violates fails the test unless f violates an invariant whose message contains text. It skips the
// test in a build that checks no invariants.
func Violates(t testing.TB, text string, f func()) {
	t.Helper()
	if !invariant.Enabled {
		t.Skip("this test needs the build tag invariants")
	}
	defer func() {
		got := recover()
		if s, _ := got.(string); !strings.HasPrefix(s, "invariant violated") || !strings.Contains(s, text) {
			t.Errorf("recovered %v, want a violation with %q", got, text)
		}
	}()
	f()
}
