package serverlog

import (
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAFieldPutsNoControlCharacterIntoTheLog(t *testing.T) {
	for _, json := range []bool{false, true} {
		var out strings.Builder
		check.Must(New(&out, "info", json)).Info("joined", zap.String("group", "a\n\u009b\u202e"))
		check.Equal(t, out.String(), strings.Contains(out.String(), `"a\n\u009b\u202e"`), true)
	}
}
