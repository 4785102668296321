package backupcmd

import (
	"io"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
)

func TestBackupTriesTheLocalNameServer(t *testing.T) {
	t.Setenv("NAMESRV_ADDR", "")
	synctest.Test(t, func(t *testing.T) {
		host := simnet.New(1, 0, 0).Endpoint(netip.MustParseAddr("127.0.0.1"))
		defer host.Close()
		run := func() string {
			var notes strings.Builder
			err := BackupIn(t.Context(), host, []string{"-g", "broker-a", "-o", "-"}, io.Discard, &notes)
			return notes.String() + err.Error()
		}
		check.Equal(t, "nothing listens", strings.HasPrefix(run(), "no name server: give -n"), true)
		check.Must(host.Listen("127.0.0.1:9876"))
		said := run()
		check.Equal(t, said, strings.HasPrefix(said, "no name server is given, so this command uses 127.0.0.1"), true)
	})
}
