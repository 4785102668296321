package mirror

import (
	"io"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/manual"
)

func TestManualShowsTheStatus(t *testing.T) {
	a, b := startPair(t, 1, nil)
	a.fill(3)
	a.mirrorTo(b)
	a.awaitLagZero(b)
	var out strings.Builder
	args := []string{"status", "-from", a.addr, "-to", b.addr, "-topics", "T"}
	check.NoError(t, Main(t.Context(), args, environment(nil), &out, io.Discard))
	printed := strings.ReplaceAll(out.String(), "\nT ", "\nOrders ")
	for _, step := range manual.Steps(manual.Pages(t, "../..")["docs/migrate/mirror.md"]) {
		check.NoError(t, manual.Match(step.Sample, printed))
	}
}
