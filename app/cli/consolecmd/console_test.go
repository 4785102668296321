package consolecmd

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcert"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

// The files change as those of a Secret do: a link to their folder is replaced.
func TestRenewedFilesNeedNoRestart(t *testing.T) {
	const certKey, keyKey = "tls.server.certPath", "tls.server.keyPath"
	end := time.Now().AddDate(2, 0, 0).Truncate(time.Second)
	old := testcert.Keys(t, end.AddDate(-1, 0, 0))
	renewed := testcert.Keys(t, end)
	link := filepath.Join(t.TempDir(), "secret")
	check.NoError(t, os.Symlink(filepath.Dir(old[certKey]), link))
	cert := filepath.Join(link, filepath.Base(old[certKey]))
	key := filepath.Join(link, filepath.Base(old[keyKey]))
	settings := link + ".properties"
	check.NoError(t, os.WriteFile(settings, []byte("tls.enable=true\ntls.client.trustCertPath="+cert), 0o600))
	t.Setenv("TLS_CONFIG_FILE", settings)
	t.Setenv("CASTOR_CLUSTER", "Own")

	c := testcluster.Start(t, testcluster.Options{NamesKeys: renewed})
	addr := "127.0.0.1:" + c.FreePort()
	testcluster.Run(t, func(ctx context.Context) error {
		return Run(ctx, []string{"-n", c.Names, "-listen", addr, "-cert", cert, "-key", key})
	})
	client := http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true,
	}}
	await := func(text string, isRenewed bool) {
		check.Until(t, text, func() (any, bool) {
			r, err := client.Get("https://" + addr)
			if err != nil {
				return err, false
			}
			defer r.Body.Close()
			page := string(check.Must(io.ReadAll(r.Body)))
			return page, strings.Contains(page, text) && r.TLS.PeerCertificates[0].NotAfter.Equal(end) == isRenewed
		})
	}
	await("refuses this tool", false)
	check.NoError(t, os.Symlink(filepath.Dir(renewed[certKey]), link+".new"))
	check.NoError(t, os.Rename(link+".new", link))
	await("broker is registered", true)
	await("covers only the cluster Own", true)
}
