package container

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAFileInUTF16KeepsItsOwnPort(t *testing.T) {
	path := filepath.Join(t.TempDir(), "broker.conf")
	check.NoError(t, os.WriteFile(path, []byte(check.UTF16("listenPort=7000\r\n")), 0o600))
	inherited := check.Must(inheritedKeys(conf.Default[conf.Container](), path))
	check.Equal(t, "the port that the container gives", inherited["listenPort"], "")
}
