package backupcmd

import (
	"io"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/manual"
)

func TestManualShowsTheColdList(t *testing.T) {
	dir := t.TempDir()
	writeObject(t, dir, 0, "Orders", "Orders")
	var out strings.Builder
	check.NoError(t, Cold(t.Context(), []string{"list", "-check", "-dir", dir}, &out, io.Discard))
	printed := strings.ReplaceAll(out.String(), "c/g/", "DefaultCluster/broker-a/")
	for _, step := range manual.Steps(manual.Pages(t, "../../..")["docs/operate/cold-storage.md"]) {
		check.NoError(t, manual.Match(step.Sample, printed))
	}
}
