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
	data := filepath.Join(t.TempDir(), "data")
	f.init("a -set dataDir=" + data)
	// The script gets a folder in place of /etc/castor, and functions in place of the commands that need root.
	script := "id() { echo 0; }; getent() { :; }; castor() { :; }\n" +
		`install() { [ $1 != -d ] || mkdir "$8"; }` + "\n" +
		`systemctl() { [ $1 != show ] || echo "$STATUS"; }; timeout() { return $RESULT; }` + "\n" +
		strings.ReplaceAll(f.read("a/install"), "/etc/castor", etc)
	run := func(present string, args ...string) string {
		check.NoError(t, os.WriteFile(filepath.Join(etc, settingsFile), []byte(present), 0o600))
		cmd := exec.Command("sh", append([]string{"-c", script, filepath.Join(f.dir, "a/install")}, args...)...)
		out, err := cmd.CombinedOutput()
		check.Equal(t, "success", err == nil, os.Getenv("RESULT") == "0")
		return strings.TrimPrefix(string(out), filepath.Join(f.dir, "a/install: "))
	}
	t.Setenv("STATUS", "ready")
	t.Setenv("RESULT", "0")
	const started = "Installed the files of a and started castor."
	packaged := string(check.Must(os.ReadFile("../../../deploy/debian/castor.conf")))
	check.Equal(t, "a fresh host", run(packaged), started+"\n")
	check.Equal(t, "the same file", run(f.read("a/castor.conf")), started+"\n")
	check.Equal(t, "an edited file", run(packaged+"fileReservedTime=1\n"),
		started+" The former file is kept as "+etc+"/castor.conf.old.\n")
	check.Equal(t, "the certificate", run(packaged, "certificate"),
		"Installed the certificate of a. Castor loads it without a restart.\n")

	check.Equal(t, "the data folder is made", check.Must(os.Stat(data)).IsDir(), true)

	t.Setenv("STATUS", "")
	check.Equal(t, "a release that reports no status", run(packaged), started+"\n")
	t.Setenv("STATUS", "not ready: why")
	check.Equal(t, "a host that waits", run(packaged),
		started+"\nIt may need the other hosts, or the end of a drain, to get ready. "+
			"systemctl status castor shows what it waits for.\n")
	t.Setenv("RESULT", "124")
	check.Equal(t, "a slow start", run(packaged),
		"castor is still starting; systemctl status castor shows its progress: not ready: why\n")
	t.Setenv("STATUS", "the cause")
	t.Setenv("RESULT", "1")
	check.Equal(t, "a failed start", run(packaged), "castor has not started on a: the cause\n")
}
