package host

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestABackupIsRestoredOnlyWhereTheClusterBeginsWithIt(t *testing.T) {
	for _, c := range []struct {
		text      string
		wasMember bool
		refusal   string
	}{
		{text: "hosts="},
		{text: "hosts=a;b;c\nhost=a"},
		{text: "hosts=a;b;c\nhost=a\naddedHosts=c"},
		{text: "hosts=a;b;c\nhost=b", wasMember: true},
		{text: "hosts=a;b;c\nhost=b", refusal: "a creates the broker group"},
		{text: "hosts=d;e;f\nhost=d\ncontrollerHosts=a;b;c\nbrokerName=second"},
		{text: "hosts=d;e;f\nhost=e\ncontrollerHosts=a;b;c\nbrokerName=second", refusal: "d creates"},
		{text: "hosts=a;b;c\nhost=a\naddedHosts=a", refusal: "-set addedHosts="},
		{text: "hosts=a;b;c\nhost=a\naddedHosts=b;c", refusal: "-set addedHosts="},
	} {
		dir := t.TempDir()
		f := check.Must(Parse("file", dir, []byte(c.text), dir))
		if c.wasMember {
			check.NoError(t, os.Mkdir(f.partPath(""), 0o700))
			check.NoError(t, f.recordMembership())
		}
		cfg, err := f.BrokerToRestore()
		if c.refusal != "" {
			check.Equal(t, c.text, strings.Contains(fmt.Sprint(err), c.refusal), true)
			continue
		}
		check.NoError(t, err)
		check.Equal(t, c.text, cfg.StorePathRootDir, filepath.Join(dir, "store"))
	}
}

func TestABrokersFileIsNoHostsFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	for text, want := range map[string]bool{"hosts=": true, "dataDir=d": true, "storePathRootDir=d": false} {
		check.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		check.Equal(t, text, IsFile(path), want)
	}
}
