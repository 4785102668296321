package hostcmd

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// rootlessInstall returns the script of the host a, with a folder in place of /etc, and functions in place of the
// commands that need root. The script lists its syncs, renames and changes of units in the file "steps" there.
func (f folder) rootlessInstall(etc string) string {
	for _, dir := range []string{"castor", "keepalived", "systemd/system"} {
		check.NoError(f.T, os.MkdirAll(filepath.Join(etc, dir), 0o700))
	}
	const standIns = `id() { echo 0; }; getent() { :; }; castor() { :; }; keepalived() { :; }; curl() { :; }
ip() { echo "10.0.0.0/24 dev eth0"; }
step() { echo "$*" >>/etc/steps; }
install() { if [ $1 = -d ]; then mkdir "$8"; else shift 4; command install "$@"; fi; }
sync() { step sync "$@"; [ -e "${2:-$1}" ]; }
mv() { step mv "$2" "$3"; command mv "$@"; }
systemctl() { step systemctl "$@"; [ $1 != show ] || echo "${STATUS:-}"; }
timeout() { step start; return ${RESULT:-0}; }
`
	return strings.ReplaceAll(standIns+f.read("a/install"), "/etc/", etc+"/")
}

func TestInstallSurvivesAPowerCutAtAnyStep(t *testing.T) {
	f, etc := newFolder(t), t.TempDir()
	f.init("a b c -set floatingIP=10.0.0.9 -set dataDir=" + filepath.Join(t.TempDir(), "data"))
	script := f.rootlessInstall(etc)
	run := func(args ...string) (steps string) {
		check.NoError(t, os.WriteFile(filepath.Join(etc, "steps"), nil, 0o600))
		cmd := exec.Command("sh", append([]string{"-c", script, filepath.Join(f.dir, "a/install")}, args...)...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return strings.ReplaceAll(string(check.Must(os.ReadFile(filepath.Join(etc, "steps")))), etc+"/", "")
	}
	inOrder := func(steps string, want ...string) {
		t.Helper()
		rest, found := steps, false
		for _, step := range want {
			if _, rest, found = strings.Cut(rest, step+"\n"); !found {
				t.Fatalf("the steps lack %q of %q:\n%s", step, want, steps)
			}
		}
	}
	replaces := func(steps, path string, later ...string) {
		t.Helper()
		temp := path + ".installing"
		inOrder(steps, append([]string{"sync " + temp, "mv " + temp + " " + path, "sync " + filepath.Dir(path)},
			later...)...)
	}
	const settings, enable = "castor/castor.conf", "systemctl enable castor keepalived"
	check.NoError(t, os.WriteFile(filepath.Join(etc, settings), []byte("hosts=\n"), 0o600))
	steps := run()
	for _, name := range []string{certFile, keyFile, authorityFile, secretFile, adminFile, innerFile, authKeyFile} {
		replaces(steps, "castor/"+name, "mv "+settings+".installing "+settings)
		check.Equal(t, name, string(check.Must(os.ReadFile(filepath.Join(etc, "castor", name)))), f.read("a/"+name))
	}
	replaces(steps, settings+".old", "mv "+settings+".installing "+settings)
	replaces(steps, settings, enable, "sync -f systemd/system", "start")
	replaces(steps, "keepalived/castor.conf", "sync keepalived/keepalived.conf", enable)
	replaces(steps, "systemd/system/castor.service.d/address.conf", enable)

	steps = run("certificate")
	replaces(steps, "castor/"+certFile)
	replaces(steps, "castor/"+keyFile)

	check.NoError(t, os.Truncate(filepath.Join(etc, settings), 0))
	run()
	kept := check.Must(os.ReadFile(filepath.Join(etc, settings+".old")))
	check.Equal(t, "the former file after the repair of an empty one", string(kept), "hosts=\n")
}

func TestInstallSaysWhatItDid(t *testing.T) {
	f, root := newFolder(t), t.TempDir()
	etc := filepath.Join(root, "castor")
	data := filepath.Join(t.TempDir(), "data")
	f.init("a -set dataDir=" + data)
	script := f.rootlessInstall(root)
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
