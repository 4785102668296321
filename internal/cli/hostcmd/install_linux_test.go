package hostcmd

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestInstallSaysWhatItDid(t *testing.T) {
	f, etc := newFolder(t), t.TempDir()
	f.init("a")
	// The script gets a folder in place of /etc/castor, and functions in place of the commands that need root.
	script := "id() { echo 0; }; getent() { :; }; install() { :; }; castor() { :; }; systemctl() { :; }\n" +
		strings.ReplaceAll(f.read("a/install"), "/etc/castor", etc)
	run := func(present string, args ...string) string {
		check.NoError(t, os.WriteFile(filepath.Join(etc, settingsFile), []byte(present), 0o600))
		cmd := exec.Command("sh", append([]string{"-c", script, filepath.Join(f.dir, "a/install")}, args...)...)
		return string(check.Must(cmd.CombinedOutput()))
	}
	const started = "Installed the files of a and started castor."
	packaged := string(check.Must(os.ReadFile("../../../deploy/debian/castor.conf")))
	check.Equal(t, "a fresh host", run(packaged), started+"\n")
	check.Equal(t, "the same file", run(f.read("a/castor.conf")), started+"\n")
	check.Equal(t, "an edited file", run(packaged+"fileReservedTime=1\n"),
		started+" The former file is kept as "+etc+"/castor.conf.old.\n")
	check.Equal(t, "the certificate", run(packaged, "certificate"),
		"Installed the certificate of a. Castor loads it without a restart.\n")
}
