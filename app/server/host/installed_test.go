package host

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestInstalledHostDoesNotStartWithoutItsDisk(t *testing.T) {
	path, data, log := filepath.Join(t.TempDir(), "castor.conf"), t.TempDir(), zap.NewNop()
	write := func(path, text string) { check.NoError(t, os.WriteFile(path, []byte(text), 0o600)) }
	write(path, "dataDir="+data)
	f := check.Must(ReadFile(path, "/"))
	check.NoError(t, f.checkInstalled(log))
	write(path+noteSuffix, "/another/folder\n")
	check.NoError(t, f.checkInstalled(log))

	write(path+noteSuffix, "")
	check.Equal(t, "an empty note counts", f.checkInstalled(log) != nil, true)
	write(path+noteSuffix, data+"/\n")
	cause := fmt.Sprint(Run(t.Context(), f, Options{Log: log}))
	check.Equal(t, cause, strings.Contains(cause, "the disk of "+data), true)
	check.Equal(t, "files in the mount point", len(check.Must(os.ReadDir(data))), 0)
	write(filepath.Join(data, markFile), "")
	check.NoError(t, f.checkInstalled(log))
}
