package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestACheckRefusesAFileThatWouldBeMisread(t *testing.T) {
	path := filepath.Join(t.TempDir(), "castor.conf")
	check.NoError(t, os.WriteFile(path, []byte("dataDir=data\nbrokerClusterName=Shop  # production\n"), 0o600))
	got := fmt.Sprint(RunHost(t.Context(), []string{"-check", "-c", path}))
	check.Equal(t, got, strings.Contains(got, path+":2: "), true)
}

func TestOnlyAStrictCheckRefusesASettingWithoutEffect(t *testing.T) {
	path := filepath.Join(t.TempDir(), "castor.conf")
	check.NoError(t, os.WriteFile(path, []byte("dataDir=data\nabortFile=a\n"), 0o600))
	check.NoError(t, RunHost(t.Context(), []string{"-check", "-c", path}))
	got := fmt.Sprint(RunHost(t.Context(), []string{"-check", "-strict", "-c", path}))
	check.Equal(t, got, strings.Contains(got, "allows no warnings"), true)
}

func TestAContainerTakesNoFile(t *testing.T) {
	err := RunHost(t.Context(), []string{"-check", "-container", "-c", "castor.conf"})
	check.Equal(t, "the error", fmt.Sprint(err), "give either -c or -container")
}
