package serverlog

import (
	"strings"
	"testing"

	"go.uber.org/zap"
)

func TestAuditRecordsAreNeverDropped(t *testing.T) {
	var out strings.Builder
	log, err := New(&out, "error", true)
	if err != nil {
		t.Fatal(err)
	}
	for range 300 {
		log.Named("broker").With(zap.Int("id", 1)).Named("audit").Info("change made")
		log.Info("ordinary")
	}
	if n := strings.Count(out.String(), "change made"); n != 300 || strings.Contains(out.String(), "ordinary") {
		t.Errorf("got %d audit records in %.300s", n, out.String())
	}
}
