package namesrv

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAnEditedKVFileIsRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kvConfig.json")
	check.NoError(t, os.WriteFile(path, []byte(check.UTF16(`{"configTable":{"n":{"k":"v"}}}`)), 0o600))
	kv, err := openKV(vfs.OS{}, path)
	check.NoError(t, err)
	check.Equal(t, "the value", kv.namespace("n")["k"], "v")
}
