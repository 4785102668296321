package hostcmd

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// The script finds only stand-ins for its programs, so it cannot change this machine.
func TestInstallChangesNothingIfTheCheckFails(t *testing.T) {
	f, programs := newFolder(t), t.TempDir()
	f.init("a")
	standIns := map[string]string{
		"id": "echo 0", "getent": "", "dirname": `echo "${1%/*}"`, "castor": `echo "castor $*"; exit 78`,
	}
	for name, body := range standIns {
		check.NoError(t, os.WriteFile(filepath.Join(programs, name), []byte("#!/bin/sh\n"+body+"\n"), 0o700))
	}
	script := exec.CommandContext(t.Context(), "/bin/sh", filepath.Join(f.dir, "a", "install"))
	script.Env = []string{"PATH=" + programs}
	out, _ := script.CombinedOutput() // The exit code is checked.
	check.Equal(t, "the output", strings.TrimSpace(string(out)), "castor server -check -c castor.conf")
	check.Equal(t, "the exit code", script.ProcessState.ExitCode(), 78)
}
